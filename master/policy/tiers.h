/* The two disk types of a policy with -coldDisk, and how short the hot one is.  The planner moves volumes by that, and
 * assigns choose their type by it.  Runs on the master's loop. */
#ifndef DFS_MASTER_POLICY_TIERS_H
#define DFS_MASTER_POLICY_TIERS_H

#include "master/raft/fsm_policies.h"
#include "master/topology/disk_types.h"
#include "net/cluster/space_policy.h"

struct policies;

/* What the hot type of a collection has and lacks.  Zeroed, nothing is known, and no volume moves because of it. */
struct cold_pressure {
    struct space_state space;
    uint64_t lacking_bytes;   /* of one replica */
    uint64_t lacking_volumes; /* for whose replicas it should have slots */
    bool has_spare_slots;     /* it would lack none with one more volume */
};

/* Stores the cold disk type of the policy, which may be NULL.  Returns false if it has none, or one that no server has reported. */
bool cold_disk_type(const struct collection_policy *p, const struct disk_types *types, uint8_t *out);
/* The present state of the hot type of a policy that has a cold one. */
struct cold_pressure cold_pressure_of(struct policies *policies, const struct collection_policy *p);

#endif
