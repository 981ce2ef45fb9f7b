/* Whether a volume server belongs to this master's cluster, and whether this master still is the cluster's.
 *
 * Folders keep the id of their cluster and the greatest volume number that its master had given out.  Servers say both when they
 * come:
 *
 *   THEIR FOLDERS NAME   OUR ID IS   THEN
 *   another cluster      settled     the server is refused, whole
 *   another cluster      open        we take that id: our state was lost
 *   ours                 settled     it is a member, whose volumes are believed before those of others
 *   none                 either      it is a stranger until it is told to keep our id
 *
 * Servers of SeaweedFS say nothing of the kind, and are neither.  Whoever has volumes when we have just begun, or knows of greater
 * numbers than we do, shows that our state was lost or is an old one: sequencer_doubt().
 *
 * An id is open until it is settled: by the first server that names one, by the first volume that is made, or by MASTER_WARM_UP_MS
 * with a server (sequencer.h).  Only a settled one is told.  Belongs to the master's loop. */
#ifndef DFS_MASTER_MEMBERSHIP_H
#define DFS_MASTER_MEMBERSHIP_H

#include <stdbool.h>
#include <stdint.h>

#include "master/topology/data_node.h"
#include "net/pb/master.pb-c.h"

struct master_server;

/* With more servers than this, each hears of new volume ids in answer to its next beat, and not all of them at once. */
#define MEMBERSHIP_TOLD_AT_ONCE 64u

/* The first beat of a stream.  False: the server is refused, and the call was ended with the reason. */
bool membership_admit(struct master_server *m, struct grpc_call *call, struct data_node *n, const MasterPb__Heartbeat *hb);
/* A full beat, before its volumes are taken up. */
void membership_note(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb);

/* Tells the server which cluster's id and which volume number to keep, if that is news to it and all its volumes fit in with
 * ours. */
void membership_tell(struct master_server *m, struct data_node *n);
/* Tells all servers how far the volume numbers have come; call it when volumes were made. */
void membership_tell_all(struct master_server *m);
/* Each sweep: settles the id after MASTER_WARM_UP_MS, whoever has not come by then. */
void membership_settle(struct master_server *m, uint64_t now_ms);

#endif
