/* -raiseReplication: the leader itself sets the policies that `dfs collection set -all -keepPolicies` would set, so that the data
 * of a cluster that has grown gets the default replication without an operator (DESIGN.md).  `-defaultReplication auto` does the
 * same after each choice, with temporary policies.
 *
 * Runs on the leader's loop. */
#ifndef DFS_MASTER_POLICY_AUTO_RAISE_H
#define DFS_MASTER_POLICY_AUTO_RAISE_H

#include "master/policy/effect.h"

struct policies;

/* A plan sorts all layouts, so it is not made in every sweep while there is nothing that can be done. */
#define AUTO_RAISE_PAUSE_MS 5000u

/* Private; begins zeroed. */
struct auto_raise {
    uint64_t due_ms;
    uint32_t rejected; /* how many steps of the plan this pass has had to skip */
    bool is_committing;
    char obstacle[POLICY_REJECTION_MAX];
};

/* Sets at most one policy.  Call it every MASTER_SWEEP_MS. */
void auto_raise_sweep(struct policies *policies);
/* NULL unless the leader raises by itself.  Otherwise why a collection has to wait, as a clause, or "".  Valid for the current step
 * of the loop. */
const char *auto_raise_obstacle(const struct policies *policies);

#endif
