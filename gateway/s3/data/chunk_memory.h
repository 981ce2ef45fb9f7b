/* Divides -poolMB among the requests.  Each kind of buffer has its own share and its own queue, so that no kind waits behind
 * another.  Private to this directory; the gateway's loop. */
#ifndef DFS_GATEWAY_S3_DATA_CHUNK_MEMORY_H
#define DFS_GATEWAY_S3_DATA_CHUNK_MEMORY_H

#include <sys/queue.h>

#include "gateway/buffer_pool.h"

enum memory_share {
    SHARE_SMALL, /* uploads of small bodies */
    SHARE_LARGE,
    SHARE_SLOW, /* uploads of slow clients, whose buffers grow with what they send */
    SHARE_READ,
    SHARE_NONE, /* not limited: for the small buffer that every read and every chunk of an upload may have */
};

/* A buffer, or the wait for one.  Its owner zeroes it once. */
struct memory_lease {
    enum memory_share share;
    uint32_t bytes;
    /* The wait has ended.  `buffer` is NULL if memory has run out.  Never called inside a function of this header. */
    void (*granted)(struct memory_lease *l);
    /* May be NULL.  Others are waiting, and the owner is still filling the buffer at deadline_ms.  It must stop, and release the
     * buffer soon. */
    void (*preempted)(struct memory_lease *l);
    uint64_t deadline_ms; /* in the loop's time; the owner sets it once it has the buffer, and may change it */

    char *buffer;

    /* private */
    enum { LEASE_IDLE, LEASE_WAITING, LEASE_FILLING, LEASE_HELD } state;
    TAILQ_ENTRY(memory_lease) link;
};

struct chunk_memory {
    struct buffer_pool pool;
    struct memory_queue {
        uint64_t limit_bytes, used_bytes;
        TAILQ_HEAD(memory_lease_list, memory_lease) waiting, filling;
        uint64_t stalls_until_ms; /* until then, the queue is assumed to have clients that have stalled */
        bool served_newest;
    } queues[SHARE_NONE + 1];
    struct loop_timer timer;
};

/* Allocates nothing yet. */
void chunk_memory_init(struct chunk_memory *m, struct loop *loop, uint64_t limit_bytes);
/* After all leases have ended. */
void chunk_memory_release(struct chunk_memory *m);

/* Whether a lease would be granted at once. */
bool chunk_memory_has_room(const struct chunk_memory *m, enum memory_share share, uint32_t bytes);
/* Whether less than half of that share is used, and nobody waits for it. */
bool chunk_memory_is_ample(const struct chunk_memory *m, enum memory_share share);

/* Sets l->buffer.  DFS_EAGAIN: granted() will be called.  DFS_ENOMEM. */
int memory_lease_start(struct chunk_memory *m, struct memory_lease *l);
/* The owner no longer depends on its client to release the buffer, so it is not preempted. */
void memory_lease_filled(struct chunk_memory *m, struct memory_lease *l);
/* Releases the buffer, or ends the wait.  Does nothing if there is neither. */
void memory_lease_end(struct chunk_memory *m, struct memory_lease *l);

#endif
