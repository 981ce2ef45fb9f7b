/* The collections' policies in the masters' replicated state, and the changes that the Raft log makes to them.
 *
 * A change names the fields that it replaces and leaves the others alone, so concurrent changes to different fields all take
 * effect, and a repeated change is harmless.  master/policy/DESIGN.md says how policies are enforced.  Pure; one thread at a time.
 *
 *   SIZE  A CHANGE (big endian, codec.h), which is the body of a POLICY entry
 *   2+n   the collection's name
 *   4     the fields that it replaces (enum policy_field)
 *   4     those of them that get a value; the others are unset
 *         the values, in the order of their bits: replication (1), disk type (2+n), ttl (2), quota (8), usage (8),
 *         code (k, m, survive and domain, 1 each; quiet, 4), cold disk type (2+n), cold age (4)
 *
 * A later field takes the next bit and a new feature version. */
#ifndef DFS_MASTER_RAFT_FSM_POLICIES_H
#define DFS_MASTER_RAFT_FSM_POLICIES_H

#include <stdint.h>

#include "master/raft/codec.h"
#include "needle/collection.h"
#include "needle/label.h"
#include "needle/replica_placement.h"
#include "needle/ttl.h"
#include "net/cluster/code_policy.h"

#define FSM_POLICIES_MAX 4096u

/* The values are stored in the Raft log. */
enum policy_field {
    POLICY_REPLICATION = 1,
    POLICY_DISK = 2,
    POLICY_TTL = 4,
    POLICY_QUOTA = 8,
    POLICY_USAGE = 16, /* not a setting: the leader records it while there is a quota */
    POLICY_CODE = 32,  /* from feature version 6 on; without it, coded volumes stay as they are */
    POLICY_COLD_DISK = 64,   /* from feature version 9 on, as is the next */
    POLICY_COLD_AFTER = 128, /* only with a cold disk type */
    POLICY_COLD = POLICY_COLD_DISK | POLICY_COLD_AFTER,
    POLICY_SETTINGS = POLICY_REPLICATION | POLICY_DISK | POLICY_TTL | POLICY_QUOTA | POLICY_CODE | POLICY_COLD,
    POLICY_FIELDS = POLICY_SETTINGS | POLICY_USAGE,
};

/* A field that is not set is zero. */
struct collection_policy {
    uint64_t hash;   /* fsm_collection_hash() of the name */
    uint32_t fields; /* those that are set (enum policy_field) */
    struct replica_placement replication;
    bool has_temporary_replication; /* fsm_replication.h; any change of the replication clears it */
    struct ttl ttl;
    struct code_policy code;
    uint64_t quota_bytes;
    uint64_t usage_bytes;              /* approximate; for a leader that has never seen some of the collection's volumes */
    char disk[DISK_TYPE_NAME_MAX + 1]; /* canonical (disk_type_name()), so hdd is "" */
    char cold_disk[DISK_TYPE_NAME_MAX + 1]; /* likewise */
    uint32_t cold_after_s;
    char collection[COLLECTION_NAME_MAX + 1];
};

struct policy_change {
    uint32_t replaces;           /* enum policy_field */
    struct collection_policy to; /* to.fields is a subset of `replaces`; to.hash is not used */
};

/* Zeroed, it is empty. */
struct fsm_policies {
    struct collection_policy *all; /* by ascending hash; each has at least one setting */
    uint32_t count, cap;
};

/* Whether the policy, which may be NULL, sets one of these fields. */
static inline bool policy_sets(const struct collection_policy *p, uint32_t fields)
{
    return p != NULL && (p->fields & fields) != 0;
}

/* Encodes or decodes a change.  A reader fails with DFS_EVERSION on an unknown field, and with DFS_ECORRUPT on an invalid value. */
void policy_change_code(struct codec *c, struct policy_change *change);

/* The change that creates the policy.  It names the code and the cold settings only if they are set, as the snapshots of
 * earlier releases do. */
struct policy_change policy_as_change(const struct collection_policy *p);

/* The policy of the collection with that fsm_collection_hash().  NULL if there is none; valid until the next entry is applied. */
const struct collection_policy *fsm_policies_find(const struct fsm_policies *p, uint64_t hash);

/* The policy that the change would result in.  Its `fields` are 0 if the change removes the policy. */
struct collection_policy fsm_policies_preview(const struct fsm_policies *p, const struct policy_change *change);
/* Applies the change, unless it would exceed FSM_POLICIES_MAX.  Fails only with DFS_ENOMEM. */
int fsm_policies_apply(struct fsm_policies *p, const struct policy_change *change);
/* It is zeroed again. */
void fsm_policies_release(struct fsm_policies *p);

#endif
