/* The memory for the payloads of all connections (-bufferMB), and the order in which they get it.  DESIGN.md has the limits.
 * Any loop, unless noted.  A lock guards the budget; a connection that stays within PAYLOAD_GUARANTEED_BYTES needs it only for
 * buffers of the pool. */
#ifndef DFS_GATEWAY_NBD_PAYLOAD_BUDGET_H
#define DFS_GATEWAY_NBD_PAYLOAD_BUDGET_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "gateway/buffer_pool.h"
#include "gateway/nbd/nbd_metrics.h"
#include "net/sys/loop_signal.h"

/* A connection may always use this much, so that a stalled disk cannot stop the small requests of all others. */
#define PAYLOAD_GUARANTEED_BYTES (256u << 10)

/* The part of one loop in the budget.  The owner initializes the signals, and the budget raises them. */
struct payload_member {
    struct loop_signal has_turn; /* one of its accounts may be the first that waits */
    struct loop_signal is_short; /* see payload_budget_report_shortage() */
    SLIST_ENTRY(payload_member) entry;
};

/* What one connection holds.  It begins zeroed but for `member`, and only that member's loop passes it to these functions. */
struct payload_account {
    struct payload_member *member;
    uint64_t bytes;
    atomic_bool is_proven; /* set by the owner: the client has completed a request that needed the shared memory */

    /* private */
    TAILQ_ENTRY(payload_account) entry;
    bool is_waiting;
    uint32_t wanted_bytes;
    uint64_t waiting_ms; /* since when */
};

/* The fields are private. */
struct payload_budget {
    struct nbd_metrics *metrics;
    uint64_t limit_bytes;
    SLIST_HEAD(, payload_member) members;
    struct loop_timer period;

    pthread_mutex_t lock;
    uint64_t shared_bytes; /* of the accounts that hold more than each is guaranteed */
    struct buffer_pool pool;
    bool is_shrinking;
    TAILQ_HEAD(, payload_account) waiting; /* in the order of their turns */
    struct payload_account *promoted;      /* one of them that is not proven, but keeps its turn; or NULL */
};

/* These three belong to the main thread, while no loop runs.  `loop` frees the spare buffers.  limit_bytes: at least
 * NBD_PAYLOAD_MAX.  At the release no account may hold memory. */
void payload_budget_init(struct payload_budget *b, struct loop *loop, struct nbd_metrics *metrics, uint64_t limit_bytes);
void payload_budget_add_member(struct payload_budget *b, struct payload_member *m);
void payload_budget_release(struct payload_budget *b);

/* Charges the account with `capacity` bytes, which may be 0, and sets *out to such a buffer, or to NULL for 0.  DFS_ENOMEM.
 * DFS_EAGAIN: there is no room.  The account may then wait for its turn, until a call succeeds or payload_stop_waiting(). */
int payload_get(struct payload_budget *b, struct payload_account *a, uint32_t capacity, char **out);
/* Takes back what payload_get() has returned. */
void payload_put(struct payload_budget *b, struct payload_account *a, char *buffer, uint32_t capacity);
/* The account need not be waiting. */
void payload_stop_waiting(struct payload_budget *b, struct payload_account *a);

/* Returns the account whose turn it is, if it belongs to this member; otherwise NULL.  The member's loop. */
struct payload_account *payload_first_waiting(struct payload_budget *b, const struct payload_member *m);
/* Raises is_short of every member, so that each can take memory from clients that have stalled. */
void payload_budget_report_shortage(struct payload_budget *b);

#endif
