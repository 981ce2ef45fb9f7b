/* Rebuilds a missing replica of an unmanaged set with VolumeCopy, which SeaweedFS's servers support too.
 *
 * The new replica misses any write that arrives meanwhile.  But an under-replicated unmanaged set accepts neither writes nor
 * deletes, so the call is made only then, and is cancelled if the set becomes complete without it.
 *
 * A complete set accepts none either while one member is read-only.  So a drain moves a member of a set with a legacy replica in
 * two tasks, each of which begins by making that member read-only, which is called freezing it:
 *
 *   1. It is copied to its successor, which joins the set as an extra replica.
 *   2. The two are compared by the sizes of their files.  If they are equal, the member is deleted; otherwise it is copied again.
 *
 * A restart ends the freeze.  That is harmless while every write needs the other members.  But the two replicas of a volume that
 * wants one can both get writes, so there the freeze is persisted after the copy, and the successor is never overwritten.
 *
 * The leader remembers the member's mark, and restores it if the move fails, stalls or is cancelled.
 * Which task is due follows from the set alone, so a new leader continues the move.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_UNMANAGED_REPAIR_H
#define DFS_MASTER_REPAIR_UNMANAGED_REPAIR_H

#include "master/repair/planner.h"

/* Whether that member has no Attend stream but is still listed, so that it gets writes and its set is complete. */
bool unmanaged_member_is_listed(const struct condition *condition, const struct replica_view *replica);
/* The member that a drain moves next out of a complete set with a legacy replica, or NULL. */
const struct replica_view *unmanaged_leaver(const struct condition *condition);
/* Whether the set can get a replica by VolumeCopy, for a repair or because it has a leaver and no extra replica. */
bool unmanaged_accepts_copy(const struct repair *r, const struct condition *condition);
/* The replica that is to take the place of the leaver, or NULL unless the set has exactly one extra replica. */
const struct replica_view *unmanaged_successor(const struct condition *condition);
/* Whether `a` has more writes or more deletes than `b`. */
bool unmanaged_has_more_changes(const struct replica *a, const struct replica *b);
/* Whether it accepts at least deletes, and so is not frozen. */
bool unmanaged_accepts_changes(const struct replica *r);
/* Begins a repair, or the next task of a move.  Errors as with data_node_leader_channel() and grpc_call_start(). */
int unmanaged_repair_begin(struct repair *r, const struct condition *condition, struct data_node *target);
/* Whether a repair or a task of a move is running for that volume.  Cancels it if it is no longer safe. */
bool unmanaged_repair_watch(struct repair *r, const struct condition *condition);
/* Names the step for each member that an earlier leader has left frozen, and returns their number. */
uint32_t unmanaged_report_frozen(const struct repair *r, const struct reporter *reporter);
/* This master is no longer the leader, or stops. */
void unmanaged_repairs_cancel(struct repair *r);
/* Unmounts a replica on a legacy server, which cannot be told to forward requests or to quarantine it.  The files stay.
 * DFS_EBUSY: the last call is too recent; other errors as with data_node_call(). */
int unmanaged_unmount(struct repair *r, struct work_item *item, struct data_node *n);

#endif
