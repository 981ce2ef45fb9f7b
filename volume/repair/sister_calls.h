/* The serving end of net/pb/sister.proto. */
#ifndef DFS_VOLUME_REPAIR_SISTER_CALLS_H
#define DFS_VOLUME_REPAIR_SISTER_CALLS_H

#include "volume/grpc/rpc.h"

extern const struct rpc_method sister_calls[];

#endif
