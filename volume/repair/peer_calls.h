/* The serving end of net/pb/sister.proto. */
#ifndef DFS_VOLUME_REPAIR_PEER_CALLS_H
#define DFS_VOLUME_REPAIR_PEER_CALLS_H

#include "volume/base/rpc.h"

/* Their rpc.arg is the `struct repairer`. */
extern const struct rpc_method peer_calls[];

#endif
