/* The planner's internal state.  Runs on the master's loop.
 *
 * None of it needs to persist, apart from what fsm_balance.h holds:
 * a new leader may wait longer, but it creates and retires replicas by the same rules. */
#ifndef DFS_MASTER_REPAIR_PLANNER_H
#define DFS_MASTER_REPAIR_PLANNER_H

#include "master/policy/policy_room.h"
#include "master/repair/condition.h"
#include "master/repair/conversion_progress.h"
#include "master/repair/gauges.h"
#include "master/repair/history.h"
#include "master/repair/reconfigure.h"
#include "master/repair/repair.h"
#include "master/repair/repair_nodes.h"
#include "master/repair/repair_stats.h"
#include "master/sets/controller.h"
#include "net/auth/gate.h"
#include "net/cluster/unavailable_volumes.h"

/* Urgency 1 to 3 is the number of replicas that an under-replicated volume has left; 3 includes more. */
#define URGENCY_NONE 0u
#define URGENCY_LEAST 4u
#define URGENCY_CONVERSION 5u /* after every repair and drain */

/* With one of these traits, repair comes before a move or a conversion. */
#define NEEDS_REPAIR (TRAIT(UNDER_REPLICATED) | TRAIT(UNAVAILABLE) | TRAIT(MISPLACED))
/* After this many consecutive failures of one kind of step, the status asks for an operator. */
#define FAILURES_TOLD 3u

#define MOVE_FAILURES_KEPT 32u

/* A move of a balance or of an operator.  Within one server, `from` equals `to`. */
struct planned_move {
    struct data_node *from, *to; /* NULL: there is none */
    uint32_t from_location;
    uint8_t to_dir; /* an index into the target's uuids */
    bool is_named;  /* an operator has asked for this very move */
    bool has_begun;
};

struct move_failure {
    uint32_t volume_id; /* 0 = free */
    char why[300];
};

/* An entry of the work queue: a volume that was touched, or is not healthy. */
struct work_item {
    uint32_t volume_id;
    uint8_t urgency;
    uint8_t failures;            /* consecutive failures to create a replica */
    uint8_t planned;             /* running backfills that the planner started */
    bool touched;                /* since it was counted */
    bool under_replicated;       /* when its last backfill was started */
    bool in_sums;                /* stays queued although healthy: each round must count it */
    bool is_blocked;             /* since its last backfill began, a step has found that none can */
    bool converting;             /* it is being converted to its collection's policy */
    bool conversion_waits;       /* its last step could not do that */
    uint16_t traits;             /* as it was counted */
    uint16_t outcome;            /* traits that its last step has added */
    uint32_t rest_rounds;        /* for which that outcome stands */
    uint32_t retired_location;   /* last replica recorded as quarantined, which may take several orders */
    uint32_t unfinished_location; /* a new replica that was lost during its backfill, and is not waited for; or 0 */
    uint64_t under_replicated_ms; /* since when; 0 = it is not */
    uint64_t held_ms;             /* when it was discovered, or an operator deleted or copied a replica; 0 = not lately */
    uint64_t retry_ms;            /* no backfill starts before this */
    uint64_t pin_again_ms;        /* pins_add() */
    uint64_t done_bytes;          /* of its running backfills */
    uint64_t progress_ms;         /* when they began, or that figure last changed; 0 = there are none */
    struct reconfiguration reconfiguration;
    struct data_node *asked;      /* the target of its last backfill */
    uint32_t asked_dir, source;   /* with `asked`: as in the struct transfer of that backfill */
    struct data_node *failed;    /* where the last one failed */
    struct planned_move move;
    struct {
        uint64_t retry_ms;
        uint8_t failures;
        uint8_t turn; /* the index of the member that is tried first */
        bool failure_noted;
    } local; /* of its moves within a server */
};

struct round {
    enum { ROUND_OVER, ROUND_COUNTING, ROUND_ACTING } phase;
    bool whole;       /* it counts all volumes, not only the work queue */
    bool many_hosts;  /* servers run on more than one */
    bool servers_changed; /* one has begun to take data, or a drain has begun */
    uint32_t cursor;  /* a volume id */
    uint32_t urgency; /* that it acts on */
    uint32_t touches; /* since it began, of volumes that were not on the work queue */
    uint32_t deleted, searches, local_moves;
    uint64_t done_bytes, work_ns;
    struct repair_stats repair_stats;
    struct gauges gauges;
    struct unavailable_volumes unavailable;
    struct awaited_room awaited;
};

/* The emptiest disk of a server. */
struct disk_headroom {
    double share; /* of its capacity that new data can use */
    uint64_t capacity_bytes;
};

/* The moves of shards with which a balance would begin. */
struct shard_trial {
    uint32_t moves, looks; /* volumes that were examined */
    uint64_t bytes;
};

struct coding;

/* What the balancer needs of the coding planner, which sets it: master/coding/shard_balance.h. */
struct shard_balancer {
    void (*set)(struct coding *c, bool on);
    bool (*is_on)(const struct coding *c);
    bool (*can_plan)(const struct coding *c);
    struct shard_trial (*try_plan)(const struct coding *c);
    bool (*is_repairing)(const struct coding *c);
};

/* See balancer.h. */
struct balancer {
    enum balance_run run; /* the log follows this */
    uint64_t save_again_ms;
    const char *pause;    /* why no move begins, as a static text; or NULL */
    uint64_t disturbed_ms; /* the last round with a cause for a pause, or with a new server */
    uint64_t healthy_ms;   /* the last round without a repair */
    uint64_t busy_ms;      /* the last round with moves */

    /* of the current or last run */
    uint32_t failures; /* moves that were given up */
    uint32_t whole_plans;
    bool is_even;      /* no further plan is made */
    bool is_given_up;  /* although it might have had moves */
    bool moves_shards; /* the coding planner was told to */

    /* of its current plan */
    bool has_plan;             /* otherwise moves that have not begun are dropped */
    bool is_plan_whole;        /* it was not cut short */
    bool is_fresh;             /* the current round may have missed its moves */
    uint64_t backfilled_bytes; /* the planner's, when it was made */

    /* without a run */
    uint64_t review_ms;
    uint64_t uneven_ms; /* since when a run has been worthwhile; 0 = it is not */
    bool is_advised;
};

struct repair {
    struct repair_deps deps;
    struct loop_timer timer;
    struct history history;
    struct repair_nodes repair_nodes;
    uint64_t repaired_records;
    LIST_HEAD(, unmanaged_repair) unmanaged_repairs;
    uint32_t configure_calls; /* in flight */
    const struct shard_balancer *shards; /* these two are set by coding_new() */
    struct coding *coding;

    /* Everything below is reset with each leader epoch. */
    uint64_t leader_epoch; /* 0 while the controller is not active */
    uint64_t leader_epoch_ms;
    struct id_table work_items;
    struct balancer balancer;
    uint32_t pin_cursor; /* a volume id */
    struct conversions conversions;
    struct move_failure move_failures[MOVE_FAILURES_KEPT]; /* the last ones of operators' moves */
    uint32_t move_failure_count;
    struct round round;
    struct repair_stats repair_stats; /* these two: of the last round, once `counted` */
    struct gauges gauges;
    struct disk_headroom second_emptiest; /* among the servers: claims_review() */
    bool counted;
    bool shards_counted; /* the coding planner has set repair_node.shards */
    bool woken;         /* something has happened since the last round began */
    bool stale;         /* the same for the last completed round */
    uint64_t whole_ms;  /* when all volumes are to be counted again */
    uint64_t hurry_ms;  /* `repair -now`: nothing that began before is waited for */
    uint64_t mass_failure_ms;                       /* when the last of many servers went; 0 = the mass-failure guard is off */
    uint64_t backfilled_bytes, rate_bytes, rate_ms; /* bytes backfilled; the same plus running ones at rate_ms, when copying
                                                     * began */
};

static inline uint64_t planner_now_ms(const struct repair *r)
{
    return loop_now_ms(r->deps.loop);
}

/* Whether the shell's lock, if it is held, stops the work on that volume.  A keyless shell can take the lock, but cannot touch a
 * gateway's volume. */
static inline bool planner_lock_covers(const struct repair *r, uint32_t volume_id)
{
    const struct topo_volume *v = topology_find(r->deps.topology, volume_id);

    return !gate_admits_keyless() || v == NULL || volume_layout_role(v->layout) == COLLECTION_USER;
}

/* Whether this master leads and has counted all volumes. */
static inline bool planner_ready(const struct repair *r)
{
    return r->counted && controller_is_active(r->deps.controller);
}

/* Whether repair_node.shards can be trusted. */
static inline bool planner_knows_shards(const struct repair *r)
{
    return r->shards_counted || raft_cluster_fsm(r->deps.raft)->shards.count == 0;
}

/* Makes the next round begin soon. */
void planner_wake(struct repair *r);
/* The same, and queues the volume.  The item is valid until another is added or removed; NULL if out of memory. */
struct work_item *planner_touch(struct repair *r, uint32_t volume_id);
/* Evaluates the volume.  Returns false if it has no set or was deleted.  A cluster of one server keeps no sets until it first
 * moves a replica, so for its dry runs the volume is evaluated from the heartbeats. */
bool planner_look(struct repair *r, uint32_t volume_id, struct condition *out);
/* Records the event in the history. */
void planner_note(struct repair *r, struct event e);
/* Creating a replica on n has failed: other servers are tried first, with exponential backoff. */
void planner_failed(struct repair *r, struct work_item *item, struct data_node *n, const char *why);
/* Counts one more failure, and returns the loop time of the next attempt. */
uint64_t planner_back_off(const struct repair *r, uint8_t *failures);
/* Gives the volume a move between two directories, which are indexes into the servers' uuids. */
void planner_plan_move(struct repair *r, struct work_item *item, struct data_node *from, uint32_t from_dir, struct data_node *to,
                       uint32_t to_dir);
/* Gives up the volume's planned move, if it has one.  `why` is copied. */
void planner_move_failed(struct repair *r, struct work_item *item, const char *why);
/* The record of the volume's last failed move by an operator, or NULL. */
struct move_failure *planner_move_failure(struct repair *r, uint32_t volume_id);
/* Counts a running local move of that member against its server. */
void planner_book_local(const struct condition *condition, const struct replica_view *replica);
/* A reporter that stores its sentences in e. */
struct reporter planner_speaker(const struct repair *r, struct stats_examples *e);

#endif
