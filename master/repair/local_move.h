/* Chooses and limits the moves of replicas between the directories of one server.  The server itself copies the replica
 * (controller_move()).  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_LOCAL_MOVE_H
#define DFS_MASTER_REPAIR_LOCAL_MOVE_H

#include "master/repair/planner.h"

/* Concurrent local moves that the planner starts on one server. */
#define NODE_LOCAL_MOVES_MAX 2u

/* The directory of its own server to which a serving replica can move, or DIR_NONE.  With `any_type`, a disk of another type
 * will do. */
uint32_t local_move_target(const struct condition *condition, const struct replica_view *replica, bool any_type);
/* Starts the move of a serving member to that directory.  DFS_EBUSY: it has to wait for other moves, for repair, or after a
 * failure; other errors as with controller_move(). */
int local_move_begin(struct repair *r, struct work_item *w, const struct condition *condition, const struct replica_view *replica,
                     uint32_t dir);
/* Records a move of the volume that has failed, so that it is tried again only after a pause. */
void local_move_watch(struct repair *r, struct work_item *w, const struct condition *condition);
/* Whether a server is moving one of the volume's replicas. */
bool local_move_is_running(const struct condition *condition);

#endif
