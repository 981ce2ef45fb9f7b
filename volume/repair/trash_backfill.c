/* Lists the deleted versions on the source of a backfill, and copies the missing ones into the local trash. */
#include "volume/repair/trash_backfill.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/pb/trash.pb-c.h"
#include "net/sys/log.h"
#include "volume/base/node.h"
#include "volume/base/volume_service.h"
#include "volume/engine/trash/trash.h"

#define GLANCE_MS 200u
#define SILENCE_MS 600000u /* a listing may need one seek per version */

struct trash_copy {
    struct pair *pair;
    struct version_list missing;
    char *out;
    size_t out_bytes;
    uint8_t rows[TRASH_SPAN_VERSIONS * VERSION_ENTRY_BYTES];
};

/* A source that hangs is marked OUT, which ends the wait. */
static int next_response(struct pair *p, struct grpc_stream *stream, const ProtobufCMessage **response)
{
    int rc = DFS_ETIMEOUT;

    for (uint32_t waited_ms = 0; rc == DFS_ETIMEOUT && waited_ms < SILENCE_MS; waited_ms += GLANCE_MS) {
        rc = pair_holds(p);
        if (rc == 0)
            rc = grpc_stream_next(stream, response);
    }
    return rc;
}

static int ask(struct trash_copy *h, const char *path, DfsPb__TrashRequest *q, int (*take)(struct trash_copy *h, struct bytes data))
{
    struct pair *p = h->pair;
    struct grpc_sync_call call = {.to = &p->view.peers[p->peer]->at.addr,
                                  .path = path,
                                  .request = &q->base,
                                  .response_type = &dfs_pb__trash_response__descriptor,
                                  .silence_ms = GLANCE_MS};
    const ProtobufCMessage *response = NULL;
    struct grpc_stream *stream = NULL;

    q->volume_id = p->id;
    int rc = grpc_stream_open(p->repairer->deps.caller, &call, &stream);
    while (rc == 0 && (rc = next_response(p, stream, &response)) == 0 && response != NULL)
        rc = take(h, bytes_in(((const DfsPb__TrashResponse *)response)->data));
    grpc_stream_close(stream);
    bool passes = rc == DFS_EUNAVAILABLE || rc == DFS_ESTALE || rc == DFS_ECANCELLED;
    return passes ? pair_fail(p, DFS_EAGAIN, "%s: %s", pair_url(p), call.why) : rc;
}

static int add_unless_live(void *list, const struct file_version *file)
{
    return file->kind == VERSION_LIVE ? 0 : version_list_add(list, file);
}

static int take_rows(struct trash_copy *h, struct bytes data)
{
    return file_version_each(data, add_unless_live, &h->missing);
}

static int take_records(struct trash_copy *h, struct bytes data)
{
    if (data.n == 0 || data.n != h->out_bytes)
        return DFS_EPROTO;
    memcpy(h->out, data.p, data.n);
    h->out_bytes = 0;
    return 0;
}

static int fetch(void *arg, const struct trash_span *span, char *out)
{
    DfsPb__TrashRequest q = DFS_PB__TRASH_REQUEST__INIT;
    struct trash_copy *h = arg;
    struct pair *p = h->pair;

    for (size_t i = 0; i < span->count; i++)
        file_version_encode(&span->versions[i], h->rows + i * VERSION_ENTRY_BYTES);
    q.versions = (ProtobufCBinaryData){span->count * VERSION_ENTRY_BYTES, h->rows};
    q.offset = span->offset;
    q.length = (uint32_t)span->n;
    h->out = out;
    h->out_bytes = span->n;
    p->done_bytes += span->n; /* the leader cancels a backfill that shows no progress */
    p->total_bytes += span->n;
    sets_report_progress(p->repairer->deps.sets, p->id, min_u64(p->done_bytes, p->total_bytes), p->total_bytes);
    int rc = pair_pace(p, span->n);
    if (rc == 0)
        rc = ask(h, TRASH_SERVICE "Read", &q, take_records);
    return rc == 0 && h->out_bytes != 0 ? DFS_EPROTO : rc;
}

static int copy_trash(struct pair *p, bool *fetched)
{
    DfsPb__TrashRequest q = DFS_PB__TRASH_REQUEST__INIT;
    struct trash_copy *h = calloc(1, sizeof *h);

    if (h == NULL)
        return DFS_ENOMEM;
    h->pair = p;
    q.time_ns = p->mine.agreed_ns;
    int rc = ask(h, TRASH_SERVICE "ListForSister", &q, take_rows);
    version_list_sort(&h->missing);
    if (rc == 0)
        rc = trash_keep_missing(p->store, p->id, &h->missing);
    if (rc == 0)
        rc = trash_put(p->store, p->id, &h->missing, fetch, h);
    *fetched = h->missing.count > 0;
    free(h->missing.v);
    free(h);
    return rc;
}

int trash_backfill(struct pair *p, bool *fetched)
{
    *fetched = false;
    int rc = p->repairer->deps.node->o.undo_days > 0 ? copy_trash(p, fetched) : 0;
    if (rc == DFS_EAGAIN || pair_holds(p) != 0)
        return DFS_EAGAIN;
    if (rc == 0 || rc == DFS_EUNSUPPORTED)
        return 0;
    log_warning("volume %u: cannot copy the trash from %s: %s", p->id, pair_url(p), dfs_err_text(rc));
    trash_count_loss(p->store, p->id);
    return 0;
}
