/* Lets a volume server and a master check that they have the same list of volumes, without sending it.
 *
 * Heartbeat.list_digest is the sum, modulo 2^32, of heartbeat_digest() of every volume as last reported.  This is part of the
 * protocol: between versions that compute it differently, every heartbeat costs a full list.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_HEARTBEAT_DIGEST_H
#define DFS_NET_CLUSTER_HEARTBEAT_DIGEST_H

#include <stdint.h>

#include "net/pb/master.pb-c.h"

/* A hash of everything that a master stores of the message.  It is not cryptographic. */
uint64_t heartbeat_digest(const MasterPb__VolumeInformationMessage *v);

#endif
