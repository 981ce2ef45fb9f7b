/* Spreads the writes of a layout over all disks: it weighs the disks by their room, finds those that lack a volume, and
 * plans the stripes of streams (DESIGN.md, "Spreading writes").  The survey and the search for a volume walk all servers.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_ASSIGN_SPREAD_H
#define DFS_MASTER_ASSIGN_SPREAD_H

#include "master/growth/volume_growth.h"
#include "net/stripe.h"

enum spread_load { SPREAD_IDLE, SPREAD_LIGHT, SPREAD_HEAVY };

/* If disks fill before their volumes do, the room of the other servers is stranded, because each replica needs another one.
 * Returns whether the layout has replicas and a choice of servers, and so few disks that this matters. */
bool spread_may_strand_room(const struct volume_layout *l);
/* Updates l->survey, and the weights of the layout's disks. */
void spread_survey(struct volume_layout *l, uint64_t now_ms);
/* After a survey: whether a further volume would keep room from being stranded, or under a load give writes to a disk that has
 * none, or under a heavy one too few.  If so, `where` may be narrowed to a server, whose name it then borrows. */
bool spread_wants_volume(struct grower *g, struct volume_layout *l, enum spread_load load, struct placement_filter *where);
/* How much a gateway should write to the volume before it lets the masters choose again.  UINT64_MAX if that does not
 * matter, because there are no other servers, or its own have ample room. */
uint64_t spread_assign_max_bytes(const struct topo_volume *v);
/* Whether the server has so little room that it would fill too early if it got the writes of its own gateway. */
bool spread_is_small(const struct volume_layout *l, const struct data_node *n);
/* The plan for a stream, by the last survey.  `own` is the server on the writer's node, or NULL, and is noted as
 * having a stream.  With `stays`, the writer prefers it in any case. */
struct stripe_plan spread_plan_stripe(struct volume_layout *l, struct data_node *own, bool stays, uint64_t now_ms);

#endif
