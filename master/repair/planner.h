/* What the files of the planner share.  Runs on the master's loop.
 *
 * Nothing here has to last: without it a new leader may wait longer, but it makes and retires replicas by the same rules. */
#ifndef DFS_MASTER_REPAIR_PLANNER_H
#define DFS_MASTER_REPAIR_PLANNER_H

#include "master/master.h"
#include "master/repair/condition.h"
#include "master/repair/gauges.h"
#include "master/repair/history.h"
#include "master/repair/repair_nodes.h"
#include "master/repair/repair_stats.h"
#include "master/sets/controller.h"

/* 1 to 3: a volume that lacks a replica and has so many, or more. */
#define URGENCY_NONE 0u
#define URGENCY_LEAST 4u

/* A row of the work queue: a volume that was touched, or is not as it should be. */
struct work_item {
    uint32_t volume_id;
    uint8_t urgency;
    uint8_t failures;            /* replicas that could not be made, in a row */
    uint8_t planned;             /* fills under way that were asked for here */
    bool touched;                /* since it was counted */
    bool under_replicated;       /* when its last fill was asked for */
    bool in_sums;                /* it stays, though it is well: each round must count it */
    uint16_t traits;             /* as it was counted */
    uint16_t outcome;            /* traits that its last step has added */
    uint32_t rest_rounds;        /* for which that outcome stands */
    uint32_t retired_location;   /* of the last replica that the history has as quarantined: it may take several orders */
    uint32_t unfinished_location; /* of a new replica that went before it was whole, and is not worth a wait; or 0 */
    uint64_t under_replicated_ms; /* since when; 0 = it is not */
    uint64_t held_ms;             /* when it was found, or an operator deleted or brought a replica; 0 = not lately */
    uint64_t retry_ms;            /* no replica is begun before */
    struct data_node *asked;     /* where its last fill was asked for */
    struct data_node *failed;    /* where the last one failed */
    struct data_node *from, *to; /* its move of a balance */
};

struct round {
    enum { ROUND_OVER, ROUND_COUNTING, ROUND_ACTING } phase;
    bool whole;       /* it counts all volumes, not only the work queue */
    bool many_hosts;  /* servers run on more than one */
    uint32_t cursor;  /* a volume id */
    uint32_t urgency; /* that it acts on */
    uint32_t touches; /* since it began, of volumes that were not on the work queue */
    uint32_t deleted, searches;
    uint64_t done_bytes, work_ns;
    struct repair_stats repair_stats;
    struct gauges gauges;
};

struct balance {
    bool on;
    bool more;             /* moves are planned when these are made */
    bool fresh;            /* the round under way may have missed its moves */
    uint64_t backfilled_bytes; /* the planner's, when they were planned */
};

struct repair {
    struct master_server *master;
    struct loop_timer timer;
    struct history history;
    struct repair_nodes repair_nodes;
    uint64_t repaired_records;
    LIST_HEAD(, unmanaged_repair) unmanaged_repairs;

    /* All below is of one leader epoch. */
    uint64_t leader_epoch; /* 0 while the controller does not rule */
    uint64_t leader_epoch_ms;
    struct id_table work_items;
    struct balance balance;
    struct round round;
    struct repair_stats repair_stats; /* these two: of the last round, once `counted` */
    struct gauges gauges;
    bool counted;
    bool woken;         /* something has happened since the last round began */
    bool stale;         /* the same of the last round that has ended */
    uint64_t whole_ms;  /* when all volumes are to be counted again */
    uint64_t hurry_ms;  /* `repair -now`: nothing that began before is waited for */
    uint64_t mass_failure_ms;                       /* when the last of many servers went; 0 = the mass-failure guard is off */
    uint64_t backfilled_bytes, rate_bytes, rate_ms; /* replicas made; the same with those under way when copying began, and when */
};

static inline uint64_t planner_now_ms(const struct repair *r)
{
    return loop_now_ms(r->master->loop);
}

/* Whether this master leads and has counted all volumes. */
static inline bool planner_ready(const struct repair *r)
{
    return r->counted && controller_is_active(r->master->controller);
}

/* Has the next round begin soon. */
void planner_wake(struct repair *r);
/* The same, and puts the volume on the work queue.  The row is good until another comes or goes; NULL without memory. */
struct work_item *planner_touch(struct repair *r, uint32_t volume_id);
/* False: the log has no such volume, or no longer. */
bool planner_look(struct repair *r, uint32_t volume_id, struct condition *out);
/* Into the history. */
void planner_note(struct repair *r, struct event e);
/* A replica could not be made there: others are tried first, and after ever longer pauses. */
void planner_failed(struct repair *r, struct work_item *c, struct data_node *n, const char *why);
/* Counts a replica on its way against its target and its sources. */
void planner_book(const struct condition *v, const struct data_node *target, uint64_t done_bytes);
/* One whose sentences are kept there. */
struct reporter planner_speaker(const struct repair *r, struct stats_examples *e);

#endif
