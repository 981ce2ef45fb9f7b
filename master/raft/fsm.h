/* The masters' replicated state machine (FSM), and the Raft log entries that change it.
 *
 * Applying an entry is a pure function of the state and the entry, so all masters that have applied the same entries hold the same
 * bytes.  The master's loop has one instance (raft_cluster_fsm()).  The Raft thread has one as of the last snapshot, and a current
 * one that is `brief`.  An instance is used by one thread.
 *
 *   OFFSET  SIZE  AN ENTRY (big endian)
 *   0       2     op
 *   2       2     version of that op's body: 1
 *   4       4     length of the body
 *   8             the fields of its struct below, in their order (codec.h) */
#ifndef DFS_MASTER_RAFT_FSM_H
#define DFS_MASTER_RAFT_FSM_H

#include <stdint.h>
#include <string.h>

#include "master/raft/codec.h"
#include "master/raft/fsm_balance.h"
#include "master/raft/fsm_journals.h"
#include "master/raft/fsm_machines.h"
#include "master/raft/fsm_policies.h"
#include "master/raft/fsm_replication.h"
#include "master/raft/fsm_sets.h"
#include "master/raft/fsm_shards.h"
#include "net/addr.h"
#include "net/cluster/disk_keys.h"
#include "net/cluster/min_replicas.h"
#include "net/cluster/uuid.h"
#include "net/http/cluster_key.h"

/* What a master must support to take part.  A leader is at least at FEATURE_REQUIRED (feature_step.h), and the earlier
 * ones remain so that the logs of earlier releases replay as they were written. */
enum feature_version {
    FEATURE_STATE_FILE,   /* one voter, which also kept its ids in the file `state` */
    FEATURE_MULTI_VOTER,  /* several voters */
    FEATURE_SETS,         /* replica sets */
    FEATURE_MIN_REPLICAS, /* writes to under-replicated volumes */
    FEATURE_JOURNALS,     /* journal registers */
    FEATURE_POLICIES,     /* policies of collections, and drains of single directories */
    FEATURE_SHARDS,       /* erasure coding: shard sets, and codes in policies */
    FEATURE_FILE_SYSTEMS, /* the collection of file systems */
    FEATURE_DISK_LIMITS,  /* -rate and -iops of virtual disks */
    FEATURE_PLACEMENT,    /* derived collections, and cold disk types in policies */
    FEATURE_DISK_CLIENTS, /* clients in the attachments of disks, the keys of disks, and snapshot plans */
    FEATURE_MACHINES,     /* a generated cluster key; under release 0.9.0, the first ENTRY_MACHINES has raised the log to it */
    FEATURE_ALLOWLIST,    /* a stored allowlist; the first ENTRY_ALLOWLIST raises the log to it */
    FEATURE_REQUIRED = FEATURE_MACHINES,
    FEATURE_LATEST = FEATURE_ALLOWLIST,
};

#define ENTRY_HEAD_BYTES 8u

/* An entry that would exceed one of these limits changes nothing. */
#define FSM_LOCATIONS_MAX 131072u
#define FSM_PLANS_MAX     16384u
#define FSM_LOCKS_MAX     64u
#define FSM_REPLICAS_MAX  28u

/* The id high-water marks and the cluster's identity.  An entry never lowers one of the first three fields. */
struct fsm_ids {
    uint64_t key_high_water; /* keys below it may be in use */
    uint32_t max_volume_id;
    uint64_t term_base;              /* added to the Raft term for volume servers, which may remember terms of a lost log */
    uint32_t servers;                /* volume servers that were last known to be up */
    bool unconfirmed;                /* an earlier state was damaged or lost: higher ids may have been assigned */
    bool open;                       /* the cluster id may still change: no server has stored it, and no volume exists */
    char cluster_id[UUID_BYTES + 1]; /* "" until a master has joined */
    char cluster_key[CLUSTER_KEY_BYTES + 1];
};

/* The drain of a server and that of one directory are marked independently, so that cancelling one leaves the other. */
enum location_use : uint8_t {
    LOCATION_IN_USE,
    LOCATION_DRAINING, /* with its whole server */
    LOCATION_REPLACED,
    LOCATION_DISK_DRAINING, /* alone; from FEATURE_POLICIES on, as is the next */
    LOCATION_BOTH_DRAINING,
};

/* A location: one data directory of a volume server. */
struct fsm_location {
    uint32_t number; /* from 1, without gaps */
    enum location_use use;
    char uuid[UUID_BYTES + 1];
    char server[ADDR_TEXT_MAX]; /* "host:port" */
};

/* A restore does not know which servers will have its volumes.  Each volume gets a set whose only member is this location, which
 * no server has, and the first replica that is reported replaces that member. */
#define FSM_LOCATION_OF_BACKUP ((struct fsm_location){1, LOCATION_REPLACED, "00000000-0000-0000-0000-000000000000", "the backup"})

static inline bool fsm_location_is_backup(const struct fsm_location *l)
{
    return l->number == 1 && strcmp(l->uuid, FSM_LOCATION_OF_BACKUP.uuid) == 0;
}

static inline bool fsm_location_server_drains(const struct fsm_location *l)
{
    return l->use == LOCATION_DRAINING || l->use == LOCATION_BOTH_DRAINING;
}

static inline bool fsm_location_disk_drains(const struct fsm_location *l)
{
    return l->use == LOCATION_DISK_DRAINING || l->use == LOCATION_BOTH_DRAINING;
}

static inline void fsm_location_set_drains(struct fsm_location *l, bool server, bool disk)
{
    l->use = server ? (disk ? LOCATION_BOTH_DRAINING : LOCATION_DRAINING) : disk ? LOCATION_DISK_DRAINING : LOCATION_IN_USE;
}

/* A volume that is being created. */
struct fsm_plan {
    uint32_t volume_id;
    uint32_t count;
    uint32_t locations[FSM_REPLICAS_MAX];
};

/* An admin lock.  Only the leader tracks its lease. */
struct fsm_lock {
    char name[64];
    char client[128];
    char message[128];
    uint64_t token;
    uint64_t time_ns;
};

/* The shards that SeaweedFS made of this volume up to that time were adopted or deleted.  It stays for ever, because a holder may
 * return at any time. */
struct fsm_superseded {
    uint32_t volume_id;
    uint64_t encoded_ns;
};

/* A volume that had no live file when it left the cluster (master/base/emptied_volumes.h). */
struct fsm_emptied {
    uint32_t volume_id;
    uint32_t serial; /* rises with each record */
};

/* A further record replaces the oldest. */
#define FSM_EMPTIED_MAX 16384u

/* A zeroed fsm is the state before the first entry. */
struct fsm {
    uint32_t feature_version;
    enum min_replicas min_replicas; /* MIN_REPLICAS_ALL below FEATURE_MIN_REPLICAS */
    bool is_new; /* the cluster was bootstrapped empty by a version that has min_replicas, and has not chosen a value yet */
    bool may_lack_sets; /* volumes may exist that have no replica set, because they are older than the sets or than this log */
    struct fsm_ids ids;
    struct fsm_location *locations; /* [number - 1] */
    struct fsm_plan *plans;         /* the unfinished ones, by ascending volume id */
    struct fsm_lock *locks;
    struct fsm_sets sets;
    struct fsm_shards shards;
    struct id_table superseded; /* of struct fsm_superseded */
    struct id_table emptied;    /* of struct fsm_emptied */
    uint32_t emptied_serial;    /* the highest so far */
    struct fsm_journals journals;
    struct fsm_policies policies;
    struct disk_keys disk_keys;
    struct fsm_machines machines;
    struct fsm_balance balance;
    struct fsm_replication replication;
    char *allowlist; /* the text of net/auth/allowlist.h; NULL until one is stored */
    bool brief; /* stores no locations, plans, sets, shard sets, journals, policies, keys or machines */
    uint32_t location_count, plan_count, lock_count;
    uint32_t location_cap, plan_cap, lock_cap;
};

enum entry_op {
    ENTRY_IMPORT = 1, /* ids: those that a master has when it bootstraps or recovers a cluster */
    ENTRY_KEYS,       /* ids */
    ENTRY_LOCATION,   /* location: an existing number, or the next one */
    ENTRY_PLAN,       /* plan: names existing locations */
    ENTRY_MADE,       /* volume_id: its plan is done */
    ENTRY_VOID,       /* volume_id: its plan is rolled back completely */
    ENTRY_LOCK,       /* lock: replaces any lock of that name */
    ENTRY_UNLOCK,     /* lock: removes the lock of that name if the token matches */
    ENTRY_FEATURE,    /* feature_version */
    ENTRY_SETS,       /* changes: fsm_sets.h; from FEATURE_SETS on, as is the next */
    ENTRY_DROP,       /* collection: all its volumes are deleted */
    ENTRY_MIN_REPLICAS, /* min_replicas: from FEATURE_MIN_REPLICAS on */
    ENTRY_JOURNAL_CHANGE,   /* journal_change: from FEATURE_JOURNALS on, as are the next two */
    ENTRY_JOURNALS_HEADER,  /* journals, without the registers: only in snapshots */
    ENTRY_JOURNAL_REGISTER, /* journal: only in snapshots */
    ENTRY_POLICY,           /* policy_change: from FEATURE_POLICIES on */
    ENTRY_SHARD_SETS,       /* changes: fsm_shards.h; from FEATURE_SHARDS on */
    ENTRY_SUPERSEDE,        /* superseded: from FEATURE_SHARDS on; it never lowers the time */
    ENTRY_ADD_DISK_KEY,     /* disk_key: from FEATURE_DISK_CLIENTS on, as is the next */
    ENTRY_REMOVE_DISK_KEY,  /* disk_key.id */
    ENTRY_MACHINES,         /* machines_change */
    ENTRY_ALLOWLIST,        /* allowlist: only when all members support FEATURE_ALLOWLIST */
};

/* These set and clear fsm.is_new.  They have the form that earlier releases have stored, which those without the flag
 * accepted and ignored: volume id 0 never has a plan. */
#define ENTRY_CLUSTER_IS_NEW     ((struct entry){.op = ENTRY_MADE, .volume_id = 0})
#define ENTRY_CLUSTER_IS_NOT_NEW ((struct entry){.op = ENTRY_VOID, .volume_id = 0})
/* These set and clear fsm.may_lack_sets in the same way.  No location has the number 0. */
#define ENTRY_MAY_LACK_SETS ((struct entry){.op = ENTRY_LOCATION, .location.use = LOCATION_IN_USE})
#define ENTRY_LACKS_NO_SETS ((struct entry){.op = ENTRY_LOCATION, .location.use = LOCATION_REPLACED})
/* This sets a record of fsm.emptied in the same way, or removes it if the serial is 0.  No lock has the time 1. */
#define ENTRY_EMPTIED_TIME 1u
#define ENTRY_EMPTIED(id, serial) \
    ((struct entry){.op = ENTRY_UNLOCK, .lock = {.token = (uint64_t)(serial) << 32 | (id), .time_ns = ENTRY_EMPTIED_TIME}})
/* This changes fsm.balance in the same way.  No lock has an enum balance_field as its time. */
#define ENTRY_BALANCE(field, value) ((struct entry){.op = ENTRY_UNLOCK, .lock = {.token = (value), .time_ns = (field)}})
/* And this changes fsm.replication, with an enum replication_field. */
#define ENTRY_REPLICATION(field, value) ENTRY_BALANCE(field, value)

struct entry {
    enum entry_op op;
    union {
        struct fsm_ids ids;
        struct fsm_location location;
        struct fsm_plan plan;
        uint32_t volume_id;
        struct fsm_lock lock;
        uint32_t feature_version;
        struct bytes changes; /* borrowed */
        uint64_t collection;
        uint8_t min_replicas; /* enum min_replicas */
        struct journal_change journal_change;
        struct fsm_journals journals;
        struct fsm_journal journal;
        struct policy_change policy_change;
        struct fsm_superseded superseded;
        struct disk_key disk_key;
        struct machines_change machines_change;
        struct bytes allowlist; /* borrowed */
    };
};

/* Encodes or decodes a key.  A reader fails with DFS_ECORRUPT on an invalid one. */
void disk_key_code(struct codec *c, struct disk_key *key);
/* Appends the encoded entry; out->rc reports failure. */
void entry_encode(const struct entry *e, struct codec *out);
/* DFS_EVERSION: a newer version wrote it; DFS_ECORRUPT. */
int entry_decode(struct bytes in, struct entry *out);

/* DFS_EVERSION: an unsupported feature version; DFS_ENOMEM.  After an error the state is unusable. */
int fsm_apply(struct fsm *fsm, const struct entry *e);
/* Decodes and applies consecutive entries, up to the first failure.  Errors as for entry_decode() and fsm_apply(). */
int fsm_apply_bytes(struct fsm *fsm, struct bytes in);
/* What IMPORT and KEYS do. */
void fsm_ids_merge(struct fsm_ids *ids, const struct fsm_ids *newer);

/* NULL when there is none; valid until the next entry is applied. */
const struct fsm_plan *fsm_plan(const struct fsm *fsm, uint32_t volume_id);
const struct fsm_lock *fsm_lock(const struct fsm *fsm, const char *name);
/* Whether SeaweedFS's shards of the volume from that time, which is 0 if unknown, must no longer be served. */
bool fsm_supersedes(const struct fsm *fsm, uint32_t volume_id, uint64_t encoded_ns);

/* Appends a snapshot, which is the entries that rebuild this state from an empty one.  out->rc reports failure. */
void fsm_encode(const struct fsm *fsm, struct codec *out);
/* The same in parts of about 8 KB of sets, each with the shard sets of those volumes.  *cursor starts at 0.  Returns false after
 * the last part or a failure. */
bool fsm_encode_part(const struct fsm *fsm, uint32_t *cursor, struct codec *out);
/* A checksum for comparing masters; 0 if out of memory.  Linear in the size of the state without its sets. */
uint32_t fsm_digest(const struct fsm *fsm);
void fsm_release(struct fsm *fsm);

#endif
