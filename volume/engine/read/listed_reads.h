/* Reads the ranges of a list (net/range_list.h).  Those that are not cached take one turn at each data directory, at the cost of
 * as many single reads.  Its reader thread asks the kernel for all of them before it waits for one, so the disk has them at once.
 * Loop thread. */
#ifndef DFS_VOLUME_ENGINE_READ_LISTED_READS_H
#define DFS_VOLUME_ENGINE_READ_LISTED_READS_H

#include "net/range_list.h"
#include "volume/engine/needle_io.h"

struct listed_read {
    struct needle_read read; /* the caller sets store, loop, fid, tenant and range, and may take the waits afterwards */
    char *out;               /* receives the range */
    int rc;                  /* the result, as of needle_read_start().  A range for which the caller sets an error is not read */

    /* private */
    struct listed_reads *list;
    struct listed_read *next; /* in the same turn */
};

/* The caller zeroes it, and sets all but the private fields. */
struct listed_reads {
    void (*done)(struct listed_reads *l); /* only after DFS_EAGAIN */
    uint32_t count;
    struct listed_read v[RANGE_LIST_MAX];

    uint32_t turn_count; /* private */
};

/* Whether ranges in the volume of this finished read can be listed: it holds journals, its index is in memory, and its disk does
 * not seek, which would make each range wait for all the others. */
bool listed_reads_suit(const struct needle_read *r);
/* Returns 0 if each range has its result, or DFS_EAGAIN.  Nothing is held after the end. */
int listed_reads_start(struct listed_reads *l);
/* Between DFS_EAGAIN and done(): as needle_read_is_moving(), for all directories that the list still waits for. */
bool listed_reads_are_moving(const struct listed_reads *l, uint64_t since_ms);
/* At the same time: ends the ranges that wait for their turns with DFS_ECANCELLED.  It may call done(). */
void listed_reads_cancel(struct listed_reads *l);

#endif
