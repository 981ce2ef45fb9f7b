/* Spreads the writes of a layout over all disks: it weighs the disks by their room, finds those that lack a volume, and
 * plans the stripes of streams (DESIGN.md, "Spreading writes").  The first two functions walk all servers.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_ASSIGN_SPREAD_H
#define DFS_MASTER_ASSIGN_SPREAD_H

#include "master/assign/volume_growth.h"
#include "net/stripe.h"

/* Updates l->survey, and the weights of the layout's disks. */
void spread_survey(struct volume_layout *l, uint64_t now_ms);
/* After a survey: whether a further volume would give writes to a disk that has none, or under a heavy load too few.
 * If so, `where` may be narrowed to a server, whose name it then borrows. */
bool spread_wants_volume(struct grower *g, struct volume_layout *l, bool is_heavy, struct placement_filter *where);
/* Whether the server has so little room that it would fill too early if it got the writes of its own gateway. */
bool spread_is_small(const struct volume_layout *l, const struct data_node *n);
/* The plan for a stream, by the last survey.  `own` is the server on the writer's node, or NULL, and is noted as
 * having a stream.  With `stays`, the writer prefers it in any case. */
struct stripe_plan spread_plan_stripe(struct volume_layout *l, struct data_node *own, bool stays, uint64_t now_ms);

#endif
