/* Serves the calls that report the sizes of a volume's files, and that send or receive their contents. */
#include <inttypes.h>

#include "needle/err.h"
#include "net/grpc/pb_text.h"
#include "volume/base/budget.h"
#include "volume/base/keyless.h"
#include "volume/grpc/access.h"
#include "volume/grpc/calls.h"
#include "volume/legacy_shards/legacy_shards.h"

#define ANY_REVISION UINT32_MAX

static int send_sync_status(struct rpc *c, struct raw_volume *r, void *)
{
    VolumeServerPb__VolumeSyncStatusResponse m = VOLUME_SERVER_PB__VOLUME_SYNC_STATUS_RESPONSE__INIT;
    char rp[4], ttl[TTL_TEXT_MAX];
    replica_placement_format(r->info.placement, rp);
    ttl_format(r->info.ttl, ttl);
    m.volume_id = r->info.id;
    m.collection = r->info.collection;
    m.replication = rp;
    m.ttl = ttl;
    m.tail_offset = r->info.dat_bytes;
    m.compact_revision = r->info.compact_revision;
    m.idx_file_size = r->idx_bytes;
    m.version = r->info.version;
    return rpc_send(c, &m.base);
}

static int sync_status(struct rpc *c)
{
    const VolumeServerPb__VolumeSyncStatusRequest *q = c->request;
    return access_read(c, q->volume_id, send_sync_status, NULL);
}

static int send_file_status(struct rpc *c, struct raw_volume *r, void *)
{
    VolumeServerPb__ReadVolumeFileStatusResponse m = VOLUME_SERVER_PB__READ_VOLUME_FILE_STATUS_RESPONSE__INIT;
    VolumeServerPb__VolumeInfo vif = VOLUME_SERVER_PB__VOLUME_INFO__INIT;
    struct volume_files files;
    struct replica_facts facts;
    r->tolerates_holes = ((const VolumeServerPb__ReadVolumeFileStatusRequest *)c->request)->tolerates_holes;
    r->begins_copy = true;
    if (!store_volume_files(deps_of(c)->store, r->info.id, &files) ||
        store_replica_facts(deps_of(c)->store, r->info.id, &facts) != 0)
        return DFS_EUNAVAILABLE;
    m.volume_id = r->info.id;
    m.idx_file_timestamp_seconds = files.idx_modified_s;
    m.idx_file_size = r->idx_bytes;
    m.dat_file_timestamp_seconds = files.dat_modified_s;
    m.dat_file_size = r->info.dat_bytes;
    m.file_count = r->info.file_count;
    m.compaction_revision = r->info.compact_revision;
    m.collection = r->info.collection;
    m.disk_type = pb_text(store_disk_type(deps_of(c)->store, r->info.location_index));
    m.version = vif.version = r->info.version;
    m.forgot_ns = facts.forgot_ns;
    m.copies_parts = true;
    m.punched_bytes = r->info.punched_bytes;
    m.volume_info = &vif;
    vif.bytes_offset = r->offset_width;
    vif.read_only = (r->info.no_write & (VOLUME_MARKED | VOLUME_MARKED_PUTS)) != 0;
    vif.read_only_can_delete = (r->info.no_write & VOLUME_MARKED_PUTS) != 0;
    return rpc_send(c, &m.base);
}

/* A move deletes its source once the target has responded to this call, so only a complete replica responds. */
static int file_status(struct rpc *c)
{
    const VolumeServerPb__ReadVolumeFileStatusRequest *q = c->request;
    return access_read(c, q->volume_id, send_file_status, NULL);
}

/* ---- CopyFile ---- */

struct sending {
    struct rpc *call;
    uint32_t dir_index;
    bool begun;
};

static int send_piece(void *arg, struct bytes piece, uint64_t modified_ns)
{
    struct sending *s = arg;
    VolumeServerPb__CopyFileResponse m = VOLUME_SERVER_PB__COPY_FILE_RESPONSE__INIT;
    m.file_content = binary_of(piece);
    if (!s->begun)
        m.modified_ts_ns = modified_ns != 0 ? (int64_t)modified_ns : 1; /* SeaweedFS drops a file that comes without a time */
    s->begun = true;
    int rc = budget_spend(deps_of(s->call)->budget, s->dir_index, BUDGET_REPAIR, piece.n);
    return rc != 0 ? rc : rpc_send(s->call, &m.base);
}

static int send_file(struct rpc *c, struct raw_volume *r, void *)
{
    const VolumeServerPb__CopyFileRequest *q = c->request;
    struct sending s = {.call = c, .dir_index = r->info.location_index};
    r->tolerates_holes = q->tolerates_holes;
    r->ends_copy = q->ends_copy;
    if (q->compaction_revision != ANY_REVISION && q->compaction_revision != r->info.compact_revision)
        return rpc_fail(c, DFS_ESTALE, "volume %u is compacted", q->volume_id);
    int rc = raw_each_piece(r, q->ext, q->start_offset, q->stop_offset, send_piece, &s);
    if (rc == DFS_EINVAL)
        return rpc_fail(c, rc, "invalid file extension '%.64s'", q->ext);
    if (rc != DFS_ENOTFOUND)
        return rc;
    if (q->ignore_source_file_not_found || q->stop_offset == 0)
        return 0;
    return rpc_fail(c, rc, "volume %u has no such file: %s", q->volume_id, q->ext);
}

static int copy_file(struct rpc *c)
{
    const VolumeServerPb__CopyFileRequest *q = c->request;
    if (strchr(q->collection, '/') != NULL)
        return rpc_fail(c, DFS_EINVAL, "invalid collection '%.64s'", q->collection);
    if (!q->is_ec_volume)
        return access_read(c, q->volume_id, send_file, NULL);
    return legacy_shards_copy_file(deps_of(c)->legacy_shards, c);
}

/* ---- ReceiveFile ---- */

struct receiving {
    struct rpc *call;
    uint64_t bytes, announced_bytes;
};

static int next_piece(void *arg, struct bytes *piece)
{
    struct receiving *r = arg;
    for (*piece = BYTES_NONE; piece->n == 0; r->bytes += piece->n) {
        const void *message;
        int rc = rpc_receive(r->call, &message);
        const VolumeServerPb__ReceiveFileRequest *q = message;
        if (rc == 0 && q == NULL && r->bytes < r->announced_bytes)
            return rpc_fail(r->call, DFS_ESHORT, "%" PRIu64 " of %" PRIu64 " bytes were received", r->bytes, r->announced_bytes);
        if (q == NULL)
            return rc;
        if (q->data_case != VOLUME_SERVER_PB__RECEIVE_FILE_REQUEST__DATA_FILE_CONTENT)
            return rpc_fail(r->call, DFS_EPROTO, "unknown message type: only content may follow the file info");
        *piece = bytes_in(q->file_content);
    }
    return 0;
}

static int store_file(struct rpc *c, struct receiving *r)
{
    const VolumeServerPb__ReceiveFileRequest *q = c->request;
    if (q->data_case == VOLUME_SERVER_PB__RECEIVE_FILE_REQUEST__DATA_FILE_CONTENT)
        return rpc_fail(c, DFS_EPROTO, "file info must be sent first");
    if (q->data_case != VOLUME_SERVER_PB__RECEIVE_FILE_REQUEST__DATA_INFO)
        return rpc_fail(c, DFS_EPROTO, "unknown message type");
    if (q->info->is_ec_volume)
        return rpc_fail(c, DFS_EUNSUPPORTED, "dfs does not accept shards of erasure-coded volumes");
    r->announced_bytes = q->info->file_size;
    int rc = keyless_check_volume(c, deps_of(c)->store, q->info->volume_id);
    if (rc != 0)
        return rc;
    rc = raw_store_beside(deps_of(c)->store, q->info->volume_id, q->info->ext, next_piece, r);
    if (rc == DFS_EINVAL)
        return rpc_fail(c, rc, "invalid file extension");
    if (rc == DFS_EDENIED)
        return rpc_fail(c, rc, "cannot overwrite the %s file of a mounted volume: use VolumeCopy", q->info->ext);
    return access_failed(c, q->info->volume_id, rc);
}

static int receive_file(struct rpc *c)
{
    VolumeServerPb__ReceiveFileResponse m = VOLUME_SERVER_PB__RECEIVE_FILE_RESPONSE__INIT;
    struct receiving r = {.call = c};
    if (store_file(c, &r) == 0)
        m.bytes_written = r.bytes;
    m.error = c->error;
    return rpc_send(c, &m.base);
}

const struct rpc_method file_calls[] = {
    {SERVICE "VolumeSyncStatus", PERM_LEGACY, RPC_LOOKS, RPC_ON_THREAD, REQUEST(volume_sync_status), sync_status, 0},
    {SERVICE "ReadVolumeFileStatus", PERM_LEGACY, RPC_LOOKS, RPC_ON_THREAD, REQUEST(read_volume_file_status), file_status, 0},
    {SERVICE "CopyFile", PERM_LEGACY, RPC_LOOKS, RPC_ON_THREAD, REQUEST(copy_file), copy_file, 0},
    {SERVICE "ReceiveFile", PERM_LEGACY, RPC_WRITES, RPC_ON_RECEIVER, REQUEST(receive_file), receive_file, 0},
    {0},
};
