/* Warns of a change that lowers the redundancy of a collection, or leaves it below that of related data.  The change is
 * carried out all the same.  Runs on the leader's loop. */
#ifndef DFS_MASTER_POLICY_WEAKENING_H
#define DFS_MASTER_POLICY_WEAKENING_H

#include "master/policy/effect.h"

/* Reports a sentence for each such consequence of the change to a policy, whether or not it has been committed. */
void weakening_describe(struct policies *policies, const struct policy_effect *e, const struct reporter *reporter);
/* Writes a warning if new data in the collection `to` gets a weaker replication than in `from`, and otherwise "".  Its
 * writer asks for the replication `asked`, which a policy overrides. */
void weakening_by_move(const struct policies *policies, const char *from, const char *to, struct replica_placement asked,
                       char *warning, size_t cap);

#endif
