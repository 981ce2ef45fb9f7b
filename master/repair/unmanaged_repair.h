/* Rebuilds a missing replica of an unmanaged set with VolumeCopy, which SeaweedFS's servers support too.
 *
 * The new replica misses any write that arrives meanwhile.  But an under-replicated unmanaged set accepts neither writes nor
 * deletes, so the call is made only then, and is cancelled if the set becomes complete without it.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_UNMANAGED_REPAIR_H
#define DFS_MASTER_REPAIR_UNMANAGED_REPAIR_H

#include "master/repair/planner.h"

/* Whether that member has no Attend stream but is still listed, so that it gets writes and its set is complete. */
bool unmanaged_member_is_listed(const struct condition *v, const struct replica_view *c);
/* Whether the set is unmanaged and under-replicated, and has a member, even an offline one, on a server that supports sets. */
bool unmanaged_repair_is_safe(const struct repair *r, const struct condition *v);
/* Errors as with data_node_leader_channel() and grpc_call_start(). */
int unmanaged_repair_begin(struct repair *r, const struct condition *v, struct data_node *target);
/* Whether a VolumeCopy of that volume is running.  Cancels it if it is no longer safe. */
bool unmanaged_repair_watch(struct repair *r, const struct condition *v);
/* This master is no longer the leader. */
void unmanaged_repairs_cancel(struct repair *r);
/* Unmounts a replica on a legacy server, which cannot be told to forward requests or to quarantine it.  The files stay.
 * DFS_EBUSY: the last call is too recent; other errors as with data_node_call(). */
int unmanaged_unmount(struct repair *r, struct work_item *c, struct data_node *n);

#endif
