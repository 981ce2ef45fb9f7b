/* The replica table has one entry for each volume that is on this server or has a replica set (the list of its replicas, or
 * *members*). The local replica's role and its report to the leader, the leading master, are derived from the entry. Internal to
 * volume/sets.
 *
 * A set's *generation* grows with each change. A member is in sync, or is being *backfilled*: it copies the volume from another.
 * Reports travel in numbered *heartbeats*, and the leader's responses renew the *lease* that lets this server serve reads. A *shard
 * set* holds erasure-coded data of a volume. A *loss* means that a replica lacks acknowledged writes. In the comments on fields,
 * "it" is the local replica.
 *
 * To change an entry, hold the lock and then call local_replica_refresh(). The lock is taken before those of the store, and is
 * never held across a file system call. replica_table_view() takes no lock: entries are never freed, only reused for other volumes,
 * and `serial` tells a reader when to retry. */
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
    uint32_t id; /* identifies the leader's last order to move */
    DfsPb__MoveState state;
    uint32_t from_dir, to_dir;
    bool source_may_remain, unreadable;
    bool running;                 /* a background task is carrying out the move */
    bool continuous;              /* it has been the member ever since the new directory took over, so the old copy got no write */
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
    bool starved; /* with `unsaved`: the write failed only for lack of file descriptors or memory */
    uint32_t guard_generation; /* the generation that the store has been told to require of writes */
    enum set_task set_task;
    struct local_move move;
    uint32_t advised_source; /* the in-sync member to backfill from, as the leader advises, counting from 1; 0 = any */
    uint64_t full_until_ms; /* when the last generation in which it was in sync ended */
    bool is_redundant;      /* it left the set in this generation, and the remaining in-sync members have all its writes */

    /* the state of the volume in the store */
    bool present, open, broken, replicated, deleted, arriving, brought;
    bool disk_failed;
    bool low_space;       /* it rejects puts, or its backfill waits, because its directory is low on space */
    bool stalled;         /* its only fault is a disk that hangs or has hung; lasts until it may serve again */
    bool reported_broken; /* it was reported as broken; this stays set as long as its files exist */
    enum loss loss;
    bool loss_is_new; /* the loss was found when the volume was last opened, and it has not stepped down for that yet */
    uint32_t dir_index;
    uint64_t opening, agreed_ns;
    struct shard_set_uses uses; /* the shard sets that its files refer to, as last read from the store */
    uint64_t since_ms; /* when it last appeared, disappeared, was opened or got its set */
    uint64_t replaced_ms; /* when it replaced a deleted replica; earlier messages of the leader are about the deleted one */

    /* the state in the current generation */
    bool stepped_down, checked; /* it has stopped acting as a member; it was compared with its peers */
    bool compared; /* it has had the comparison that the leader needs before it retires a shard set */
    DfsPb__ReplicaState reported_state;
    char why[REPLICA_WHY_MAX];
    uint64_t done_bytes, total_bytes;
    uint32_t source;     /* the in-sync member that its backfill reads from, counting from 1; 0 = none yet */
    uint64_t skipped_ns; /* the latest timestamp of a put that it skipped for lack of space, or 0: sets_skip_put() */
    struct scrub_report scrub;

    /* reporting to the leader */
    DfsPb__ReplicaState state;
    bool unreported, report_set;
    uint64_t needs_out_until_ms;              /* until when the leader is asked to remove stopped members; 0 = not asked */
    uint64_t put_needs_out_until_ms;          /* the same, when a put is what waits for the removal */
    uint64_t rejected_put_until_ms;           /* until when it reports that it had no space for a put; 0 = it had space */
    uint64_t first_heartbeat, last_heartbeat; /* the heartbeats that reported it first (0 = none yet) and last */
    bool confirmed_by_leader;                 /* the leader has responded to first_heartbeat */
};

enum masters { MASTERS_UNHEARD, MASTERS_KEEP_SETS, MASTERS_KEEP_NONE };

struct replica_table {
    _Atomic(struct local_replica *) chains[REPLICA_TABLE_CHAINS];
    _Atomic uint64_t lease_until_ms;
    atomic_bool in_force; /* the masters keep replica sets in their Raft log */
    _Atomic enum min_replicas min_replicas;
    _Atomic enum masters masters;
    struct store *store;
    void (*changed)(struct replica_table *t); /* a view or report has changed; must not block or lock */

    pthread_mutex_t lock;
    struct local_replica *first;
    uint32_t count;
    struct member_locations member_locations;
    struct shard_table shards;
    struct unavailable_volumes unavailable; /* the volumes that the leader's last response listed as unavailable */
    bool started;        /* the volumes found at startup have their entries */
    bool duplicate;      /* another server has one of these directories, so every role is SET_UNKNOWN */
    bool had_log;        /* the directories have been used under masters with a Raft log */
    uint64_t responded;  /* the last heartbeat that the leader responded to */
    uint64_t incomplete; /* one bit for each directory whose file of replica sets was lost */
    uint64_t dirty;      /* one bit for each directory whose file of replica sets must be written */
};

/* Initializes the table t, which the caller has zeroed. */
void replica_table_init(struct replica_table *t, struct store *store, void (*changed)(struct replica_table *t));
void replica_table_release(struct replica_table *t);

/* ---- without the lock ---- */
/* Copies the volume's role, generation and peers into *out. This implements sets_view(). */
void replica_table_view(struct replica_table *t, uint32_t volume_id, struct set_view *out);
/* Updates the table from all volumes of the store. */
void replica_table_scan(struct replica_table *t);

/* ---- with the lock ---- */
/* Returns the next entry in use after `replica`, or the first one if `replica` is NULL. Returns NULL at the end. */
struct local_replica *replica_table_next(struct replica_table *t, struct local_replica *replica);
/* Returns the volume's entry, or NULL if there is none. */
struct local_replica *replica_table_find(struct replica_table *t, uint32_t volume_id);
/* Finds or creates the entry, and updates it from the store. Returns NULL if memory is exhausted. */
struct local_replica *replica_table_get(struct replica_table *t, uint32_t volume_id);
void replica_table_refresh_all(struct replica_table *t);
/* Checks the invariants of all entries: see needle/verify.h. */
void replica_table_verify(struct replica_table *t);
/* Records that the leader has responded to this heartbeat, and renews the lease. The caller has installed all sets that the leader
 * sent before that response. */
void replica_table_confirm(struct replica_table *t, uint64_t heartbeat, bool in_force, uint64_t lease_until_ms);

/* Derives from the entry the generation that the store requires of writes, the published view, and the report to the leader. */
void local_replica_refresh(struct replica_table *t, struct local_replica *replica);
/* Makes replica->coming the current set. */
void local_replica_install(struct replica_table *t, struct local_replica *replica);
/* Records the state of the replica in this generation. */
void local_replica_set_state(struct replica_table *t, struct local_replica *replica, DfsPb__ReplicaState state, const char *why);
/* Ends the replica's loss as the leader has ordered: calls store_loss_accept() if is_accepted, and otherwise store_loss_close(). */
void local_replica_end_loss(struct replica_table *t, struct local_replica *replica, bool is_accepted);
/* Records that the replica's files were deliberately removed or quarantined. */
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
/* These three describe the replica under the set m, which may be NULL. This one returns the index of the data directory that stores
 * the set, and that is reported to the leader. */
uint32_t local_replica_dir(const struct local_replica *replica, const struct members *m);
/* Whether the replica is incomplete: a backfill has begun, and the replica has not been in sync since. */
bool local_replica_is_partial(const struct local_replica *replica, const struct members *m);
/* Whether an empty volume must be created before the replica's backfill can begin. */
bool local_replica_needs_creating(const struct local_replica *replica, const struct members *m);

#endif
