/* What the masters agree on, and the entries of their log that change it.
 *
 * Applying an entry is a pure function of the state and the entry, so all masters that have applied the same entries hold the same
 * bytes.  The master's loop has one copy (raft_cluster_fsm()).  The log's thread has one as of the last snapshot, and a current one
 * that is brief.  A copy belongs to one thread.
 *
 *   OFFSET  SIZE  AN ENTRY (big endian)
 *   0       2     op
 *   2       2     version of that op's body: 1
 *   4       4     length of the body
 *   8             the fields of its struct below, in their order (codec.h) */
#ifndef DFS_MASTER_RAFT_FSM_H
#define DFS_MASTER_RAFT_FSM_H

#include <stdbool.h>
#include <stdint.h>

#include "master/raft/codec.h"
#include "master/raft/fsm_sets.h"
#include "net/addr.h"
#include "net/cluster/uuid.h"
#include "net/http/cluster_key.h"

/* What a master must understand to take part.  The level only rises, and only when every member understands the next one. */
enum feature_version {
    FEATURE_STATE_FILE,  /* one voter, which also keeps the file `state` for programs that have no log */
    FEATURE_MULTI_VOTER, /* several voters */
    FEATURE_SETS,        /* replica sets */
    FEATURE_LATEST = FEATURE_SETS,
};

#define ENTRY_HEAD_BYTES 8u

/* An entry that would pass one of these changes nothing. */
#define FSM_LOCATIONS_MAX 131072u
#define FSM_PLANS_MAX     16384u
#define FSM_LOCKS_MAX     64u
#define FSM_REPLICAS_MAX  28u

/* What must never be handed out twice, and whose it is.  An entry never lowers one of the first three. */
struct fsm_ids {
    uint64_t key_high_water; /* keys below it may be in use */
    uint32_t max_volume_id;
    uint64_t term_base; /* added to the log's term for volume servers, which may remember the terms of a log that was lost */
    uint32_t servers;   /* volume servers that were up at last */
    bool unconfirmed;   /* a state before was damaged or lost: ids beyond these may have been given out */
    bool open;          /* the cluster's id may change still: no server keeps it, and no volume was made */
    char cluster_id[UUID_BYTES + 1]; /* "" until a master has joined */
    char cluster_key[CLUSTER_KEY_BYTES + 1];
};

enum location_use { LOCATION_IN_USE, LOCATION_DRAINING, LOCATION_REPLACED };

/* A data folder. */
struct fsm_location {
    uint32_t number; /* from 1, without gaps */
    uint8_t use;     /* enum location_use */
    char uuid[UUID_BYTES + 1];
    char server[ADDR_TEXT_MAX]; /* "host:port" */
};

/* A volume that is being made. */
struct fsm_plan {
    uint32_t volume_id;
    uint32_t count;
    uint32_t locations[FSM_REPLICAS_MAX];
};

/* An administrator's lock.  When its lease ends is the leader's own matter. */
struct fsm_lock {
    char name[64];
    char client[128];
    char message[128];
    uint64_t token;
    uint64_t time_ns;
};

/* Zeroed, it is the state before the first entry. */
struct fsm {
    uint32_t feature_version;
    struct fsm_ids ids;
    struct fsm_location *locations; /* [number - 1] */
    struct fsm_plan *plans;         /* those that are neither made nor given up, by rising volume id */
    struct fsm_lock *locks;
    struct fsm_sets sets;
    bool brief; /* it keeps no places, and so no plans and sets: its owner has no use for them */
    uint32_t location_count, plan_count, lock_count;
    uint32_t location_cap, plan_cap, lock_cap;
};

enum entry_op {
    ENTRY_IMPORT = 1, /* ids: what a master brings along when it founds or recovers a group */
    ENTRY_KEYS,       /* ids */
    ENTRY_LOCATION,   /* place: a number that there is, or the next one */
    ENTRY_PLAN,       /* plan: of places that there are */
    ENTRY_MADE,       /* volume_id: its plan is done */
    ENTRY_VOID,       /* volume_id: its plan is given up, and nothing is left of it */
    ENTRY_LOCK,       /* lock: in place of one of that name */
    ENTRY_UNLOCK,     /* lock: the one of that name goes, if it has that token */
    ENTRY_FEATURE,    /* level */
    ENTRY_SETS,       /* changes: fsm_sets.h; from FEATURE_SETS on, as is the next */
    ENTRY_DROP,       /* collection: all its volumes are deleted */
};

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
    };
};

/* Appends its bytes; out->rc tells of failure. */
void entry_encode(const struct entry *e, struct codec *out);
/* DFS_EVERSION: a newer program wrote it; DFS_ECORRUPT. */
int entry_decode(struct bytes in, struct entry *out);

/* DFS_EVERSION: a level that this program does not understand; DFS_ENOMEM.  The state is of no use then. */
int fsm_apply(struct fsm *a, const struct entry *e);
/* The same for entries that stand one behind the other, up to the first that fails, also as entry_decode() does. */
int fsm_apply_bytes(struct fsm *a, struct bytes in);
/* What IMPORT and KEYS do. */
void fsm_ids_merge(struct fsm_ids *ids, const struct fsm_ids *newer);

/* NULL when there is none; valid until the next entry is applied. */
const struct fsm_plan *fsm_plan(const struct fsm *a, uint32_t volume_id);
const struct fsm_lock *fsm_lock(const struct fsm *a, const char *name);

/* Appends a snapshot: entries that make this state of an empty one; out->rc tells of failure. */
void fsm_encode(const struct fsm *a, struct codec *out);
/* The same in parts, about 8 KB each but for the first.  *cursor begins at 0; false: that was the last, or out->rc is set. */
bool fsm_encode_part(const struct fsm *a, uint32_t *cursor, struct codec *out);
/* A checksum for comparing masters; 0 without memory.  Takes time by the size of the state without its sets. */
uint32_t fsm_digest(const struct fsm *a);
void fsm_release(struct fsm *a);

#endif
