/* The queue in which tenants take turns at a disk or at a gateway (start-time fair queuing).
 *
 * Tenants that wait get equal shares of the cost, however many requests each has.  A window limits the cost in service,
 * so that requests wait here, where their order can be chosen, and not in the device.  The window follows
 * delay_window.h, and the delay is what service takes beyond the recent minimum for that size.
 *
 * The queue has no lock, reads no clock and calls nobody.  Its owner serializes the calls, and after each change starts
 * the tickets that fair_queue_next() returns.  An empty queue holds no memory, so it needs no release. */
#ifndef DFS_NET_LOAD_FAIR_QUEUE_H
#define DFS_NET_LOAD_FAIR_QUEUE_H

#include <stdint.h>
#include <sys/queue.h>

#define FAIR_SEEK_COST       (256u << 10) /* the cost of a request is its bytes plus this */
#define FAIR_DELAY_MS        100u
#define FAIR_RUNNING_MIN     4u    /* so many tickets are in service whatever the window */
#define FAIR_TENANTS_MAX     4096u /* further tenants take their turns as one, as do those for which memory is lacking */
#define FAIR_NEWEST_FIRST_MS 3000u
#define FAIR_BUCKETS         256u
#define FAIR_SIZE_CLASSES    8u

enum fair_state { FAIR_IDLE, FAIR_WAITING, FAIR_RUNNING };

/* A request's place in the queue.  Its owner zeroes it, and may reuse it whenever it is idle. */
struct fair_ticket {
    uint64_t tenant;   /* tenant_id() */
    uint64_t cost;     /* in bytes */
    bool is_continued; /* a later part of a request, which goes before the new requests of its tenant */

    /* read-only */
    enum fair_state state;
    uint64_t started_ms;

    /* private */
    bool had_no_competition;
    struct fair_flow *flow;
    TAILQ_ENTRY(fair_ticket) link;
};

/* The state of one tenant; private. */
struct fair_flow {
    uint64_t tenant;
    uint64_t start_tag; /* of its next ticket */
    uint64_t newest_first_until_ms;
    uint32_t running;
    TAILQ_HEAD(fair_tickets, fair_ticket) tickets;
    TAILQ_ENTRY(fair_flow) link; /* in `backlogged` if tickets wait, or else in `idle` if none runs */
    LIST_ENTRY(fair_flow) bucket_link;
};

struct fair_queue_options {
    uint64_t window_min, window_max; /* of the cost in service */
    uint32_t delay_ms;
    bool has_no_latency; /* all the time of service counts as delay, and not only that beyond the recent minimum */
};

/* It must not move after fair_queue_init(). */
struct fair_queue {
    /* read-only */
    uint64_t window, running_cost;
    uint32_t waiting, running; /* tickets */
    uint32_t waiting_tenants;

    /* private */
    struct fair_queue_options options;
    uint64_t virtual_time;
    uint32_t flow_count;
    TAILQ_HEAD(fair_flows, fair_flow) backlogged, idle; /* by start tag; by age */
    LIST_HEAD(, fair_flow) buckets[FAIR_BUCKETS];
    struct fair_flow shared;
    struct fair_baseline {
        uint64_t service_ms, expires_ms;
    } baselines[FAIR_SIZE_CLASSES];
};

/* Makes an empty queue. */
void fair_queue_init(struct fair_queue *q, struct fair_queue_options options);
/* Makes an idle ticket wait.  It is borrowed until it is idle again. */
void fair_queue_add(struct fair_queue *q, struct fair_ticket *t);
/* Returns the ticket whose turn it is, which is then running, or NULL if none waits or the window is full. */
struct fair_ticket *fair_queue_next(struct fair_queue *q, uint64_t now_ms);

/* For an owner with a limit of its own: the ticket whose turn it is regardless of the window, or NULL if none waits. */
struct fair_ticket *fair_queue_peek(const struct fair_queue *q, uint64_t now_ms);
/* Whether the window has room for that ticket. */
bool fair_queue_has_room(const struct fair_queue *q, const struct fair_ticket *t);
/* Makes a waiting ticket run, and charges its tenant. */
void fair_queue_start(struct fair_queue *q, struct fair_ticket *t, uint64_t now_ms);

/* A running ticket has been served, and is idle again.  The time that this took adjusts the window. */
void fair_queue_done(struct fair_queue *q, struct fair_ticket *t, uint64_t now_ms);
/* Makes a ticket in any state idle, and draws no conclusion from it. */
void fair_queue_remove(struct fair_queue *q, struct fair_ticket *t);
/* The same because its client has given up.  The tenant's other old requests will probably be given up too, so it is
 * served newest first for FAIR_NEWEST_FIRST_MS. */
void fair_queue_abandon(struct fair_queue *q, struct fair_ticket *t, uint64_t now_ms);
/* Orders the tenant's tickets in that way because a client without a ticket has given up.  It does nothing to a tenant
 * that the queue has forgotten. */
void fair_queue_note_timeout(struct fair_queue *q, uint64_t tenant, uint64_t now_ms);

#endif
