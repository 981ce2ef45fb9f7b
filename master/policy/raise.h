/* Finds the collections that are below a replication, and the policy that raises each without lowering any of its volumes.  The
 * status and `dfs collection set -all` both use it, so the command ends the finding that suggests it (DESIGN.md).
 *
 * Runs on the leader's loop, and walks all layouts. */
#ifndef DFS_MASTER_POLICY_RAISE_H
#define DFS_MASTER_POLICY_RAISE_H

#include "master/policy/redundancy.h"
#include "master/topology/collection_totals.h"

struct policies;

struct raise_step {
    const char *collection;               /* valid for the current step of the loop */
    struct replica_placement replication; /* that its policy should name */
    bool has_policy;                      /* which names that replication already */
    bool has_three_replicas;              /* or more, in some volume */
    uint64_t volumes, bytes;              /* that are left to convert; bytes of one replica */
    uint64_t needed_bytes;                /* for their new replicas */
};

/* Lists the collections that need a policy, or are still being converted to it.  keeps_policies leaves out those whose policy
 * names a lower replication, except for the journals.  The caller frees *out.  DFS_ENOMEM. */
int raise_plan(struct policies *policies, struct replica_placement least, bool keeps_policies, struct raise_step **out,
               uint32_t *count);

/* The number of volumes that have no replica online, and whose replication is therefore unknown. */
uint64_t raise_offline_volumes(const struct policies *policies);

#endif
