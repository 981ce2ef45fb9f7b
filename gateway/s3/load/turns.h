/* Gives the buckets turns for the large transfers between one loop and the volume servers.  That also bounds the
 * connections to those, and keeps the backlog here, where dropping a request costs nothing.
 *
 * New requests take turns too while their loop is short of CPU.  The loop then completes what it has begun, and renews its leases
 * in time, and a request whose client times out has cost only its authentication.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_LOAD_TURNS_H
#define DFS_GATEWAY_S3_LOAD_TURNS_H

#include "gateway/s3/base/request.h"
#include "net/load/fair_queue.h"

/* A transfer's place in the queue.  Its owner zeroes it once. */
struct s3_turn {
    struct s3_request *request;
    /* Called between s3_enter() and s3_leave(), never inside a function of this header, and not if the client has
     * timed out. */
    void (*granted)(struct s3_turn *t);

    /* private */
    struct fair_ticket ticket;
    TAILQ_ENTRY(s3_turn) link;
};

struct s3_turns {
    struct fair_queue queue;
    TAILQ_HEAD(, s3_turn) running; /* the oldest first */
    struct loop_timer timer;
    bool is_for_cpu;
    bool is_due; /* the timer is set to 0 ms, and setting it again would postpone it */
    bool is_granting;
    uint64_t hurried_tenant, hurried_until_ms; /* the last one that had a client time out */
    uint64_t late_step_ms, late_until_ms;      /* the last step that began requests after their turns, and the end of their time */
};

/* So many bytes may be in flight however long they take. */
void s3_turns_init(struct s3_turns *q, struct loop *loop, uint64_t window_min_bytes);
/* After all turns have ended. */
void s3_turns_release(struct s3_turns *q);

/* Returns true if the transfer may begin now, as a small one always may.  Otherwise granted() follows. */
bool s3_turn_take(struct s3_turns *q, struct s3_turn *t, uint32_t bytes);
/* Whether the turn is in the queue. */
static inline bool s3_turn_is_waiting(const struct s3_turn *t)
{
    return t->ticket.state == FAIR_WAITING;
}
/* Whether the turn has begun and not ended. */
static inline bool s3_turn_is_running(const struct s3_turn *t)
{
    return t->ticket.state == FAIR_RUNNING;
}
/* The volume server has served the transfer.  A turn must end before it would depend on the client's speed. */
void s3_turn_done(struct s3_turns *q, struct s3_turn *t);
/* Begins every turn that waits, whatever the window.  Unlike the other functions it calls granted(), so call it from a timer. */
void s3_turns_grant_all(struct s3_turns *q);
/* A client of the tenant has timed out during its response, so the tenant is served newest first for a while. */
void s3_turns_note_timeout(struct s3_turns *q, uint64_t tenant);
/* Ends a turn in any state. */
void s3_turn_cancel(struct s3_turns *q, struct s3_turn *t);

/* Creates the turns of new requests.  DFS_ENOMEM. */
int s3_cpu_turns_new(struct loop *loop, struct s3_turns **out);
/* After all requests have ended.  NULL is allowed. */
void s3_cpu_turns_free(struct s3_turns *q);
/* Continues with `next` when the loop has time for the request, which is usually before this returns.  It follows the conventions
 * of request.h. */
void s3_await_cpu(struct s3_request *r, s3_step *next);
/* Whether a request that has had its turn may begin now.  If it has waited for something else since then, it may need another turn,
 * because all that have waited with it continue in one step.  The first of a step never does, so they cannot starve. */
bool s3_may_use_cpu(struct s3_request *r);

#endif
