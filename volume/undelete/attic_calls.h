/* The service dfs_pb.Attic (net/pb/attic.proto). */
#ifndef DFS_VOLUME_UNDELETE_ATTIC_CALLS_H
#define DFS_VOLUME_UNDELETE_ATTIC_CALLS_H

#include "volume/grpc/rpc.h"

extern const struct rpc_method attic_calls[];

#endif
