/* Sends AllocateVolume and VolumeDelete to volume servers. */
#include "master/growth/replica_calls.h"

#include "needle/superblock.h"
#include "net/grpc/pb_text.h"
#include "net/pb/volume.pb-c.h"

int replica_call_allocate(struct data_node *n, struct loop *loop, uint32_t volume_id, const struct volume_layout *l,
                          uint8_t disk_type, uint64_t preallocate_bytes, grpc_unary_cb *done, void *arg)
{
    VolumeServerPb__AllocateVolumeRequest req = VOLUME_SERVER_PB__ALLOCATE_VOLUME_REQUEST__INIT;
    char replication[4], ttl[TTL_TEXT_MAX];

    replica_placement_format(l->placement, replication);
    ttl_format(l->ttl, ttl);
    req.volume_id = volume_id;
    req.collection = (char *)(uintptr_t)l->collection;
    req.preallocate = (int64_t)preallocate_bytes;
    req.replication = replication;
    req.ttl = ttl;
    req.version = NEEDLE_V3;
    req.disk_type = pb_text(disk_types_shown(&l->topology->disk_types, disk_type));
    if (collection_holds_content(volume_layout_role(l))) {
        req.log_collection = pb_text(l->topology->gateway_collections.log);
        req.data_collection = pb_text(l->topology->gateway_collections.data);
        req.s3_collection = pb_text(l->topology->gateway_collections.s3);
        req.fs_collection = pb_text(l->topology->gateway_collections.fs);
    }
    return data_node_call(n, loop, "/volume_server_pb.VolumeServer/AllocateVolume", &req.base,
                          &volume_server_pb__allocate_volume_response__descriptor, REPLICA_CALL_TIMEOUT_MS, done, arg);
}

static int call_delete(struct data_node *n, struct loop *loop, uint32_t volume_id, bool only_empty, grpc_unary_cb *done, void *arg)
{
    VolumeServerPb__VolumeDeleteRequest req = VOLUME_SERVER_PB__VOLUME_DELETE_REQUEST__INIT;

    req.volume_id = volume_id;
    req.only_empty = only_empty;
    return data_node_call(n, loop, "/volume_server_pb.VolumeServer/VolumeDelete", &req.base,
                          &volume_server_pb__volume_delete_response__descriptor, REPLICA_CALL_TIMEOUT_MS, done, arg);
}

int replica_call_rollback(struct data_node *n, struct loop *loop, uint32_t volume_id, grpc_unary_cb *done, void *arg)
{
    return call_delete(n, loop, volume_id, true, done, arg);
}

int replica_call_delete(struct data_node *n, struct loop *loop, uint32_t volume_id, grpc_unary_cb *done, void *arg)
{
    return call_delete(n, loop, volume_id, false, done, arg);
}

bool replica_call_is_lost(enum grpc_status status)
{
    return status == GRPC_DEADLINE_EXCEEDED || status == GRPC_UNAVAILABLE || status == GRPC_CANCELLED;
}
