/* Lets the small reads that begin together share one request for each server (net/range_list.h).  Random reads of a virtual disk
 * then take about half of the CPU time.
 *
 * Each read chooses its replica and counts as work there just as it would alone, so a slow server gets no more reads than
 * otherwise.  The shared request is the first attempt of each, with the usual timeout, and later attempts are single reads.
 * The client's loop. */
#ifndef DFS_NET_CLIENT_READ_BATCH_H
#define DFS_NET_CLIENT_READ_BATCH_H

#include <stdint.h>
#include <sys/queue.h>

struct object_op;

/* Its reads have one client and one tenant.  It must not move, and outlives them. */
struct read_batch {
    TAILQ_HEAD(, object_op) unsent; /* private */
    uint32_t unsent_count;          /* read-only */
};

/* Makes an empty batch, which needs no release. */
void read_batch_init(struct read_batch *b);
/* Sends the reads that have joined it in object_start().  Call it before control returns to the loop.  It calls no done(). */
void read_batch_send(struct read_batch *b);

#endif
