/* Names and limits of SeaweedFS's gRPC service volume_server_pb, for the code that serves it and the code that calls it. */
#ifndef DFS_VOLUME_BASE_VOLUME_SERVICE_H
#define DFS_VOLUME_BASE_VOLUME_SERVICE_H

#include "needle/bytes.h"
#include "net/pb/volume.pb-c.h"

#define SERVICE "/volume_server_pb.VolumeServer/"
#define REQUEST(name) &volume_server_pb__##name##_request__descriptor
#define RESPONSE(name) &volume_server_pb__##name##_response__descriptor

/* The largest record in one message, and that message's size. With earlier unsent data it fits into GRPC_SEND_BUFFER_MAX. */
#define RECORD_BODY_MAX (60u << 20)
#define RECORD_MESSAGE_MAX (RECORD_BODY_MAX + 4096u)

/* Convert between struct bytes and a protobuf field, without copying. */
static inline ProtobufCBinaryData binary_of(struct bytes b)
{
    return (ProtobufCBinaryData){b.n, (uint8_t *)(uintptr_t)b.p};
}

static inline struct bytes bytes_in(ProtobufCBinaryData field)
{
    return bytes_of(field.data, field.len);
}

#endif
