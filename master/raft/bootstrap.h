/* Decides which Raft cluster this master belongs to: the one in its state directory, one that it joins, bootstraps or recovers,
 * or another one when its own is obsolete.  DESIGN.md has the rules, and tests/model/bootstrap.c checks every interleaving.
 * Runs on the Raft thread. */
#ifndef DFS_MASTER_RAFT_BOOTSTRAP_H
#define DFS_MASTER_RAFT_BOOTSTRAP_H

#include "master/raft/node.h"

/* Reads the state directory, and binds the Raft port if there are other masters.  Writes nothing.  Blocks, and logs failures. */
int bootstrap_open(struct node *n);
/* Acts on the latest status of the other masters. */
void bootstrap_step(struct node *n);
/* In NODE_SEEKING: a member of the Raft cluster to join, its leader if that is up.  NULL if no peer has a cluster. */
const struct peer *bootstrap_choice(const struct node *n);

#endif
