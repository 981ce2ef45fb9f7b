#include "gateway/s3/base/background_call.h"

#include "needle/check.h"
#include "needle/err.h"

static void on_done(struct partition_call *call, int rc, struct bytes response)
{
    struct background_call *c = CONTAINER_OF(call, struct background_call, call);
    struct background_outcome outcome = {.rc = rc, .error = rc != 0 ? call->error : NULL};

    if (rc == 0 && (outcome.result = arena_unpack(&outcome.arena, &s3__result__descriptor, response)) == NULL)
        outcome.rc = outcome.arena.failed ? DFS_ENOMEM : DFS_EPROTO;
    if (outcome.error == NULL)
        outcome.error = dfs_err_text(outcome.rc);
    arena_release(&c->request);
    c->done(c, &outcome);
    arena_release(&outcome.arena);
}

int background_call_start(struct background_call *c, struct s3_gateway *g, uint32_t partition, const S3__Call *call,
                          uint32_t timeout_ms)
{
    c->call = (struct partition_call){
        .index = partition,
        .request = arena_pack(&c->request, &call->base),
        .changes = s3_call_changes(call),
        .timeout_ms = timeout_ms,
        .done = on_done,
    };
    int rc = c->call.request.p != NULL ? partition_start(g->partitions, &c->call) : DFS_ENOMEM;
    if (rc != 0)
        arena_release(&c->request);
    return rc;
}

void background_call_cancel(struct background_call *c)
{
    partition_cancel(&c->call);
    arena_release(&c->request);
}
