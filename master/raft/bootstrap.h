/* Which group this master belongs to: the one in its folder, one that it finds, one that it founds or recovers, or another one when
 * its own turns out to be over.  DESIGN.md has the rules; tests/model/bootstrap.c tries them in every order.  The log's thread. */
#ifndef DFS_MASTER_RAFT_BOOTSTRAP_H
#define DFS_MASTER_RAFT_BOOTSTRAP_H

#include "master/raft/node.h"

/* Reads the folder and binds the port if there are other masters; writes nothing yet.  Blocks, and logs why it fails. */
int bootstrap_open(struct node *n);
/* Acts on what the other masters say. */
void bootstrap_step(struct node *n);
/* For a master that seeks: a member of the group that it is to join, its leader if that is heard; NULL when there is no group. */
const struct peer *bootstrap_choice(const struct node *n);

#endif
