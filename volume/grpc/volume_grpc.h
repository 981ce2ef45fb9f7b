/* All that is served at the gRPC port of a volume server. */
#ifndef DFS_VOLUME_GRPC_VOLUME_GRPC_H
#define DFS_VOLUME_GRPC_VOLUME_GRPC_H

#include "volume/base/rpc.h"

/* For rpc_server_new(). */
extern const struct rpc_method *const volume_grpc_tables[];

#endif
