/* An array of fixed-size entries in a temporary file, for lists that are as long as a volume has files.
 *
 * The file has no name, so a crash leaves nothing behind.  Entries are appended first and read afterwards.  The calls block, and
 * return the errors of net/sys/disk.h.  One thread at a time. */
#ifndef DFS_VOLUME_ENCODING_SPOOL_H
#define DFS_VOLUME_ENCODING_SPOOL_H

#include <stddef.h>
#include <stdint.h>

#define SPOOL_WINDOW_BYTES (32u << 10)

/* The entries [first, first + count) in memory.  A reader zeroes one before its first use. */
struct spool_window {
    uint64_t first;
    size_t count;
    uint8_t bytes[SPOOL_WINDOW_BYTES];
};

struct spool {
    uint64_t count;

    /* private */
    int fd;
    size_t entry_bytes;
    struct spool_window tail; /* not written yet */
};

/* Creates the file in `dir`.  DFS_ENOMEM. */
int spool_new(const char *dir, size_t entry_bytes, struct spool **out);
/* NULL is allowed. */
void spool_free(struct spool *s);

/* Adds a copy of the entry at the end. */
int spool_append(struct spool *s, const void *entry);
/* Copies an entry that exists.  If it is not in the window, the window moves so that it begins with that entry. */
int spool_get(const struct spool *s, struct spool_window *window, uint64_t index, void *out);

/* Finds the first entry whose leading uint64_t is at least `value`, or s->count.  Those numbers must be ascending. */
int spool_lower_bound(const struct spool *s, uint64_t value, uint64_t *index);

#endif
