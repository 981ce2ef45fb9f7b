/* Reads the ranges of a *range list*: one request for several short ranges of the records in a gateway's journals, such as the
 * blocks of a virtual disk (net/range_list.h).
 *
 * Uncached reads wait for a *turn* in the disk queue of their data directory (base/disk_queue.h).  All ranges of a list in one
 * directory share one turn, but their tenant (the bucket, virtual disk or the like that reads them) is charged as for single reads.
 * The kernel is asked for all ranges of the turn before any is awaited, so the disk has them at once. Call these functions on the
 * request's event loop. */
#ifndef DFS_VOLUME_ENGINE_READ_LISTED_READS_H
#define DFS_VOLUME_ENGINE_READ_LISTED_READS_H

#include "net/range_list.h"
#include "volume/engine/needle_io.h"

/* One range of a list. */
struct listed_read {
    struct needle_read read; /* the caller sets store, loop, fid, tenant and range, and may read `waits` at the end */
    char *out;               /* the caller's buffer, which receives the bytes of the range */
    int rc;                  /* the result, as from needle_read_start(); a preset error skips the range */

    /* private */
    struct listed_reads *list;
    struct listed_read *next; /* the next range that is read in the same turn */
};

/* A range list.  The caller zeroes it, and sets all but the private fields. */
struct listed_reads {
    void (*done)(struct listed_reads *l); /* called at the end, only if listed_reads_start() returned DFS_EAGAIN */
    uint32_t count;
    struct listed_read v[RANGE_LIST_MAX];

    uint32_t turn_count; /* private */
};

/* Returns whether ranges in the volume of this finished read may be requested in a range list.  The volume must hold journals, its
 * index must be in memory, and its disk must not be slow to seek, which would make each range wait for all the others. */
bool listed_reads_suit(const struct needle_read *r);
/* Starts to read the ranges.  Returns 0 if each has its result already, or DFS_EAGAIN if done() will be called.  Nothing needs to
 * be released afterwards. */
int listed_reads_start(struct listed_reads *l);
/* Returns whether every disk that the list still waits for has made progress since since_ms.  Call it only between DFS_EAGAIN and
 * done(). */
bool listed_reads_are_moving(const struct listed_reads *l, uint64_t since_ms);
/* Ends the ranges that still wait for their turns with DFS_ECANCELLED, and may call done().  Call it only between DFS_EAGAIN and
 * done(). */
void listed_reads_cancel(struct listed_reads *l);

#endif
