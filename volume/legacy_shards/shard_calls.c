/* Serves the calls with which other holders, dfs or SeaweedFS, read this server's shards, index and deletes. */
#include <stdlib.h>

#include "needle/err.h"
#include "volume/base/volume_service.h"
#include "volume/legacy_shards/table.h"

#define PIECE_BYTES (1u << 20)
#define PIECE_KEYS  8192u

/* ---- VolumeEcShardRead ---- */

static bool is_deleted(struct legacy_volume *v, uint64_t key)
{
    struct idx_row row;

    if (key == 0)
        return false;
    return legacy_volume_is_deleted(v, key) ||
           (v->unusable == NULL && legacy_volume_find(v, key, &row) == 0 && idx_row_deletes(&row));
}

static int send_range(struct rpc *c, const struct legacy_volume *v, VolumeServerPb__VolumeEcShardReadResponse *m)
{
    const VolumeServerPb__VolumeEcShardReadRequest *q = c->request;
    uint64_t pos = (uint64_t)q->offset, end = pos + (uint64_t)q->size;
    uint8_t *piece = malloc((size_t)min_u64((uint64_t)q->size, PIECE_BYTES) + 1);
    int rc = piece == NULL ? DFS_ENOMEM : 0;

    for (; rc == 0 && pos < end; pos += m->data.len) {
        m->data = (ProtobufCBinaryData){(size_t)min_u64(end - pos, PIECE_BYTES), piece};
        rc = legacy_volume_read_shard(v, (struct legacy_extent){q->shard_id, pos, m->data.len}, piece);
        if (rc == 0)
            rc = rpc_send(c, &m->base);
    }
    free(piece);
    return rc;
}

static int send_shard(struct rpc *c, struct legacy_volume *v)
{
    const VolumeServerPb__VolumeEcShardReadRequest *q = c->request;
    VolumeServerPb__VolumeEcShardReadResponse m = VOLUME_SERVER_PB__VOLUME_EC_SHARD_READ_RESPONSE__INIT;

    if (v == NULL || q->shard_id >= ERASURE_SHARDS_MAX || (v->shards >> q->shard_id & 1) == 0)
        return rpc_fail(c, DFS_ENOTFOUND, "not found ec shard %u.%u", q->volume_id, q->shard_id);
    uint64_t shard_bytes = v->shard_bytes[q->shard_id];
    if ((uint64_t)q->offset > shard_bytes || (uint64_t)q->size > shard_bytes - (uint64_t)q->offset)
        return rpc_fail(c, DFS_EINVAL, "the range is not inside ec shard %u.%u", q->volume_id, q->shard_id);
    m.encode_ts_ns = (int64_t)v->vif.shards.encoded_ns;
    if (m.encode_ts_ns != 0 && q->encode_ts_ns != 0 && m.encode_ts_ns != q->encode_ts_ns)
        return rpc_fail(c, DFS_ESTALE, "ec shard %u.%u belongs to another encoding", q->volume_id, q->shard_id);
    m.is_deleted = is_deleted(v, q->file_key);
    return m.is_deleted ? rpc_send(c, &m.base) : send_range(c, v, &m);
}

static int shard_read(struct rpc *c)
{
    const VolumeServerPb__VolumeEcShardReadRequest *q = c->request;
    struct legacy_volume *v = legacy_table_get(c->arg, q->volume_id);
    int rc = send_shard(c, v);

    legacy_volume_unref(v);
    return rc;
}

const struct rpc_method legacy_shard_calls[] = {
    {SERVICE "VolumeEcShardRead", PERM_LEGACY, RPC_LOOKS, RPC_ON_THREAD, REQUEST(volume_ec_shard_read), shard_read, 0},
    {0},
};

/* ---- CopyFile ---- */

struct sending {
    struct rpc *call;
    uint64_t bytes_left;
};

static int send_piece(void *arg, struct bytes piece)
{
    VolumeServerPb__CopyFileResponse m = VOLUME_SERVER_PB__COPY_FILE_RESPONSE__INIT;
    struct sending *s = arg;

    piece.n = (size_t)min_u64(piece.n, s->bytes_left);
    s->bytes_left -= piece.n;
    m.file_content = binary_of(piece);
    m.modified_ts_ns = 1; /* SeaweedFS drops a file that comes without a time */
    m.refuses_deletes = true;
    return rpc_send(s->call, &m.base);
}

/* The keys come from memory, where those of all local journals are. */
static int send_journal(struct sending *s, struct legacy_volume *v)
{
    struct legacy_keys keys = {0};
    size_t sent = 0;
    int rc = v->lacks_deletes ? DFS_EIO : legacy_volume_copy_deleted(v, &keys);

    for (size_t i = 0; i < keys.count; i++)
        be64_put(&keys.v[i], keys.v[i]);
    while (rc == 0) {
        size_t count = (size_t)min_u64(keys.count - sent, PIECE_KEYS);

        rc = send_piece(s, bytes_of(keys.v + sent, count * sizeof *keys.v));
        sent += count;
        if (sent == keys.count)
            break;
    }
    free(keys.v);
    return rc;
}

int legacy_shards_copy_file(struct legacy_shards *shards, struct rpc *c)
{
    const VolumeServerPb__CopyFileRequest *q = c->request;
    struct sending s = {c, q->stop_offset};
    bool is_journal = strcmp(q->ext, ".ecj") == 0;

    if (!atomic_load(&shards->scanned))
        return rpc_fail(c, DFS_ELOADING, "the shards are still being listed: try again");
    struct legacy_volume *v = legacy_table_get(shards, q->volume_id);
    int rc = DFS_ENOTFOUND;
    if (v != NULL && !is_journal && strcmp(q->ext, ".ecx") != 0 && strcmp(q->ext, ".vif") != 0)
        rc = rpc_fail(c, DFS_EUNSUPPORTED, "dfs sends only the .ecx, .ecj and .vif of an erasure-coded volume");
    else if (v != NULL)
        rc = is_journal ? send_journal(&s, v) : legacy_volume_read_file(v, q->ext, send_piece, &s);
    legacy_volume_unref(v);
    if (rc != DFS_ENOTFOUND)
        return rc;
    return q->ignore_source_file_not_found ? 0 : rpc_fail(c, rc, "not found ec volume id %u", q->volume_id);
}
