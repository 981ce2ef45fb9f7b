/* The service dfs_pb.Attic (net/pb/trash.proto), which gives access to the trash. */
#ifndef DFS_VOLUME_UNDELETE_TRASH_CALLS_H
#define DFS_VOLUME_UNDELETE_TRASH_CALLS_H

#include "volume/base/rpc.h"

/* Their rpc.arg is the `struct call_deps` of volume/grpc/calls.h. */
extern const struct rpc_method trash_calls[];

#endif
