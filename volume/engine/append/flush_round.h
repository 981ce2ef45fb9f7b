/* Decides when the batches of a data directory are flushed, if a flush makes its disk seek (volume_flushes_seek()).  A *batch* is a
 * group of writes that are appended to one volume together.
 *
 * On such a disk a flush takes as long as writing some megabytes, so all writes in flight should share one.  That does not happen
 * by itself.  Of the clients that one flush has answered, the first to return would get a flush of its own, and the others would
 * wait for it.  In this file a *writer* is such a client, which sends its next write once the last one is answered.
 *
 * So a batch is written at once, but then waits for the end of a *round*, at which all volumes of the directory are flushed
 * together.  A round ends when nothing more is being written, and
 *   - as many writes have arrived as the last flushes answered, so that a lone writer never waits; or
 *   - none has been written for a quarter of the time of a flush; or
 *   - the writes come so slowly that the disk has been idle for that long.
 *
 * Large writes then pause during those flushes, because they would move the heads between the data and the file system's log.
 *
 * A writer returns only when its slowest replica has flushed.  The first few large writes therefore wait for most of the writers of
 * the last flush, for up to the time of another flush.  If they had a flush of their own, it would make this replica the slowest,
 * and the replicas would take turns at that for as long as the load lasts.  Small writes wait in this way only if they came during
 * a flush.
 *
 * Small and large writes have separate rounds, so that neither kind waits for the writers of the other.  A volume with a small
 * write takes part in the small round, which is short and pauses nobody.  While that write is still being written, the large writes
 * ahead of it wait.  A volume that cannot take its next write or command before its flush waits for no round.
 *
 * Times are those of clock_mono_ns().  The calls are for the directory's writer thread (append_queue.h).  Internal to the
 * engine. */
#ifndef DFS_VOLUME_ENGINE_APPEND_FLUSH_ROUND_H
#define DFS_VOLUME_ENGINE_APPEND_FLUSH_ROUND_H

#include <stdint.h>

struct append_batch;
struct needle_write;
struct volume;

#define FLUSH_ROUND_NEVER UINT64_MAX

enum round_kind {
    ROUND_SMALL,
    ROUND_LARGE,
    ROUND_KINDS,
};

/* A batch's state in the rounds; initially zero.  A batch that takes part is a *member*.  In one volume, all batches are or
 * none. */
struct round_member {
    bool is_member;
    enum round_kind kind;
    bool pauses_writes;          /* large writes pause while this batch is flushed, because its flush ends a large round */
    uint64_t began_ns, wrote_ns; /* when the writing of its first and of its last merged batch ended */
    uint64_t deadline_ns;        /* when its flush begins at the latest; 0 = the flush is due, and takes no further writes */
    uint64_t flush_ns;           /* when its flush began */
    struct append_batch *next;
};

/* The writers of small or of large writes that the last flushes answered, and whose next writes a round waits for. */
struct round_writers {
    uint32_t expected;              /* how many of those writers have not sent their next write yet */
    uint64_t flush_ns, answered_ns; /* when the last flush began and ended */
};

/* The rounds of one data directory; initially zero. */
struct flush_rounds {
    struct append_batch *members;
    struct round_writers writers[ROUND_KINDS];
    uint32_t pausing_flushes; /* the number of running flushes during which large writes pause */
};

/* ---- writers ---- */
/* Reports that w has reached the queue of its volume, so that one writer fewer is expected. */
void flush_round_arrived(struct flush_rounds *r, const struct needle_write *w);
/* Stops waiting for writers.  Call it when no write can arrive before all batches have ended. */
void flush_round_expect_nobody(struct flush_rounds *r);

/* ---- batches, in the order of their lives ---- */
/* Makes b, which has just been filled with writes, take part in the rounds.  b must stay valid until flush_round_remove(). */
void flush_round_add(struct flush_rounds *r, struct append_batch *b);
/* Returns whether b must not be written now, because the flushes of a large round are running.  b need not be a member.  Ask again
 * when a flush has ended, or a write has arrived for b's volume. */
bool flush_round_pauses(const struct flush_rounds *r, const struct append_batch *b);
/* Reports that all of b is written, which starts its wait.  `ahead` is an earlier written batch of the volume into which b is about
 * to be merged, or NULL. */
void flush_round_written(struct append_batch *b, struct append_batch *ahead, uint64_t now_ns);
/* Returns whether a volume's queued writes may still be written before the flush of `first`, its oldest batch, and so share it. */
bool flush_round_admits(const struct append_batch *first, uint64_t now_ns);
/* Makes the flush of `first` due, because the writes that wait for its volume could not be put into a batch. */
void flush_round_close(struct append_batch *first);
/* Reports that the flush of b has ended, successfully or not.  The writers of b are expected back from now on. */
void flush_round_flushed(struct flush_rounds *r, const struct append_batch *b, uint64_t now_ns);
/* Takes b out of the rounds, after which it may be freed or reused. */
void flush_round_remove(struct flush_rounds *r, struct append_batch *b);

/* ---- the end of a round ---- */
/* Stores the volumes whose flushes must begin now in `due`, and returns their number.  `due` has room for one volume per member.
 * *next_ns is when to ask again if nothing else happens, or FLUSH_ROUND_NEVER.  At the call, every volume that can go on must be in
 * the writer thread's list of volumes with work. */
uint32_t flush_round_take_due(struct flush_rounds *r, uint64_t now_ns, struct volume **due, uint64_t *next_ns);

#endif
