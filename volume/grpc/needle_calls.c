/* Calls about single needles. */
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "volume/batch_delete.h"
#include "volume/grpc/calls.h"
#include "volume/handlers.h"

#define BATCH_MESSAGE_MAX (8u << 20)

struct batch {
    struct rpc *call;
    struct bytes fids[];
};

static void on_batch(void *arg, const struct batch_result *results, uint32_t count)
{
    struct batch *b = arg;
    struct rpc *c = b->call;
    const VolumeServerPb__BatchDeleteRequest *q = c->request;
    VolumeServerPb__BatchDeleteResponse m = VOLUME_SERVER_PB__BATCH_DELETE_RESPONSE__INIT;
    VolumeServerPb__DeleteResult *row = calloc(count + 1, sizeof *row), **rows = calloc(count + 1, sizeof *rows);
    if (row == NULL || rows == NULL) {
        rpc_end(c, DFS_ENOMEM);
    } else {
        for (uint32_t i = 0; i < count; i++) {
            volume_server_pb__delete_result__init(&row[i]);
            row[i].file_id = q->file_ids[i];
            row[i].status = results[i].status;
            row[i].size = results[i].size;
            if (results[i].error != NULL)
                row[i].error = (char *)(uintptr_t)results[i].error;
            rows[i] = &row[i];
        }
        m.results = rows;
        m.n_results = count;
        rpc_end(c, rpc_send(c, &m.base));
    }
    free(row);
    free(rows);
    free(b);
}

static int batch_delete(struct rpc *c)
{
    const VolumeServerPb__BatchDeleteRequest *q = c->request;
    struct batch *b = malloc(sizeof *b + q->n_file_ids * sizeof b->fids[0]);
    if (b == NULL)
        return DFS_ENOMEM;
    b->call = c;
    for (size_t i = 0; i < q->n_file_ids; i++)
        b->fids[i] = bytes_str(q->file_ids[i]);
    int rc = batch_delete_start(c->s, c->s->control, b->fids, (uint32_t)q->n_file_ids, q->skip_cookie_check, on_batch, b);
    if (rc != 0)
        free(b);
    return rc != 0 ? rc : RPC_LATER;
}

static int reply_needle_meta(struct rpc *c, const struct needle_read *look)
{
    const struct needle *n = &look->needle;
    VolumeServerPb__ReadNeedleMetaResponse m = VOLUME_SERVER_PB__READ_NEEDLE_META_RESPONSE__INIT;
    char ttl[TTL_TEXT_MAX];
    ttl_format(n->ttl, ttl);
    m.cookie = n->cookie;
    m.last_modified = n->last_modified_s;
    m.crc = look->data_crc;
    m.ttl = ttl;
    m.append_at_ns = n->append_at_ns;
    return rpc_send(c, &m.base);
}

static int reply_needle_status(struct rpc *c, const struct needle_read *look)
{
    const struct needle *n = &look->needle;
    VolumeServerPb__VolumeNeedleStatusResponse m = VOLUME_SERVER_PB__VOLUME_NEEDLE_STATUS_RESPONSE__INIT;
    char ttl[TTL_TEXT_MAX];
    ttl_format(n->ttl, ttl);
    m.needle_id = n->key;
    m.cookie = n->cookie;
    m.size = n->body_bytes;
    m.last_modified = n->last_modified_s;
    m.crc = look->data_crc;
    m.ttl = ttl;
    return rpc_send(c, &m.base);
}

typedef int look_reply(struct rpc *c, const struct needle_read *look);
struct look {
    struct needle_read read;
    struct rpc *call;
    look_reply *reply;
};

static void on_looked(struct needle_read *read, int rc)
{
    struct look *l = CONTAINER_OF(read, struct look, read);
    rpc_end(l->call, rc != 0 ? rc : l->reply(l->call, read));
    needle_read_release(read);
    free(l);
}

static int look_at_needle(struct rpc *c, uint32_t volume_id, uint64_t key, look_reply *reply)
{
    struct look *l = calloc(1, sizeof *l);
    if (l == NULL)
        return DFS_ENOMEM;
    l->call = c;
    l->reply = reply;
    l->read.store = c->s->store;
    l->read.loop = c->s->control;
    l->read.fid = (struct fid){.volume_id = volume_id, .key = key};
    l->read.meta_only = true;
    l->read.skip_cookie = true;
    l->read.done = on_looked;
    int rc = needle_read_start(&l->read);
    if (rc != DFS_EAGAIN)
        on_looked(&l->read, rc);
    return RPC_LATER;
}

static int needle_meta(struct rpc *c)
{
    const VolumeServerPb__ReadNeedleMetaRequest *q = c->request;
    return look_at_needle(c, q->volume_id, q->needle_id, reply_needle_meta);
}

static int needle_status(struct rpc *c)
{
    const VolumeServerPb__VolumeNeedleStatusRequest *q = c->request;
    return look_at_needle(c, q->volume_id, q->needle_id, reply_needle_status);
}

const struct rpc_method needle_calls[] = {
    {SERVICE "BatchDelete", NEED_BATCH, RPC_CHANGES, RPC_ON_CONTROL, REQUEST(batch_delete), batch_delete, BATCH_MESSAGE_MAX},
    {SERVICE "ReadNeedleMeta", NEED_ADMIN, RPC_LOOKS, RPC_ON_CONTROL, REQUEST(read_needle_meta), needle_meta, 0},
    {SERVICE "VolumeNeedleStatus", NEED_ADMIN, RPC_LOOKS, RPC_ON_CONTROL, REQUEST(volume_needle_status), needle_status, 0},
    {0},
};
