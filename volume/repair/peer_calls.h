/* Serves the calls of net/pb/peer.proto, with which peers compare and repair their replicas. */
#ifndef DFS_VOLUME_REPAIR_PEER_CALLS_H
#define DFS_VOLUME_REPAIR_PEER_CALLS_H

#include "volume/base/rpc.h"

/* Their rpc.arg is the `struct repairer`. */
extern const struct rpc_method peer_calls[];

#endif
