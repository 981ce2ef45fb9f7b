/* Whether a volume server belongs to this master's cluster, and whether this master still is the cluster's.
 *
 * Directories keep the id of their cluster and the greatest volume number that its master had given out.  Servers say both when
 * they come:
 *
 *   THEIR FOLDERS NAME   OUR ID IS   THEN
 *   another cluster      settled     the server is rejected, whole
 *   another cluster      open        we take that id: our state was lost; but not while the server follows another leader
 *   a forerunner of ours settled     as with ours; it changes over when it hears the leader
 *   a successor of ours  either      the server is rejected, and this master halts: raft_cluster_superseded()
 *   ours                 settled     it is a member, whose volumes are believed before those of others
 *   none                 either      it is a stranger until it is told to keep our id
 *
 * Servers of SeaweedFS say nothing of the kind, and are neither.  Whoever has volumes when we have just begun, or knows of greater
 * numbers than we do, shows that our state was lost or is an old one: sequencer_doubt().
 *
 * An id is open until it is settled: by the first server that names one, by the first volume that is made, or by MASTER_WARM_UP_MS
 * with a server (sequencer.h).  Only a settled one is told.
 *
 * Only the leader takes ids, doubts and tells.  Other masters keep what a server says (node_claim.h), reject it as soon as they
 * know a settled id, and judge the rest when they take over.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEARTBEAT_MEMBERSHIP_H
#define DFS_MASTER_HEARTBEAT_MEMBERSHIP_H

#include <stdbool.h>
#include <stdint.h>

#include "master/topology/data_node.h"
#include "net/pb/master.pb-c.h"

struct master_server;

/* With more servers than this, each hears of new volume ids in answer to its next heartbeat, and not all of them at once. */
#define MEMBERSHIP_TOLD_AT_ONCE 64u

/* The first heartbeat of a stream.  False: the server is rejected, and the call was ended with the reason. */
bool membership_admit(struct master_server *m, struct grpc_call *call, struct data_node *n, const MasterPb__Heartbeat *hb);
/* Judges a server that has a stream again: with a later heartbeat, or with NULL because our side may have changed.  False as above.
 */
bool membership_review(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb);
/* Ends the call with the reason, which the status shows; the same one is logged once. */
void membership_reject(struct master_server *m, struct grpc_call *call, struct data_node *n, const char *why);
/* A full heartbeat, before its volumes are taken up. */
void membership_note(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb);
/* The server has a volume of this number. */
void membership_saw_volume(struct master_server *m, struct data_node *n, uint32_t volume_id);

/* Works out for how many servers lookup_starting() waits.  Each sweep, on a master that does not lead. */
void membership_expect(struct master_server *m);
/* This master has become the leader, and all servers were reviewed: compares its state with theirs.  Those that talk only to the
 * leader get MASTER_WARM_UP_MS to come. */
void membership_take_over(struct master_server *m);

/* Tells the server which cluster's id and which volume number to keep, if that is news to it and all its volumes fit in with
 * ours. */
void membership_announce(struct master_server *m, struct data_node *n);
/* Tells all servers how far the volume numbers have come; call it when volumes were made. */
void membership_announce_all(struct master_server *m);
/* Each sweep: settles the id after MASTER_WARM_UP_MS, whoever has not come by then. */
void membership_settle(struct master_server *m, uint64_t now_ms);

#endif
