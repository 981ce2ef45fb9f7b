/* Sends the new data of a collection to its cold disk type when the hot one has no room for it.  Runs on the leader's
 * loop. */
#ifndef DFS_MASTER_ASSIGN_COLD_ASSIGN_H
#define DFS_MASTER_ASSIGN_COLD_ASSIGN_H

#include "master/policy/tiers.h"
#include "master/topology/placement_filter.h"
#include "master/topology/volume_layout.h"

struct assigner;

/* The disk type for an assign whose layout on the policy's hot type is `hot`.  That is the cold one only while the hot one
 * is running out of space or slots.  The policy may be NULL. */
uint8_t cold_assign_type(struct assigner *assigner, const struct collection_policy *p, struct volume_layout *hot,
                         const struct placement_filter *f);

#endif
