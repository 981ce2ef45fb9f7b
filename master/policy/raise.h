/* Finds the collections that are below a replication, and the policy that raises each without lowering any of its volumes.  The
 * status and `dfs collection set -all` both use it, so the command ends the finding that suggests it (DESIGN.md).
 *
 * Runs on the leader's loop, and walks all layouts. */
#ifndef DFS_MASTER_POLICY_RAISE_H
#define DFS_MASTER_POLICY_RAISE_H

#include "master/master.h"
#include "master/topology/collection_totals.h"

/* Whether `a` has at least as many replicas, racks and data centers as `b`.  Pure, as is the next. */
bool replication_covers(struct replica_placement a, struct replica_placement b);
/* The weakest replication that covers both: 011 for 010 and 002. */
struct replica_placement replication_covering(struct replica_placement a, struct replica_placement b);

/* What the volumes of a collection with that role need in order to have the replication `least`.  That is more for the journals if
 * the data that depends on them has more. */
struct replica_placement raise_need(struct master_server *m, enum collection_role role, struct replica_placement least);
/* A derived collection that depends on the journals of that role, and whose replication `has` does not cover; or NULL.  Valid for
 * the current step of the loop. */
const char *raise_stronger_dependent(struct master_server *m, enum collection_role role, struct replica_placement has);
/* Whether it is one of the two collections on which data in others depends.  A derived collection of disks is not. */
bool raise_is_shared_journal(const struct master_server *m, const char *collection);

struct raise_step {
    const char *collection;               /* valid for the current step of the loop */
    struct replica_placement replication; /* that its policy should name */
    bool has_policy;                      /* which names that replication already */
    uint64_t volumes, bytes;              /* that are left to convert; bytes of one replica */
    uint64_t needed_bytes;                /* for their new replicas */
};

/* Lists the collections that need a policy, or are still being converted to it.  keeps_policies leaves out those whose policy
 * names a lower replication, except for the journals.  The caller frees *out.  DFS_ENOMEM. */
int raise_plan(struct master_server *m, struct replica_placement least, bool keeps_policies, struct raise_step **out,
               uint32_t *count);

/* The number of volumes that have no replica online, and whose replication is therefore unknown. */
uint64_t raise_offline_volumes(const struct master_server *m);

#endif
