/* Writes large records to a volume's data file (.dat) with several concurrent writes that bypass the page cache (O_DIRECT).
 *
 * A device needs memory that is aligned like the file offset, and a record's offset is unknown while its body arrives. The data
 * directory's writer thread therefore copies a *run* of whole blocks, *piece* by piece, into its own buffers, and a pool of threads
 * writes the pieces. The pieces complete (*land*) in any order, and are accounted for in file order. The writer calls
 * direct_begin(), then direct_send() whenever direct_may_send() allows, and direct_end() when no piece is in flight any more.
 *
 * While pieces of a file are in flight, NOTHING may be written to that file through the cache. A reader may have loaded a large
 * folio (a group of cached pages) that overlaps the run. The kernel drops the folio when the piece completes, unless it is dirty:
 * then its old bytes would overwrite the new ones.
 *
 * Each data directory has one struct direct. Call these functions on its writer thread, unless noted. Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_APPEND_DIRECT_H
#define DFS_VOLUME_ENGINE_APPEND_DIRECT_H

#include <stddef.h>
#include <stdint.h>

struct direct;
struct direct_piece;
struct disk_location;
struct store_options;
struct volume;
struct volume_gen;

/* A run: a range of whole blocks of one file that is being written directly. The caller embeds the struct, and only reads it. */
struct direct_run {
    int fd; /* the .dat, opened with O_DIRECT; struct volume_gen owns the descriptor */
    uint64_t start_pos, end_pos;
    uint64_t landed_pos, sent_pos;     /* bytes before landed_pos are complete; bytes before sent_pos are submitted */
    int rc;                            /* the error of the first piece that failed, or 0 */
    bool grows_first;                  /* the file must be extended to end_pos before the first piece is written */
    struct direct_piece *first, *last; /* pieces in flight */
};

/* Returns the bytes of the memory budget (-poolMB) that each directory uses as buffers for pieces; 0 if it does no direct
 * writes. */
uint64_t direct_memory_bytes(const struct store_options *o);
/* Creates the state of a directory's direct writes. on_landed() is called when a run's landed_pos advances. The threads and buffers
 * are allocated only for the first run. Returns 0 or DFS_ENOMEM. */
int direct_new(struct disk_location *loc, void (*on_landed)(struct direct_run *run), struct direct **out);
/* Frees d, which must have no piece in flight. NULL is allowed. */
void direct_free(struct direct *d);

/* Starts a run for the whole blocks in [from, to) of the .dat, a range of at least CHUNK_BYTES. Returns false if direct I/O is not
 * possible now, and the caller then writes through the cache. */
bool direct_begin(struct direct *d, struct direct_run *run, struct volume_gen *g, uint64_t from, uint64_t to);
/* Ends a run, which need not be complete. None of its pieces may be in flight. */
void direct_end(struct direct *d, struct direct_run *run);
/* Returns whether the run's next piece can be submitted now. If not, ask again when a piece of any run has completed. */
bool direct_may_send(const struct direct *d, const struct direct_run *run);
/* Submits the run's next piece, whose bytes `fill` supplies. Fails only if `fill` does. Set may_block if no other client waits for
 * the writer thread. A run of one piece is then written on the calling thread, which saves two thread switches. */
[[nodiscard]] int direct_send(struct direct *d, struct direct_run *run, bool may_block, int (*fill)(void *arg, char *to, size_t n),
                              void *arg);
/* Returns the bytes in flight in all runs. */
uint64_t direct_bytes_under_way(const struct direct *d);

/* Returns whether the run has pieces in flight. */
static inline bool direct_under_way(const struct direct_run *run)
{
    return run->first != NULL;
}

/* Call these two before and after changing v's .dat in place, as a repair of a damaged record does. direct_pause() waits for the
 * volume's pieces in flight, and no new run starts until direct_resume(). Do not call them on an event loop or the writer
 * thread. */
void direct_pause(struct volume *v);
void direct_resume(struct volume *v);

#endif
