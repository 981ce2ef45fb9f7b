/* Checks that a volume server belongs to this master's cluster, and that this master's state is still current.
 *
 * Data directories store their cluster's id and the highest volume id that its master had assigned.  A server reports both when
 * it registers:
 *
 *   ITS CLUSTER ID         OUR ID IS   THEN
 *   another cluster's      settled     the whole server is rejected
 *   another cluster's      open        our state was lost, and we adopt that id, unless the server follows another leader
 *   a predecessor of ours  settled     as with ours; it switches to our id when the leader announces it
 *   a successor of ours    either      the server is rejected, and this master halts: raft_cluster_superseded()
 *   ours                   settled     it is a member, whose volumes are preferred in a conflict
 *   none                   either      it is pending until it is told to store our id
 *
 * SeaweedFS's servers report neither.  A server that has volumes when our state is new, or that knows higher volume ids than we
 * do, shows that our state was lost or is outdated: sequencer_doubt().
 *
 * Our id is open until it is settled: by the first server that reports one, by the first volume that is created, or after
 * MASTER_WARM_UP_MS with a server (sequencer.h).  Only a settled id is announced.
 *
 * Only the leader adopts ids, marks its state as outdated, and announces.  Followers store what a server reports (node_claim.h),
 * reject it as soon as they know a settled id, and check the rest when they become the leader.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEARTBEAT_MEMBERSHIP_H
#define DFS_MASTER_HEARTBEAT_MEMBERSHIP_H

#include <stdint.h>

#include "master/topology/data_node.h"
#include "net/pb/master.pb-c.h"

struct heartbeats;

/* With more servers than this, each learns of new volume ids in the response to its next heartbeat, and not all at once. */
#define MEMBERSHIP_TOLD_AT_ONCE 64u

/* Checks the first heartbeat of a stream.  Returns false if the server is rejected; the call was then ended with the reason. */
bool membership_admit(struct heartbeats *heartbeats, struct grpc_call *call, struct data_node *n, const MasterPb__Heartbeat *hb);
/* Checks a registered server again: with a later heartbeat, or with NULL because our state may have changed.  False as above. */
bool membership_review(struct heartbeats *heartbeats, struct data_node *n, const MasterPb__Heartbeat *hb);
/* Ends the call with the reason, which the status shows; the same one is logged once. */
void membership_reject(const struct loop *loop, struct grpc_call *call, struct data_node *n, const char *why);
/* Call with a full heartbeat, before its volumes are registered. */
void membership_note(struct heartbeats *heartbeats, struct data_node *n, const MasterPb__Heartbeat *hb);
/* The server has a volume of this number. */
void membership_saw_volume(struct heartbeats *heartbeats, struct data_node *n, uint32_t volume_id);

/* Only on the leader.  The server has a later generation of that volume's replica set than the log, which has thus lost entries. */
void membership_saw_newer_set(struct heartbeats *heartbeats, const struct data_node *n, uint32_t volume_id);
/* Call with each sweep: marks the state as outdated if another master has committed entries that this log lacks. */
void membership_check_masters(struct heartbeats *heartbeats);

/* Computes how many servers lookup_starting() waits for.  Call with each sweep on a follower. */
void membership_expect(struct heartbeats *heartbeats);
/* This master has become the leader, and all servers were reviewed: compares its state with theirs.  Servers that talk only to
 * the leader get MASTER_WARM_UP_MS to register. */
void membership_take_over(struct heartbeats *heartbeats);

/* Tells the server which cluster id and volume id to store, if those are new to it and none of its volumes conflicts with ours. */
void membership_announce(struct heartbeats *heartbeats, struct data_node *n);
/* Announces the highest volume id to all servers; call it when volumes were created. */
void membership_announce_all(struct heartbeats *heartbeats);
/* Call with each sweep: settles the id after MASTER_WARM_UP_MS, even if servers are still missing. */
void membership_settle(struct heartbeats *heartbeats, uint64_t now_ms);

#endif
