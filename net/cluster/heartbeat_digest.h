/* How a volume server and a master check that they have the same list of volumes, without sending it.
 *
 * Heartbeat.list_digest is the sum, modulo 2^32, of heartbeat_digest() of every volume as it was last told.  This is part of the
 * protocol: between programs that reckon it differently every heartbeat interval costs a full list.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_HEARTBEAT_DIGEST_H
#define DFS_NET_CLUSTER_HEARTBEAT_DIGEST_H

#include <stdint.h>

#include "net/pb/master.pb-c.h"

/* A hash of all that a master keeps of the message.  It guards against mistakes, not against liars. */
uint64_t heartbeat_digest(const MasterPb__VolumeInformationMessage *v);

#endif
