#include "gateway/s3/base/background_call.h"

#include "needle/check.h"
#include "needle/err.h"

static void on_done(struct bucket_call *call, int rc, struct bytes response)
{
    struct background_call *c = CONTAINER_OF(call, struct background_call, call);
    struct background_outcome outcome = {.rc = rc, .error = rc != 0 ? call->error : NULL};

    if (rc == 0 && (outcome.result = arena_unpack(&outcome.arena, &s3__result__descriptor, response)) == NULL)
        outcome.rc = outcome.arena.failed ? DFS_ENOMEM : DFS_EPROTO;
    if (outcome.error == NULL)
        outcome.error = dfs_err_text(outcome.rc);
    background_call_cancel(c);
    c->done(c, &outcome);
    arena_release(&outcome.arena);
}

static int start(struct background_call *c, struct s3_gateway *g, const S3__Call *call)
{
    S3__Call copy = *call;
    int rc = bucket_call_start(&c->call, s3_holders_of(g), &copy, &c->request);

    if (rc != 0)
        background_call_cancel(c);
    return rc;
}

int background_call_start(struct background_call *c, struct s3_gateway *g, uint32_t partition, const S3__Call *call,
                          uint32_t timeout_ms)
{
    c->call = (struct bucket_call){.partition = partition, .timeout_ms = timeout_ms, .done = on_done};
    return start(c, g, call);
}

int background_call_start_in(struct background_call *c, struct s3_gateway *g, const S3__Bucket *bucket, const S3__Call *call,
                             uint32_t timeout_ms)
{
    c->call = (struct bucket_call){.bucket = bucket, .timeout_ms = timeout_ms, .done = on_done};
    return start(c, g, call);
}

void background_call_cancel(struct background_call *c)
{
    bucket_call_cancel(&c->call);
    arena_release(&c->request);
}
