/* The replica table has one entry for each volume that is on this server or has a replica set. The volume's role and its report
 * to the leader are derived from the entry. Internal to volume/sets.
 *
 * To change an entry, hold the lock and then call local_replica_refresh(). The lock is taken before those of the store, and is
 * never held across a file call. replica_table_view() takes no lock: entries are never freed, only reused for other volumes, and
 * `serial` tells a reader when to retry. */
#ifndef DFS_VOLUME_SETS_REPLICA_TABLE_H
#define DFS_VOLUME_SETS_REPLICA_TABLE_H

#include <pthread.h>

#include "net/cluster/unavailable_volumes.h"
#include "volume/engine/move/store_move.h"
#include "volume/engine/store.h"
#include "volume/engine/store_coded.h"
#include "volume/engine/store_loss.h"
#include "volume/sets/shard_table.h"

#define REPLICA_TABLE_CHAINS 4096u
#define REPLICA_TABLE_MAX    (1u << 20)
#define REPLICA_WHY_MAX      256u

enum set_task { SET_TASK_NONE, SET_TASK_CREATE, SET_TASK_QUARANTINE, SET_TASK_DROP };

/* The parameters for creating an empty replica. */
struct replica_spec {
    struct replica_placement placement;
    struct ttl ttl;
    uint8_t version;
    char collection[];
};

/* A move to another data directory of this server (set_moves.h). */
struct local_move {
    uint32_t id; /* of the last order */
    DfsPb__MoveState state;
    uint32_t from_dir, to_dir;
    bool source_may_remain, unreadable;
    bool running;                 /* a task has it */
    bool continuous;              /* it has acted as the member ever since the switch, so it vouches in any generation */
    struct pending_move switched; /* in MOVE_STATE_SWITCHED */
    char *why;                    /* in MOVE_STATE_FAILED; may be NULL */
};

struct local_replica {
    struct local_replica *chain, *next; /* the hash chain; the list of all entries */
    _Atomic uint32_t id;       /* 0 = free */
    /* The published view, which readers copy without the lock. */
    struct {
        _Atomic uint32_t serial; /* odd while it changes */
        _Atomic uint32_t role, generation, rank, full, count, replicas;
        atomic_bool decided, confirmed_by_leader, checked, may_degrade, must_compare, is_coded, lacks_writes;
        _Atomic(struct member_location *) others[SET_MEMBERS_MAX];
    } shown;

    /* All fields from here on are zeroed when the entry is freed. */
    struct members *set;    /* the installed set; NULL = none */
    struct members *coming; /* a newer set that is being written to disk */
    struct replica_spec *kind; /* for creating the replica, or NULL */
    bool partial; /* a backfill has begun, and the replica has not been in sync since */
    bool unsaved; /* its set could not be written, so it rejects writes */
    bool starved; /* with `unsaved`: only descriptors or memory were lacking */
    uint32_t guard_generation; /* the generation that the store's guard has accepted */
    enum set_task set_task;
    struct local_move move;
    uint32_t advised_source; /* ReplicaSet.source of its newest set */
    uint64_t full_until_ms; /* when the last generation in which it was in sync ended */
    bool is_redundant;      /* it left the set in this generation, whose in-sync members were all in sync with it in the last */

    /* the state of the volume in the store */
    bool present, open, broken, replicated, deleted, arriving, brought;
    bool disk_failed;
    bool low_space;       /* see ReplicaReport */
    bool stalled;         /* its only fault is a disk that hangs or has hung; lasts until it may serve again */
    bool reported_broken; /* lasts as long as these files exist */
    enum loss loss;
    bool loss_is_new; /* the last opening has found it, and the replica has not stepped down for it yet */
    uint32_t dir_index;
    uint64_t opening, agreed_ns;
    struct shard_set_uses uses; /* the last that the store could tell, for as long as the files exist */
    uint64_t since_ms; /* when it last appeared, disappeared, was opened or got its set */
    uint64_t replaced_ms; /* when it appeared in place of a deleted one, which is what the leader's earlier messages are about */

    /* in this generation */
    bool stepped_down, checked; /* it has stopped acting as a member; it was compared with its peers */
    bool compared; /* sets_report_compared() */
    DfsPb__ReplicaState reported_state;
    char why[REPLICA_WHY_MAX];
    uint64_t done_bytes, total_bytes;
    uint32_t source;     /* ReplicaReport.source */
    uint64_t skipped_ns; /* no put that it has skipped is later; 0 = it has them all: sets_skip_put() */
    struct scrub_report scrub;

    /* reporting to the leader */
    DfsPb__ReplicaState state;
    bool unreported, report_set;
    uint64_t needs_out_until_ms;              /* 0: no change is waiting for a stopped member to be marked OUT */
    uint64_t put_needs_out_until_ms;          /* the same for a put */
    uint64_t rejected_put_until_ms;           /* 0: it has had space for the recent puts */
    uint64_t first_heartbeat, last_heartbeat; /* heartbeats that reported it; the first is 0 until it has been reported */
    bool confirmed_by_leader;                 /* the leader has responded to first_heartbeat */
};

enum masters { MASTERS_UNHEARD, MASTERS_KEEP_SETS, MASTERS_KEEP_NONE };

struct replica_table {
    _Atomic(struct local_replica *) chains[REPLICA_TABLE_CHAINS];
    _Atomic uint64_t lease_until_ms;
    atomic_bool in_force; /* the Raft log keeps replica sets */
    _Atomic enum min_replicas min_replicas;
    _Atomic enum masters masters;
    struct store *store;
    void (*changed)(struct replica_table *t); /* a view or report has changed; must not block or lock */

    pthread_mutex_t lock;
    struct local_replica *first;
    uint32_t count;
    struct member_locations member_locations;
    struct shard_table shards;
    struct unavailable_volumes unavailable; /* as of the last lease */
    bool started;        /* the volumes found at startup have their entries */
    bool duplicate;      /* sets_mark_duplicate() */
    bool had_log;        /* the directories have been used under masters with a Raft log */
    uint64_t responded;  /* the last heartbeat that the leader responded to */
    uint64_t incomplete; /* one bit for each directory whose set file was lost */
    uint64_t dirty;      /* one bit for each directory whose set file must be written */
};

/* t is zeroed. */
void replica_table_init(struct replica_table *t, struct store *store, void (*changed)(struct replica_table *t));
void replica_table_release(struct replica_table *t);

/* ---- without the lock ---- */
/* Implements sets_view(). */
void replica_table_view(struct replica_table *t, uint32_t volume_id, struct set_view *out);
/* Updates the table from all volumes of the store. */
void replica_table_scan(struct replica_table *t);

/* ---- with the lock ---- */
/* Returns the next entry in use after c, or the first one if c is NULL. */
struct local_replica *replica_table_next(struct replica_table *t, struct local_replica *replica);
/* Returns NULL if there is no entry. */
struct local_replica *replica_table_find(struct replica_table *t, uint32_t volume_id);
/* Finds or creates the entry, and updates it from the store. Returns NULL if memory is exhausted. */
struct local_replica *replica_table_get(struct replica_table *t, uint32_t volume_id);
void replica_table_refresh_all(struct replica_table *t);
/* Checks the invariants of all entries: see needle/verify.h. */
void replica_table_verify(struct replica_table *t);
/* Records that the leader has responded to this heartbeat, and that all sets it sent before are installed. */
void replica_table_confirm(struct replica_table *t, uint64_t heartbeat, bool in_force, uint64_t lease_until_ms);

/* Updates the volume's guard, the view and the report from the entry. */
void local_replica_refresh(struct replica_table *t, struct local_replica *replica);
/* Makes `coming` the current set. */
void local_replica_install(struct replica_table *t, struct local_replica *replica);
/* Records the state of the replica in this generation. */
void local_replica_set_state(struct replica_table *t, struct local_replica *replica, DfsPb__ReplicaState state, const char *why);
/* Follows ORDER_CLOSE_LOSS, or with `is_accepted` ORDER_ACCEPT_LOSS. */
void local_replica_end_loss(struct replica_table *t, struct local_replica *replica, bool is_accepted);
/* Records that its files were deliberately removed or quarantined. */
void local_replica_deleted(struct replica_table *t, struct local_replica *replica);
/* Frees the entry for reuse. The volume must not be in the store. */
void local_replica_forget(struct replica_table *t, struct local_replica *replica);

/* Whether the replica's view shows it as an in-sync or a backfilling member of a managed set. */
bool local_replica_serves(const struct local_replica *replica);
/* Returns the generation of the replica's set, or 0 if it has none. */
uint32_t local_replica_generation(const struct local_replica *replica);
/* Updates replica->uses, the erasure-coding shard sets that its files refer to, and has a change reported to the leader.  Returns
 * false, and keeps the old value, if the volume is absent or store_shard_set_uses() fails. */
bool local_replica_read_uses(struct replica_table *t, struct local_replica *replica);
/* Whether the replica's superblock names a shard set that its replica set lists as neither current nor old. */
bool local_replica_uses_retired_shards(const struct local_replica *replica);
/* Whether the replica is served as an in-sync member, from the directory that its set names. */
bool local_replica_may_move(const struct local_replica *replica);
/* Given the set m, which may be NULL, these return the directory that stores the set and is reported, whether the replica is
 * `partial`, and whether a volume must be created for its backfill. */
uint32_t local_replica_dir(const struct local_replica *replica, const struct members *m);
bool local_replica_is_partial(const struct local_replica *replica, const struct members *m);
bool local_replica_needs_creating(const struct local_replica *replica, const struct members *m);

#endif
