/* Serves BatchDelete, with which a filer deletes files. */
#include <stdlib.h>

#include "needle/err.h"
#include "volume/grpc/calls.h"
#include "volume/http/handlers.h"
#include "volume/write/batch_delete.h"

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
    struct data_path *data = deps_of(c)->data;
    struct batch_rights rights = {.skip_cookie = q->skip_cookie_check, .lacks_key = c->is_keyless};
    int rc = batch_delete_start(&data->loops[rand_below(data->node->o.loops)], deps_of(c)->control, b->fids,
                                (uint32_t)q->n_file_ids, rights, on_batch, b);
    if (rc != 0)
        free(b);
    return rc != 0 ? rc : RPC_LATER;
}

const struct rpc_method delete_calls[] = {
    {SERVICE "BatchDelete", PERM_BATCH, RPC_WRITES, RPC_ON_CONTROL, REQUEST(batch_delete), batch_delete, BATCH_MESSAGE_MAX},
    {0},
};
