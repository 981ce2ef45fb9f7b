/* How records are read, between the files that do it.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_READ_VOLUME_READ_H
#define DFS_VOLUME_ENGINE_READ_VOLUME_READ_H

#include "volume/engine/core/volume.h"
#include "volume/engine/needle_io.h"

static inline bool needle_read_is_large(uint64_t record_bytes)
{
    return record_bytes > NEEDLE_READ_SMALL_MAX;
}

enum range_effort {
    RANGE_CACHED, /* on a loop */
    RANGE_ASK,    /* in a turn: makes the kernel fetch what is not cached, but does not wait */
    RANGE_WAIT,
};

/* ---- volume_read.c, for volume_read_large.c ---- */
/* Goes on with r->step on the reader pool; r->gen is held. */
enum needle_read_step {
    NEEDLE_READ_FETCH,  /* look up, if the map may block, and read */
    NEEDLE_READ_ATTIC,  /* the same for a key that the map does not have */
    NEEDLE_READ_CHECK,  /* the CRC of a large record, a part at a time */
    NEEDLE_READ_PIECE,  /* one piece of a large record that is not in the page cache */
    NEEDLE_READ_LIST,   /* the ranges of a list that are in one data directory */
    NEEDLE_READ_READY,
};
/* The record does not hold what it must: counted, logged, DFS_ECORRUPT. */
int needle_read_corrupt(const struct needle_read *r, const struct volume_gen *g, const char *what);
/* The same for a failed file call. */
int needle_read_failed(const struct needle_read *r, const struct volume_gen *g, int rc);
/* What the needle says of itself: is it the one that was asked for, and alive?  Sets r->is_doubted. */
int needle_read_judge(struct needle_read *r, const struct volume_gen *g, const struct needle *n, uint64_t now_s);
void needle_read_submit(struct needle_read *r, enum needle_read_step step);
/* Like volume_gen_read_either().  With `cached` at a busy disk it first asks whether the pages are there, because even a
 * read that does not wait makes the kernel fetch them, out of turn. */
int needle_read_bytes(const struct volume_gen *g, void *buf, size_t n, uint64_t pos, bool cached);
/* Ends its turn at the disk, if it has one. */
void needle_read_end_turn(struct needle_read *r);
/* For a range of a list: holds the volume and finds the record.  Errors as of needle_read_start(), and DFS_EUNSUPPORTED if it is
 * better read singly.  The caller releases r in any case. */
int needle_read_hold_listed(struct needle_read *r);
/* Whether the readers of its directory hang, so that it must not join them.  Where only writes or flushes do, reads go on. */
bool needle_read_would_pile_up(const struct needle_read *r);

/* ---- listed_reads.c ---- */
/* The cost of the turn that this read leads. */
uint64_t needle_read_list_cost(const struct needle_read *leader);
/* Reads the ranges of that turn that have no result yet.  DFS_EIO if the disk has failed for one, but DFS_EAGAIN if one is left. */
int needle_read_list(struct needle_read *leader, enum range_effort effort);

/* ---- volume_read_range.c ---- */
/* Reads r->range into memory, which with RANGE_CACHED is the loop's scratch buffer.  DFS_EAGAIN: it would have to wait. */
int needle_read_range(struct needle_read *r, struct volume_gen *g, enum range_effort effort);
/* Reads r->range of the held record into `out`, which is undefined after an error.  DFS_EAGAIN: it would have to wait.
 * DFS_EINVAL: the range is not within the data. */
int needle_read_range_into(struct needle_read *r, char *out, enum range_effort effort);

/* ---- volume_read_large.c ---- */
/* Reads header and trailer into r.  cached: DFS_EAGAIN rather than wait for the disk.  Otherwise it may also read and verify the
 * data, with the same request to the disk. */
int needle_read_ends(struct needle_read *r, const struct volume_gen *g, bool cached, uint64_t now_s);
/* After needle_read_ends(), on a loop: 0 when its pieces can be verified one by one; DFS_EAGAIN: the pool checks. */
int needle_read_large_ready(struct needle_read *r);
/* The rest of cached_read_open(), once the record is located. */
bool needle_read_open_cached(struct needle_read *r);
/* Whether the located record is large, has block sums, and seems to have r->range in the page cache.  This is only a hint, because
 * each piece is probed before it is sent.  Never blocks. */
bool needle_read_can_send_at_once(const struct needle_read *r, const struct volume_gen *g);
/* Pool: the next part of the check; sets r->step to NEEDLE_READ_READY when it is through, and r->rc. */
void needle_read_check_part(struct needle_read *r);
/* About how many bytes the next step takes from the disk. */
uint64_t needle_read_step_bytes(const struct needle_read *r);
/* After the first step: whether a check may follow whose bytes needle_read_step_bytes() has counted already. */
bool needle_read_has_paid_for_check(const struct needle_read *r);
/* On the loop, when r has come back from the pool for good: reads that have followed its check go on. */
void needle_read_check_over(struct needle_read *r);
void needle_read_fetch_piece(struct needle_read *r);
void needle_read_large_release(struct needle_read *r);

#endif
