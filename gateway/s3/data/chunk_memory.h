/* Divides -poolMB among the requests.  Each kind of buffer has its own share and its own queue, so that no kind waits behind
 * another.  All loops share one budget, and each uses it through a struct chunk_memory of its own.  Private to this directory. */
#ifndef DFS_GATEWAY_S3_DATA_CHUNK_MEMORY_H
#define DFS_GATEWAY_S3_DATA_CHUNK_MEMORY_H

#include <pthread.h>
#include <sys/queue.h>

#include "gateway/buffer_pool.h"
#include "net/load/fair_queue.h"
#include "net/sys/loop_signal.h"

#define MEMORY_CLAIM_MS 500u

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
    uint64_t tenant; /* tenant_id(), for a lease that may wait */
    /* The wait has ended.  `buffer` is NULL if memory has run out.  Never called inside a function of this header.
     * A lease without it never waits, so it may exceed the share if another loop has just taken the room that its owner saw. */
    void (*granted)(struct memory_lease *l);
    /* May be NULL.  Others are waiting, and the owner is still filling the buffer at deadline_ms.  It must stop, and release the
     * buffer soon. */
    void (*preempted)(struct memory_lease *l);
    uint64_t deadline_ms; /* in the loop's time; the owner sets it once it has the buffer, and may change it */

    char *buffer;

    /* private */
    enum { LEASE_IDLE, LEASE_WAITING, LEASE_FILLING, LEASE_HELD } state;
    struct chunk_memory *memory; /* of the loop on which it waits */
    struct fair_ticket ticket;   /* from the start of a wait until the lease ends */
    TAILQ_ENTRY(memory_lease) link;
};

TAILQ_HEAD(memory_lease_list, memory_lease);

struct memory_budget {
    pthread_mutex_t lock; /* for the members of the queues that are not atomic */
    struct memory_queue {
        uint64_t limit_bytes;
        _Atomic uint64_t used_bytes;
        _Atomic uint32_t waiting_count;
        struct memory_lease_list waiting; /* by age */
        struct fair_queue turns;          /* the same leases; only its order is used */
        uint64_t stalls_until_ms; /* until then, the queue is assumed to have clients that have stalled */
        bool served_newest;
        uint32_t claimant; /* see chunk_memory_claim() */
        uint64_t claimed_until_ms;
    } queues[SHARE_NONE];
    struct chunk_memory *users; /* fixed while the loops run */

    pthread_mutex_t pool_lock;
    struct buffer_pool pool;
    uint64_t period_end_ms;
};

struct chunk_memory {
    struct memory_budget *budget;
    struct chunk_memory *next_user;
    struct memory_lease_list filling[SHARE_NONE + 1];
    struct loop_timer timer, shrink;
    struct loop_signal wake;
};

/* Allocates nothing yet. */
void memory_budget_init(struct memory_budget *b, uint64_t limit_bytes);
/* After its users have been released. */
void memory_budget_release(struct memory_budget *b);

/* Before the loops run. */
void chunk_memory_init(struct chunk_memory *m, struct memory_budget *b, struct loop *loop);
/* After the loops have ended, and the requests on all of them. */
void chunk_memory_release(struct chunk_memory *m);

/* Whether a lease would be granted at once. */
bool chunk_memory_has_room(const struct chunk_memory *m, enum memory_share share, uint32_t bytes);
/* Whether less than half of that share is used, and nobody waits for it. */
bool chunk_memory_is_ample(const struct chunk_memory *m, enum memory_share share);

/* Says for MEMORY_CLAIM_MS that an upload to a working collection waits for the share.  The collection is given by its
 * hash, and the share is not SHARE_NONE. */
void chunk_memory_claim(struct chunk_memory *m, enum memory_share share, uint32_t collection_hash);
/* Whether that is being said for another collection than this one, on any loop. */
bool chunk_memory_is_claimed(struct chunk_memory *m, enum memory_share share, uint32_t collection_hash);

/* Sets l->buffer.  DFS_EAGAIN: granted() will be called.  DFS_ENOMEM. */
int memory_lease_start(struct chunk_memory *m, struct memory_lease *l);
/* The owner no longer depends on its client to release the buffer, so it is not preempted. */
void memory_lease_filled(struct chunk_memory *m, struct memory_lease *l);
/* The owner's client has timed out: see fair_queue_abandon().  Ends a wait, but keeps a buffer. */
void memory_lease_abandon(struct chunk_memory *m, struct memory_lease *l);
/* Releases the buffer, or ends the wait.  Does nothing if there is neither. */
void memory_lease_end(struct chunk_memory *m, struct memory_lease *l);

#endif
