/* Handles two volume servers with the same data directory (by its uuid): one runs on a clone, or the disk is mounted twice.  Only
 * one of them is registered, and that is the one with the newer writes:
 *
 *   1. The newcomer is rejected, and the registered server is asked for a full heartbeat.
 *   2. When that has come, both are known to run at the same time, so the directory has not merely moved.  At the newcomer's next
 *      attempt the newer write wins.  If those are equal, the one with more in its unreplicated volumes wins, then the address in
 *      the Raft log, then the registered server.
 *   3. The leader tells the loser whom it has lost to.  The loser repeats that in its heartbeats until it is restarted, so no
 *      master accepts it while the winner is offline.
 *
 * Servers of SeaweedFS report no times: beside them the first to register stays.  Runs on the master's
 * loop. */
#ifndef DFS_MASTER_HEARTBEAT_DUPLICATES_H
#define DFS_MASTER_HEARTBEAT_DUPLICATES_H

#include "master/topology/data_node.h"
#include "net/pb/master.pb-c.h"

struct heartbeats;

/* Judges the first heartbeat of a stream.  False: the server was rejected, and the call is finished.  Else *loser is NULL, or the
 * registered server whose place it takes: pass that to duplicates_reject_loser(), and take it down. */
bool duplicates_admit(struct heartbeats *heartbeats, struct grpc_call *call, struct data_node *n, const MasterPb__Heartbeat *hb,
                      struct data_node **loser);
/* Finishes the loser's stream.  hb is the winner's heartbeat. */
void duplicates_reject_loser(struct heartbeats *heartbeats, struct data_node *loser, const struct data_node *winner,
                             const MasterPb__Heartbeat *hb);
/* Notes the times of the newest writes, with each heartbeat of a registered server. */
void duplicates_note(struct data_node *n, const MasterPb__Heartbeat *hb);

#endif
