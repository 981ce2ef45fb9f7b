/* The leader's in-memory state about servers, locations and replicas, and the volumes that are touched, that is, due for review.
 * All of it is dropped when the leader epoch ends.  Internal to this directory; runs on the master's loop. */
#ifndef DFS_MASTER_SETS_SOFT_STATE_H
#define DFS_MASTER_SETS_SOFT_STATE_H

#include <sys/queue.h>

#include "master/base/locations.h"
#include "master/base/master_node.h"
#include "master/sets/gateway_links.h"
#include "master/sets/shard_sets.h"
#include "master/sets/slow_servers.h"
#include "master/sets/verdict.h"
#include "net/cluster/journal_message.h"

/* A heartbeat response promises that no replica of that server goes OUT for this long.  A lease ends 2 s after its heartbeat was
 * sent, and a deposed leader responds for at most RAFT_CONFIRMED_MS, so this is also how long a new leader waits. */
#define LEASE_GRACE_MS     3000u
/* Without a heartbeat, a server first stops counting as live, and then is lost.  The gap is longer than a heartbeat interval, so
 * when servers lose power together, none goes OUT. */
#define SESSION_SUSPECT_MS 3000u
#define SESSION_LOST_MS    5000u
#define CONTROLLER_TICK_MS 200u

struct id_list {
    uint32_t *ids;
    uint32_t count, cap;
};

#define UNREACHABLE_PEERS_MAX 32u

/* Why a review does without a server. */
enum choice { NOT_CHOSEN, CHOSEN_FOR_LINKS, CHOSEN_AS_FAULTY, CHOSEN_FOR_GATEWAY, CHOSEN_FOR_CLOCK, CHOSEN_AS_SLOW };

/* Only links.c changes this, and verdict.c reads it. */
struct server_links {
    struct session *unreachable[UNREACHABLE_PEERS_MAX]; /* as of its last heartbeat */
    bool is_only_late[UNREACHABLE_PEERS_MAX];
    uint32_t unreachable_count;
    uint64_t large_loss_until_ms; /* either end of one of its links has lately reported that only small packets pass */
    char own_fault[EVIDENCE_DETAIL_MAX]; /* likewise */
    bool says_blocked, says_expired; /* likewise, even if own_fault omits that */
    bool disks_are_slow, disks_are_fast, disks_recover, journal_dir_keeps_up;
    bool came_slow; /* its disks have been slow in each of its reports to this leader */
    bool is_short_of_cpu;
    enum verdict_cause cause;
    enum verdict_cause logged_cause; /* for which its present exclusion was last logged */
    struct evidence evidence;
    struct hold_down hold_down;
    uint64_t number;        /* of the last heartbeat on any stream */
    uint64_t faulty_ms;     /* when it was last known both to run and to be faulty */
    uint64_t excluded_ms;
    uint64_t witnessed_ms;  /* when a server on another host than the leader's has last reported it */
    uint64_t blamed_ms;     /* since when the broken links have pointed to it, or 0 */
    uint64_t busy_until_ms; /* until then, its load explains why its disks are slow */
    uint64_t overloaded_until_ms; /* until then, its disks do not count as fast */
    uint64_t busy_cpu_until_ms;   /* until then, it counts as lately short of CPU time */
    /* During a review: */
    uint32_t broken; /* its links to the servers that are not chosen */
    bool is_reported, is_blamed;
    enum choice choice;
};

/* The state for one volume server, even one that never calls Attend.  Lives as long as the controller. */
struct session {
    struct controller *controller;
    struct data_node *node;
    uint32_t locations[DATA_NODE_UUIDS_MAX]; /* of its directories */
    uint32_t location_count;                 /* 0 until the log has them all at this server */
    struct grpc_call *stream;                /* Attend, or NULL */
    uint64_t heartbeat, acked_heartbeat;     /* numbers of the last heartbeat, and of the last one responded to */
    uint64_t heartbeat_ms;
    uint64_t system_time_ns, own_time_ns, told_time_ms; /* its clocks in the last heartbeat, and when that arrived */
    uint64_t timed_out_ms;                              /* when a peer last reported that a write to this server had timed out */
    uint64_t background_bytes_per_s;
    bool greeted;
    bool listed;  /* its first list of replicas is complete */
    bool briefed; /* every set that it lacked then is sent or in `sets` */
    bool leaving;
    bool shards_listed; /* it has reported all its shard files */
    bool pinged, silent;
    bool is_suspected;  /* a peer's report waits for that Ping */
    uint64_t pinged_ms; /* when the last one began */
    uint64_t silent_ms; /* when `silent` last became true */
    bool was_faulty; /* a report has suggested that at some time */
    bool has_wrong_clock;
    enum exclusion exclusion;
    bool is_journal_dir_exempt; /* from that */
    uint32_t ordered_volume_id; /* one whose replica it was told to take out of service because of that, or 0 */
    bool owes_step_down;        /* a tick has found such an order, so it gets no lease */
    bool dropping;    /* legacy server: a VolumeDelete is in flight */
    uint64_t drop_ms; /* no VolumeDelete before this time */
    LIST_HEAD(, replica_note) notes;
    struct id_list sets, orders, moved; /* to be sent: volume ids, volume ids, locations */
    struct id_list shard_volumes;       /* to be sent: the shard sets of these volumes */
    DfsPb__ShardRemoval *removals;      /* to be sent after them */
    DfsPb__ShardRestore *restores;
    uint32_t removal_count, removal_cap, restore_count, restore_cap;
    LIST_HEAD(, shard_note) shard_notes;
    struct shard_usage shard_usage[DATA_NODE_UUIDS_MAX];
    bool overflowed; /* something is missing from those, or from its notes */
    bool due;
    SLIST_ENTRY(session) next_due;
    struct server_links links;
    struct server_speed speed;
};

/* A server's report of one replica.  Freed when its stream ends. */
struct replica_note {
    struct replica_note *next; /* of the volume */
    LIST_ENTRY(replica_note) entry;
    struct session *session;
    uint32_t volume_id;
    uint32_t order_generation;
    uint8_t order; /* DfsPb__OrderKind: the last one */
    uint8_t dir;
    uint8_t move_order; /* DfsPb__OrderKind: a request to start or cancel a move, until the server reports move_id */
    uint8_t loss_order; /* DfsPb__OrderKind: set_view.h */
    uint32_t move_id, move_to;
    bool retiring, brought;
    bool known_good;   /* member_history.h */
    bool out_deferred; /* set_view.h */
    struct replica_report report;
};

struct volume_note {
    uint32_t id;
    bool put_off, changing;
    struct replica_note *replicas;
};

enum location_state {
    LOCATION_UP = 1,
    LOCATION_HEARD = 2,
    LOCATION_LEGACY = 4,
    LOCATION_NAMED_ALL = 8,
    LOCATION_FENCED = 16,
    LOCATION_GONE = 32,
    LOCATION_OUT_OF_USE = 64,
    LOCATION_STOPPED = 128,
    LOCATION_MAY_RETURN = 256,
    LOCATION_IN_DOUBT = 512,
    LOCATION_IS_KEPT = 1024,
};

struct location_note {
    struct session *owner;        /* NULL: its server is down */
    struct id_list volumes;       /* whose sets name it */
    struct id_list shard_volumes; /* once for each holder in their shard sets that names it */
    struct id_table histories;    /* member_history.c */
    uint64_t promised_ms;         /* no OUT before */
    uint64_t broken_ms;           /* of the last heartbeat of a stream that has ended */
    uint64_t away_ms;
    uint32_t outs;  /* OUT changes in flight */
    uint16_t state; /* when its volumes were last touched for it */
    bool is_loss_confirmed; /* since away_ms, the other masters have found that this leader works */
    bool left;      /* all its server's replicas have stepped down, and it has not reconnected since */
};

struct controller {
    struct loop *loop;
    const struct master_node *self;
    struct raft_cluster *raft;
    const struct fsm *fsm;
    struct topology *topology;
    struct locations *locations;
    struct jobs *jobs;
    const struct registration_queue *registration_queue;
    void (*on_newer_set)(void *arg, const struct data_node *n, uint32_t volume_id); /* these two: struct controller_deps */
    void *arg;
    struct controller_watch watch;
    void (*on_live)(void *arg);
    void *on_live_arg;

    uint64_t leader_epoch;
    enum min_replicas min_replicas; /* the setting by which the volumes were last listed */
    bool rules;
    bool has_had_broken_link; /* a server has reported one at some time */
    bool is_cut_off;          /* verdict_leader_is_cut_off() */
    bool is_overloaded;       /* most servers have lately been short of CPU time */
    bool short_of_memory;     /* state is incomplete: no lease is granted until it is rebuilt */
    bool unbound;             /* a server may not be bound to its locations yet */
    uint64_t since_ms, ticked_ms;
    struct gateway_links gateways;
    struct faulty_gateways {
        char addresses[REGISTER_EXCLUDED_MAX]; /* separated by commas */
        bool are_excluded;                     /* healthy ones can take over */
        char last_caller[ADDR_TEXT_MAX];       /* the last one that has renewed or taken a lease while it was not listed */
        uint64_t called_ms;
    } faulty_gateways[GATEWAY_SERVICES];
    bool has_faulty_gateway; /* in `gateways` */
    char excluded_servers[REGISTER_EXCLUDED_MAX]; /* verdict_list_excluded_servers() */
    uint64_t id_recall;                           /* verdict_id_recall() */
    uint32_t last_move_id;
    struct unavailable_volumes unavailable;
    uint64_t unavailable_epoch; /* the leader_epoch of that list */
    struct loop_timer work, tick;

    struct id_table volumes; /* of volume_note */
    uint64_t replica_count;
    struct id_table touched; /* a bit for each volume, in blocks: a takeover touches millions */
    struct id_list blocks;   /* those, in the order of their first touch */
    struct id_list put_off;
    struct location_note *location_notes; /* [number - 1] */
    uint32_t location_count;
    SLIST_HEAD(, session) due;

    struct id_table shard_volumes;  /* of shard_volume (shard_notes.h) */
    struct id_table unknown_shards; /* the ids of volumes that had such files at their last review */
    uint64_t shard_note_count;

    struct batch *open_batches[2]; /* changes.c: not proposed yet; of replica sets, and of shard sets */
    LIST_HEAD(, batch) batches;    /* those, and the ones in flight */
    uint32_t batch_count;
};

/* False without memory. */
bool id_list_add(struct id_list *l, uint32_t id);
/* Sorts the list, and removes duplicates. */
void id_list_tidy(struct id_list *l);
/* The index of id in a tidied list, which must contain it. */
uint32_t id_list_position(const struct id_list *l, uint32_t id);
void id_list_release(struct id_list *l);

/* Whether the server sends heartbeats, has failed no Ping, and is not stopping. */
bool session_is_responsive(const struct session *session);

/* Schedules controller->work for the next step. */
void soft_state_wake(struct controller *controller);
/* Schedules a review of the volume: in the next step, or deferred to the next tick. */
void soft_state_touch(struct controller *controller, uint32_t volume_id);
void soft_state_defer(struct controller *controller, uint32_t volume_id);
/* The next volume that was touched; 0 = none. */
uint32_t soft_state_take_touched(struct controller *controller);
/* Touches the deferred volumes. */
void soft_state_resume(struct controller *controller);
/* Finds or creates the note; valid until another one is created or dropped.  NULL if out of memory. */
struct volume_note *soft_state_volume(struct controller *controller, uint32_t volume_id);
/* The first replica note of the volume, or NULL. */
struct replica_note *soft_state_first(const struct controller *controller, uint32_t volume_id);
/* What that server has reported of it, or NULL. */
struct replica_note *soft_state_find(const struct session *session, uint32_t volume_id);
/* Stores the report, and touches the volume.  Returns false if there is no room. */
bool soft_state_report(struct session *session, const DfsPb__ReplicaReport *r);
void soft_state_forget(struct replica_note *note);

/* For any location number in the log, while the controller is active. */
struct location_note *soft_state_location(struct controller *controller, uint32_t location);
/* Bits of enum location_state, as it is now. */
unsigned soft_state_location_state(struct controller *controller, uint32_t location);
/* The exclusion that applies to this directory of the server. */
enum exclusion session_exclusion_at(const struct session *session, uint32_t location);
/* Touches the volumes of the location if its state has changed. */
void soft_state_check_location(struct controller *controller, uint32_t location);
void soft_state_check_server(struct session *session);
/* Updates each location's list of volumes after a set change. */
void soft_state_index(struct controller *controller, const struct set_record *before, const struct set_record *after);
void soft_state_index_shards(struct controller *controller, const struct shard_record *before, const struct shard_record *after);
/* Touches the volumes that have shards at the location, or should have. */
void soft_state_touch_shards(struct controller *controller, uint32_t location);
/* Checks the tables against each other and against the log.  Linear in their size. */
void soft_state_verify(const struct controller *controller);
/* Forgets all volumes and locations.  No stream may be open. */
void soft_state_clear(struct controller *controller);

#endif
