/* SeaweedFS's service volume_server_pb: what masters, shells, filers and other volume servers ask.  One table a file. */
#ifndef DFS_VOLUME_GRPC_CALLS_H
#define DFS_VOLUME_GRPC_CALLS_H

#include "net/pb/volume.pb-c.h"
#include "volume/grpc/rpc.h"

#define SERVICE "/volume_server_pb.VolumeServer/"
#define REQUEST(name) &volume_server_pb__##name##_request__descriptor
#define RESPONSE(name) &volume_server_pb__##name##_response__descriptor

extern const struct rpc_method needle_calls[], server_calls[], vacuum_calls[], volume_calls[];

#endif
