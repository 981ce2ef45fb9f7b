/* Removes empty volumes from servers that are short of slots (DESIGN.md, "Empty volumes").
 *
 * Runs on the master's loop, and acts only on the leader. */
#ifndef DFS_MASTER_ASSIGN_EMPTY_VOLUMES_H
#define DFS_MASTER_ASSIGN_EMPTY_VOLUMES_H

struct assigner;
struct empty_volumes;

/* DFS_ENOMEM. */
int empty_volumes_new(struct assigner *assigner, struct empty_volumes **out);
/* Call it when all calls to servers have ended, and after jobs_release().  NULL is allowed. */
void empty_volumes_free(struct empty_volumes *e);

/* Call it every MASTER_SWEEP_MS.  It starts a pass when one is due. */
void empty_volumes_sweep(struct empty_volumes *e);
/* An assign has found no slot for its volume.  Returns true if a pass looks for one now, and will call assign_retry(). */
bool empty_volumes_request_slot(struct empty_volumes *e);
/* Whether a pass is running.  Its assigns wait for the end, because a heartbeat shows a slot as free before its server has it. */
bool empty_volumes_is_in_pass(const struct empty_volumes *e);

#endif
