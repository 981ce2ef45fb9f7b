/* Decides who may register as a volume server.
 *
 * A server that the allowlist lacks stays admitted if the cluster already knows it, and has not removed its machine.  A keyless
 * server (net/auth/gate.h) counts as one of SeaweedFS, whatever it runs, so it stores only blobs.  It can take neither the address
 * nor a directory of a server that has the key.  A new one must be named by the allowlist, or else pass it and be on loopback or
 * bring volumes, because a mistaken empty server would get most new volumes.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEARTBEAT_ADMISSION_H
#define DFS_MASTER_HEARTBEAT_ADMISSION_H

#include "master/heartbeat/heartbeat.h"
#include "net/pb/master.pb-c.h"

/* A keyless server cannot raise the volume ids beyond this, or it could use them all up. */
#define KEYLESS_VOLUME_ID_MAX (1u << 31)

/* For gate_admits_call(): whether the call comes from the address of a member.  A heartbeat passes until admission_admit(). */
bool admission_may_be_member(struct grpc_call *call);
/* Checks a heartbeat with the directories of the server at that address.  False: the call was finished with the reason. */
bool admission_admit(struct heartbeats *heartbeats, struct grpc_call *call, const struct addr *addr, const MasterPb__Heartbeat *hb);
/* Checks a registered server again: no rotation ends the stream of a keyless one that is removed.  False as above. */
bool admission_keeps(struct heartbeats *heartbeats, const struct data_node *n);
/* Whether a keyless server may report that volume. */
bool admission_takes_volume(const struct heartbeats *heartbeats, uint32_t volume_id, const char *collection);
/* The same for all of SeaweedFS's shards in the heartbeat. */
bool admission_takes_shards(const struct heartbeats *heartbeats, const MasterPb__Heartbeat *hb);

#endif
