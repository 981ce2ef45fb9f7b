/* Decides how far a handle reads ahead.  Reads in sequence earn *credit*, a fixed share of their bytes.  Reading ahead spends it,
 * and gets back what is then used.  So whatever the pattern, a mount fetches at most 1.3 times what it is asked for, plus one loan
 * if its reads are slow.  Pure; one thread. */
#ifndef DFS_GATEWAY_FS_MOUNT_READ_WINDOW_H
#define DFS_GATEWAY_FS_MOUNT_READ_WINDOW_H

#include <stdint.h>

#define READ_LOAN_BYTES (24u << 20)
#define READ_SLOW_MS    5u /* of a read that waits for a seek, a slow link or a distant server */
#define READ_THREADS    64u

/* Of one handle.  Zero it.  Offsets are those of the file. */
struct read_window {
    uint64_t next_offset, sequential_bytes; /* of the reads so far */
    uint64_t ahead_offset;                  /* where reading ahead goes on; never below next_offset */

    /* private */
    struct read_span {
        uint64_t from, to;
    } spans[2]; /* that the caller has fetched ahead and still has; the reads have overtaken the second */
    int64_t credit_bytes;
    uint64_t skipped_bytes; /* that have cost credit, and that a late read may yet ask for */
    uint64_t slow_ms;       /* for which the slow reads of this sequence have waited */
    uint32_t longest_bytes; /* of a read in this sequence */
    bool has_begun, is_from_start;
    uint32_t whole_files; /* that its thread has read just before */
};

/* What the handles of a mount share.  Zero it. */
struct read_account {
    uint64_t debt_bytes; /* what is left of the last loan */

    /* private */
    struct read_history {
        uint32_t thread, whole_files;
        uint64_t inode, credit_bytes; /* of the last of those */
    } histories[READ_THREADS];
};

struct noted_read {
    uint64_t offset;
    uint32_t length;
    uint32_t thread;
    uint64_t inode, file_bytes;
};

/* Notes a read that is about to begin.  Returns false if it is out of sequence; the caller then drops all that it has read ahead.
 * Otherwise the caller may drop what ends its length or more before it. */
bool read_window_note(struct read_window *w, struct read_account *a, const struct noted_read *r);
/* Notes how long a read has waited for its bytes. */
void read_window_note_wait(struct read_window *w, uint64_t ms);
/* How many bytes to fetch now from ahead_offset on, in order to be up to `window_bytes` ahead of the reads; 0: none. */
uint32_t read_window_step(const struct read_window *w, uint64_t window_bytes);
/* Notes that the caller is fetching up to that offset, which is not below ahead_offset. */
void read_window_advance(struct read_window *w, uint64_t offset);
/* Notes that the caller has dropped what it has read ahead.  The sequence keeps its credit. */
void read_window_drop(struct read_window *w);
/* Call it when the handle ends. */
void read_window_end(struct read_window *w, struct read_account *a);

#endif
