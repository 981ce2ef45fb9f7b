/* One entry for each volume that is here or has a set: what is known of it, and the role and the report that follow from that.
 * Internal to volume/sets.
 *
 * Whoever changes an entry holds the lock, which comes before those of the store and is never held over a file call, and then calls
 * local_replica_refresh().  Readers of replica_table_view() take no lock: an entry is never freed, only used again for another
 * volume, and `serial` tells them when to read it anew. */
#ifndef DFS_VOLUME_SETS_REPLICA_TABLE_H
#define DFS_VOLUME_SETS_REPLICA_TABLE_H

#include <pthread.h>

#include "volume/engine/store.h"
#include "volume/sets/member_locations.h"

#define REPLICA_TABLE_CHAINS 4096u
#define REPLICA_TABLE_MAX    (1u << 20)
#define REPLICA_WHY_MAX      256u

enum set_task { SET_TASK_NONE, SET_TASK_CREATE, SET_TASK_QUARANTINE, SET_TASK_DROP };

/* What it takes to make an empty copy. */
struct replica_spec {
    struct replica_placement placement;
    struct ttl ttl;
    uint8_t version;
    char collection[];
};

struct local_replica {
    struct local_replica *chain, *next; /* of those with the same hash; of all */
    _Atomic uint32_t id;       /* 0 = free */
    struct {
        _Atomic uint32_t serial; /* odd while it changes */
        _Atomic uint32_t role, generation, rank, full, count;
        atomic_bool decided, confirmed_by_leader, checked;
        _Atomic(struct member_location *) others[SET_MEMBERS_MAX];
    } shown;

    /* From here on all is zeroed when the entry is freed. */
    struct members *set;    /* in force; NULL = none */
    struct members *coming; /* on its way to the disk */
    struct replica_spec *kind;
    bool partial; /* it began to fill, and has not been a full member since */
    bool unsaved; /* its set could not be written: it takes no writes */
    enum set_task set_task;
    uint64_t full_until_ms; /* the end of the last generation in which it was a full member */

    /* the volume, as the store has it */
    bool present, open, broken, replicated, deleted, arriving, brought;
    bool disk_failed;
    bool stalled;   /* a disk that hangs or hung is its only fault; lasts until it may serve again */
    bool reported_broken; /* it was reported broken: that lasts as long as these files */
    uint32_t dir_index;
    uint64_t opening, agreed_ns;
    uint64_t since_ms; /* when it came, went, was opened or got its set */

    /* in this generation */
    bool stepped_down, checked;
    DfsPb__CopyState reported_state;
    char why[REPLICA_WHY_MAX];
    uint64_t done_bytes, total_bytes;
    struct scrub_report scrub;

    /* towards the leader */
    DfsPb__CopyState state;
    bool unreported, report_set;
    uint64_t needs_out_until_ms;    /* 0: no change needs the OUT of a stopped member */
    uint64_t first_heartbeat, last_heartbeat; /* that reported it; first_heartbeat is 0 until one has since it appeared */
    bool confirmed_by_leader;                 /* first_heartbeat was answered */
};

enum masters { MASTERS_UNHEARD, MASTERS_KEEP_SETS, MASTERS_KEEP_NONE };

struct replica_table {
    _Atomic(struct local_replica *) chains[REPLICA_TABLE_CHAINS];
    _Atomic uint64_t lease_until_ms;
    atomic_bool in_force; /* the masters' log keeps sets */
    _Atomic enum masters masters;
    struct store *store;
    void (*changed)(struct replica_table *t); /* a view or a report has; must not block or lock */

    pthread_mutex_t lock;
    struct local_replica *first;
    uint32_t count;
    struct member_locations member_locations;
    bool started;        /* the volumes that were found at the start have their entries */
    bool duplicate;      /* sets_mark_duplicate() */
    bool had_log;        /* the folders have served masters with a log */
    uint64_t responded;   /* the last beat that was */
    uint64_t incomplete; /* a bit for each folder whose file was lost */
    uint64_t dirty;      /* the same: whose file is to be written */
};

/* t is zeroed. */
void replica_table_init(struct replica_table *t, struct store *store, void (*changed)(struct replica_table *t));
void replica_table_release(struct replica_table *t);

/* ---- without the lock ---- */
void replica_table_view(struct replica_table *t, uint32_t volume_id, struct set_view *out);
/* Looks at all volumes of the store. */
void replica_table_scan(struct replica_table *t);

/* ---- with it ---- */
/* The entry in use after c, or the first for NULL. */
struct local_replica *replica_table_next(struct replica_table *t, struct local_replica *c);
/* NULL: there is none. */
struct local_replica *replica_table_find(struct replica_table *t, uint32_t volume_id);
/* Makes the entry if need be, and looks at its volume.  NULL: out of memory. */
struct local_replica *replica_table_get(struct replica_table *t, uint32_t volume_id);
void replica_table_refresh_all(struct replica_table *t);
/* The leader has answered this beat, and what it sent before is in force. */
void replica_table_confirm(struct replica_table *t, uint64_t heartbeat, bool in_force, uint64_t lease_until_ms);

/* Brings guard, view and report in line with the entry. */
void local_replica_refresh(struct replica_table *t, struct local_replica *c);
/* Puts `coming` in force. */
void local_replica_install(struct replica_table *t, struct local_replica *c);
/* What has become of it in this generation. */
void local_replica_set_state(struct replica_table *t, struct local_replica *c, DfsPb__CopyState state, const char *why);
/* Its files have been removed or set aside on purpose. */
void local_replica_deleted(struct replica_table *t, struct local_replica *c);
void local_replica_forget(struct replica_table *t, struct local_replica *c);

/* 0 without a set. */
uint32_t local_replica_generation(const struct local_replica *c);
/* With that set, which may be NULL: the folder that keeps the set and is reported; whether the copy is `partial`; whether it is
 * to fill and has no volume to do so. */
uint32_t local_replica_dir(const struct local_replica *c, const struct members *m);
bool local_replica_is_partial(const struct local_replica *c, const struct members *m);
bool local_replica_needs_creating(const struct local_replica *c, const struct members *m);

#endif
