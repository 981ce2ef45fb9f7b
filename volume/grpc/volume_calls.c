/* Serves the calls that create, mount, mark, configure and delete a volume, and that report its status. */

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/base/keyless.h"
#include "volume/base/keyless_slots.h"
#include "volume/grpc/access.h"
#include "volume/grpc/calls.h"
#include "volume/legacy_shards/legacy_shards.h"
#include "volume/sets/sets.h"

static int allocate(struct rpc *c)
{
    const VolumeServerPb__AllocateVolumeRequest *q = c->request;
    struct replica_placement rp;
    struct ttl ttl;
    char disk_type[DISK_TYPE_NAME_MAX + 1];
    uint8_t version = q->version == 0 ? NEEDLE_V3 : (uint8_t)q->version;
    if (replica_placement_parse(bytes_str(q->replication), &rp) != 0 || ttl_parse(bytes_str(q->ttl), &ttl) != 0)
        return rpc_fail(c, DFS_EINVAL, "bad replication '%.32s' or ttl '%.32s'", q->replication, q->ttl);
    if (q->version > NEEDLE_V3)
        return rpc_fail(c, DFS_EINVAL, "unknown version %u", q->version);
    disk_type_name(bytes_str(q->disk_type), disk_type);
    if (q->disk_type[0] != '\0' && !store_has_disk_type(deps_of(c)->store, disk_type))
        return rpc_fail(c, DFS_EINVAL, "no disk of type '%s'", disk_type_shown(disk_type));
    uint64_t preallocate = q->preallocate > 0 ? (uint64_t)q->preallocate : 0;
    if (preallocate == 0 && store_preallocates(deps_of(c)->store))
        preallocate = store_size_limit(deps_of(c)->store);
    store_set_gateway_collections(
        deps_of(c)->store, (struct gateway_collections){q->log_collection, q->data_collection, q->s3_collection, q->fs_collection});
    int rc = store_allocate_on(deps_of(c)->store, disk_type, q->volume_id, bytes_str(q->collection), rp, ttl, version, preallocate,
                               c->error);
    if (rc == DFS_ENOSPC && q->disk_type[0] == '\0') /* masters of earlier releases add up the slots of all types */
        rc = store_allocate(deps_of(c)->store, q->volume_id, bytes_str(q->collection), rp, ttl, version, preallocate, c->error);
    if (rc == 0 && q->log_collection[0] != '\0')
        store_save_role(deps_of(c)->store, q->volume_id);
    if (rc != 0)
        log_warning("cannot create volume %u: %s", q->volume_id, c->error[0] != '\0' ? c->error : dfs_err_text(rc));
    return rc != 0 ? rc : rpc_send(c, NULL);
}

static int delete_collection(struct rpc *c)
{
    const VolumeServerPb__DeleteCollectionRequest *q = c->request;
    uint32_t n = 0;
    if (q->collection[0] == '\0')
        return rpc_fail(c, DFS_EINVAL, "the default collection cannot be deleted");
    int rc = store_delete_collection(deps_of(c)->store, bytes_str(q->collection), &n);
    if (rc == DFS_EDENIED)
        return rpc_fail(c, DFS_EINVAL, COLLECTION_NOT_DELETABLE, q->collection);
    if (rc == DFS_ENOTFOUND)
        rc = 0; /* this server has no volume of the collection */
    if (rc == 0)
        rc = legacy_shards_delete_collection(deps_of(c)->legacy_shards, bytes_str(q->collection));
    log_info("deleted collection '%s': %u volumes", q->collection, n);
    return rc != 0 ? rc : rpc_send(c, NULL);
}

static int response(struct rpc *c, uint32_t volume_id, int rc)
{
    return rc != 0 ? access_failed(c, volume_id, rc) : rpc_send(c, NULL);
}

static const char *text_of(int rc)
{
    return rc == DFS_ENOVOLUME ? "not found on disk" : dfs_err_text(rc);
}

static int mount(struct rpc *c)
{
    const VolumeServerPb__VolumeMountRequest *q = c->request;
    char collection[COLLECTION_NAME_MAX + 1];
    struct slot_claim slot = {.volume_id = q->volume_id, .is_mount = true};
    bool is_checked = c->is_keyless && raw_find_collection(deps_of(c)->store, q->volume_id, collection);
    if (is_checked && keyless_check_collection(c, deps_of(c)->store, collection) != 0)
        return DFS_EDENIED;
    if (is_checked && keyless_slot_claim(c, deps_of(c)->store, &slot) != 0)
        return DFS_ENOSPC;
    int rc = store_mount(deps_of(c)->store, q->volume_id);
    keyless_slot_release(&slot);
    return rc != 0 ? rpc_fail(c, rc, "cannot mount volume %u: %s", q->volume_id, text_of(rc)) : rpc_send(c, NULL);
}

static int unmount(struct rpc *c)
{
    const VolumeServerPb__VolumeUnmountRequest *q = c->request;
    keyless_slot_note_unmount(deps_of(c)->store);
    int rc = store_unmount(deps_of(c)->store, q->volume_id);
    return response(c, q->volume_id, rc == DFS_ENOVOLUME ? 0 : rc);
}

static int delete_volume(struct rpc *c)
{
    const VolumeServerPb__VolumeDeleteRequest *q = c->request;
    bool only_empty = q->only_empty || q->only_garbage;
    struct set_view set;
    sets_view(deps_of(c)->sets, q->volume_id, &set);
    if (set.role == SET_IN_SYNC && set.full == 0 && set.count > 0 && !only_empty)
        return rpc_fail(c, DFS_EBUSY, "this is the only complete replica of volume %u: another is being backfilled from it",
                        q->volume_id);
    int rc = c->is_keyless && !only_empty ? store_drop_volume(deps_of(c)->store, q->volume_id)
                                          : store_delete_volume(deps_of(c)->store, q->volume_id, only_empty);
    if (rc == DFS_EBUSY && only_empty)
        return rpc_fail(c, rc, "cannot delete volume %u: volume not empty", q->volume_id);
    if (rc == 0)
        log_info("deleted volume %u", q->volume_id);
    return response(c, q->volume_id, rc);
}

static int mark_readonly(struct rpc *c)
{
    const VolumeServerPb__VolumeMarkReadonlyRequest *q = c->request;
    enum volume_mark mark = q->can_delete ? VOLUME_MARK_DELETES_ONLY : VOLUME_MARK_READONLY;
    int rc = store_mark(deps_of(c)->store, q->volume_id, mark, q->persist);
    if (rc == 0 && q->persist)
        sets_report_local_change(deps_of(c)->sets, q->volume_id);
    return response(c, q->volume_id, rc);
}

static int mark_writable(struct rpc *c)
{
    const VolumeServerPb__VolumeMarkWritableRequest *q = c->request;
    return response(c, q->volume_id, store_mark(deps_of(c)->store, q->volume_id, VOLUME_MARK_NONE, true));
}

static int configure(struct rpc *c)
{
    const VolumeServerPb__VolumeConfigureRequest *q = c->request;
    struct replica_placement rp;
    int rc = replica_placement_parse(bytes_str(q->replication), &rp);
    if (rc == 0)
        rc = store_configure(deps_of(c)->store, q->volume_id, rp);
    if (rc == 0)
        sets_report_local_change(deps_of(c)->sets, q->volume_id);
    else /* reported in the response, as SeaweedFS does */
        rpc_fail(c, rc, "cannot set replication '%.32s' of volume %u: %s", q->replication, q->volume_id, text_of(rc));
    VolumeServerPb__VolumeConfigureResponse m = VOLUME_SERVER_PB__VOLUME_CONFIGURE_RESPONSE__INIT;
    m.error = c->error;
    return rpc_send(c, &m.base);
}

static int volume_status(struct rpc *c)
{
    const VolumeServerPb__VolumeStatusRequest *q = c->request;
    struct volume_info info;
    if (!store_volume_info(deps_of(c)->store, q->volume_id, &info))
        return access_failed(c, q->volume_id, DFS_ENOVOLUME);
    VolumeServerPb__VolumeStatusResponse m = VOLUME_SERVER_PB__VOLUME_STATUS_RESPONSE__INIT;
    m.is_read_only = info.no_write != 0;
    m.volume_size = info.dat_bytes;
    m.file_count = info.file_count;
    m.file_deleted_count = info.delete_count;
    return rpc_send(c, &m.base);
}

/* In SeaweedFS this moves an index to -dir.idx. dfs always keeps the index beside the data, so there is nothing to do. */
static int consolidate(struct rpc *c)
{
    const VolumeServerPb__VolumeConsolidateIndexRequest *q = c->request;
    struct volume_info info;
    return response(c, q->volume_id, store_volume_info(deps_of(c)->store, q->volume_id, &info) ? 0 : DFS_ENOVOLUME);
}

const struct rpc_method volume_calls[] = {
    {SERVICE "AllocateVolume", PERM_SERVER, RPC_WRITES, RPC_ON_STORE, REQUEST(allocate_volume), allocate, 0},
    {SERVICE "DeleteCollection", PERM_LEGACY, RPC_CHANGES, RPC_ON_STORE, REQUEST(delete_collection), delete_collection, 0},
    {SERVICE "VolumeMount", PERM_LEGACY, RPC_CHANGES, RPC_ON_STORE, REQUEST(volume_mount), mount, 0},
    {SERVICE "VolumeUnmount", PERM_LEGACY, RPC_CHANGES, RPC_ON_STORE, REQUEST(volume_unmount), unmount, 0},
    {SERVICE "VolumeDelete", PERM_LEGACY, RPC_CHANGES, RPC_ON_STORE, REQUEST(volume_delete), delete_volume, 0},
    {SERVICE "VolumeMarkReadonly", PERM_LEGACY, RPC_CHANGES, RPC_ON_STORE, REQUEST(volume_mark_readonly), mark_readonly, 0},
    {SERVICE "VolumeMarkWritable", PERM_LEGACY, RPC_WRITES, RPC_ON_STORE, REQUEST(volume_mark_writable), mark_writable, 0},
    {SERVICE "VolumeConfigure", PERM_LEGACY, RPC_WRITES, RPC_ON_STORE, REQUEST(volume_configure), configure, 0},
    {SERVICE "VolumeStatus", PERM_LEGACY, RPC_LOOKS, RPC_ON_STORE, REQUEST(volume_status), volume_status, 0},
    {SERVICE "VolumeConsolidateIndex", PERM_LEGACY, RPC_WRITES, RPC_ON_STORE, REQUEST(volume_consolidate_index), consolidate, 0},
    {0},
};
