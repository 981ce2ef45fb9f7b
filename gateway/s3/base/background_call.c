#include "gateway/s3/base/background_call.h"

#include "needle/check.h"
#include "needle/err.h"

static void release_request(struct background_call *c)
{
    c->file_call = NULL;
    arena_release(&c->request);
}

static void end_call(struct background_call *c, int rc, const char *error, struct bytes response)
{
    struct background_outcome outcome = {.rc = rc, .error = rc != 0 ? error : NULL};

    if (rc == 0 && (outcome.result = arena_unpack(&outcome.arena, &s3__result__descriptor, response)) == NULL)
        outcome.rc = outcome.arena.failed ? DFS_ENOMEM : DFS_EPROTO;
    if (outcome.error == NULL)
        outcome.error = dfs_err_text(outcome.rc);
    release_request(c);
    c->done(c, &outcome);
    arena_release(&outcome.arena);
}

static void on_done(struct partition_call *call, int rc, struct bytes response)
{
    end_call(CONTAINER_OF(call, struct background_call, call), rc, call->error, response);
}

static void on_file_call_done(struct file_call *call, int rc, struct bytes response)
{
    end_call(call->arg, rc, call->error, response);
}

static int prepare(struct background_call *c, uint32_t partition, const S3__Call *call, uint32_t timeout_ms)
{
    c->call = (struct partition_call){
        .index = partition,
        .request = arena_pack(&c->request, &call->base),
        .changes = s3_call_changes(call),
        .timeout_ms = timeout_ms,
        .done = on_done,
    };
    return c->call.request.p != NULL ? 0 : DFS_ENOMEM;
}

int background_call_start(struct background_call *c, struct s3_gateway *g, uint32_t partition, const S3__Call *call,
                          uint32_t timeout_ms)
{
    int rc = prepare(c, partition, call, timeout_ms);

    if (rc == 0)
        rc = partition_start(g->partitions, &c->call);
    if (rc != 0)
        release_request(c);
    return rc;
}

static int start_file_call(struct background_call *c, struct s3_gateway *g, const S3__Bucket *bucket)
{
    c->file_call = arena_alloc(&c->request, sizeof *c->file_call);
    if (c->file_call == NULL)
        return DFS_ENOMEM;
    c->file_call->done = on_file_call_done;
    c->file_call->arg = c;
    return file_call_start_for(c->file_call, g, bucket, &c->call);
}

int background_call_start_in(struct background_call *c, struct s3_gateway *g, const S3__Bucket *bucket, const S3__Call *call,
                             uint32_t timeout_ms)
{
    if (bucket->binding == NULL)
        return background_call_start(c, g, bucket->entry->partition, call, timeout_ms);
    int rc = prepare(c, bucket->binding->partition, call, timeout_ms);

    if (rc == 0)
        rc = start_file_call(c, g, bucket);
    if (rc != 0)
        release_request(c);
    return rc;
}

void background_call_cancel(struct background_call *c)
{
    if (c->file_call != NULL)
        file_call_cancel(c->file_call);
    partition_cancel(&c->call);
    release_request(c);
}
