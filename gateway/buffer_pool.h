/* Large buffers for the gateways.  malloc() may return such a block to the kernel at once, and faulting its pages in again costs
 * more than filling it; or it may never return it.  A pool reuses its buffers while they are needed, and unmaps them when a whole
 * period has passed without that.  One thread at a time. */
#ifndef DFS_GATEWAY_BUFFER_POOL_H
#define DFS_GATEWAY_BUFFER_POOL_H

#include <stdint.h>

#include "net/sys/loop.h"

#define BUFFER_BYTES_MAX (32u << 20)
#define POOLED_MIN_BYTES (64u << 10) /* a smaller buffer comes from malloc(), and does not touch the pool */
#define BUFFER_CLASSES 37u /* four sizes for each power of two, from 64 KiB to BUFFER_BYTES_MAX */

/* A zeroed pool is empty, has no limit, and leaves the periods to its owner. */
struct buffer_pool {
    struct spare_list {
        struct spare_buffer *first;
        uint32_t count;
        uint32_t fewest;  /* in the current period */
        uint32_t surplus; /* spares that the last period did not need */
    } spares[BUFFER_CLASSES];
    uint64_t mapped_bytes, spare_bytes;
    uint64_t limit_bytes;
    /* The owner may set it; 0: no limit.  A pool that has to map a buffer keeps at most this much of its spare ones.  It does not
     * apply when buffers are returned, because those that are returned together are often needed again at once. */
    uint64_t spare_limit_bytes;
    uint32_t period_ms; /* of the timer; the owner may change it */
    struct loop_timer timer;
};

/* A pool that ends its periods and shrinks by itself, each second on that loop.  It keeps no spare buffer while
 * more than limit_bytes are mapped, unless that is 0. */
void buffer_pool_init(struct buffer_pool *p, struct loop *loop, uint64_t limit_bytes);
/* Unmaps the spare buffers.  All others must have been returned. */
void buffer_pool_release(struct buffer_pool *p);

/* The memory that a buffer of so many bytes takes, which is at most a quarter more. */
uint32_t buffer_capacity(uint32_t bytes);
/* Returns a buffer of 1 to BUFFER_BYTES_MAX bytes with any content, or NULL if memory has run out.  malloc() serves small ones. */
char *buffer_pool_get(struct buffer_pool *p, uint32_t bytes);
/* Takes back a buffer that was requested with so many bytes.  NULL is allowed. */
void buffer_pool_put(struct buffer_pool *p, char *buffer, uint32_t bytes);

/* Ends a period.  The buffers that were spare throughout become surplus; with `all`, every spare buffer does. */
void buffer_pool_end_period(struct buffer_pool *p, bool all);
/* Frees one surplus buffer, which takes a system call.  Returns whether there are more. */
bool buffer_pool_shrink(struct buffer_pool *p);

#endif
