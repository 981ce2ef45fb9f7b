/* Writes past the page cache (O_DIRECT), several at a time.
 *
 * A device wants memory that is aligned like the place in the file, and a record's place is not known while its body comes in.  So
 * the writer copies a run of whole blocks, piece by piece, into memory of its own, and threads write the pieces.  They land in any
 * order and are counted in that of the file.
 *
 * While pieces of a file are under way, NOTHING may be written to it through the cache.  A reader may have brought in a large folio
 * that reaches into the run.  The kernel drops it when the piece has landed, unless it is dirty: then its old bytes would be
 * written over the new ones.
 *
 * One for each data folder.  Writer thread, except where a call says otherwise.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_APPEND_DIRECT_H
#define DFS_VOLUME_ENGINE_APPEND_DIRECT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct direct;
struct direct_piece;
struct disk_location;
struct store_options;
struct volume;
struct volume_gen;

/* Whole blocks of one file.  Embedded in its owner, who only reads it. */
struct direct_run {
    int fd;
    uint64_t start_pos, end_pos;
    uint64_t landed_pos, sent_pos;     /* all before the first has come back; all before the second is under way */
    int rc;                            /* of the first piece that failed */
    bool grows_first;                  /* the file is still to be made longer */
    struct direct_piece *first, *last; /* under way */
};

/* What each folder takes of -poolMB for its pieces; 0: it writes nothing past the cache. */
uint64_t direct_memory_bytes(const struct store_options *o);
/* on_landed: a run's landed_pos has moved.  Threads and memory come with the first run.  DFS_ENOMEM. */
int direct_new(struct disk_location *loc, void (*on_landed)(struct direct_run *run), struct direct **out);
/* No piece is under way.  NULL is fine. */
void direct_free(struct direct *d);

/* Makes a run of the whole blocks inside [from, to) of the generation's .dat, which is at least a chunk.  False: they have to go
 * through the cache. */
bool direct_begin(struct direct *d, struct direct_run *run, const struct volume_gen *g, uint64_t from, uint64_t to);
/* No piece of it is under way; it need not be complete. */
void direct_end(struct direct *d, struct direct_run *run);
/* False: not before a piece of any run has landed. */
bool direct_may_send(const struct direct *d, const struct direct_run *run);
/* Sends the run's next piece, whose bytes `fill` puts together; fails only when that does. */
int direct_send(struct direct *d, struct direct_run *run, int (*fill)(void *arg, char *to, size_t n), void *arg);
/* Of all runs. */
uint64_t direct_bytes_under_way(const struct direct *d);

static inline bool direct_under_way(const struct direct_run *run)
{
    return run->first != NULL;
}

/* Around writes into the middle of v's .dat: waits for its pieces, and lets no run begin.  Neither a loop nor the writer. */
void direct_pause(struct volume *v);
void direct_resume(struct volume *v);

#endif
