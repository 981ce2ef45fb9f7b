/* A missing replica of an unmanaged set, made by VolumeCopy, which servers of SeaweedFS know too.
 *
 * Such a replica gets no write that comes meanwhile.  But an unmanaged set that lacks a replica takes neither writes nor deletes,
 * so the call is made only then, and is cancelled when the set gets whole without it.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_UNMANAGED_REPAIR_H
#define DFS_MASTER_REPAIR_UNMANAGED_REPAIR_H

#include "master/repair/planner.h"

/* Whether that member does not attend, but is still listed: then it gets writes, and its set lacks nothing. */
bool unmanaged_member_is_listed(const struct condition *v, const struct replica_view *c);
/* Whether the set is unmanaged, lacks a replica, and has a member on a server that keeps sets, be it away. */
bool unmanaged_repair_is_safe(const struct repair *r, const struct condition *v);
/* Errors as with data_node_leader_channel() and grpc_call_start(). */
int unmanaged_repair_begin(struct repair *r, const struct condition *v, struct data_node *target);
/* Whether one of that volume is under way; it is cancelled if it is safe no longer. */
bool unmanaged_repair_watch(struct repair *r, const struct condition *v);
/* This master is no longer the leader. */
void unmanaged_repairs_cancel(struct repair *r);
/* A legacy server cannot be told to relay, or to set a replica aside.  The files stay.  DFS_EBUSY: the last call is too recent;
 * other errors as with data_node_call(). */
int unmanaged_unmount(struct repair *r, struct work_item *c, struct data_node *n);

#endif
