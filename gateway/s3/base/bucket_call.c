/* Chooses the holder, and passes its response on. */
#include "gateway/s3/base/bucket_call.h"

#include "gateway/fs/base/call.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/file_call.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/await.h"

static void on_call_done(struct partition_call *call, int rc, struct bytes response)
{
    struct bucket_call *c = CONTAINER_OF(call, struct bucket_call, call);

    c->error = call->error;
    c->done(c, rc, response);
}

static void on_file_call_done(struct file_call *call, int rc, struct bytes response)
{
    struct bucket_call *c = call->arg;

    c->error = call->error;
    c->done(c, rc, response);
}

static void before_change(struct file_call *call)
{
    struct bucket_call *c = call->arg;

    c->confirm_binding(c);
}

void bucket_call_proceed(struct bucket_call *c)
{
    file_call_send(c->file_call);
}

/* Even a gateway calls the file systems as a tool does, and only once it has such a bucket. */
int bucket_holders_open_file_systems(struct bucket_holders holders)
{
    const struct partitions_options options = {
        .client = holders.client, .name = FS_SERVICE, .waits_out_outages = holders.waits_out_outages};

    return *holders.file_systems == NULL ? partitions_new(&options, holders.file_systems) : 0;
}

static int start_file_call(struct bucket_call *c, struct bucket_holders holders, struct arena *arena)
{
    c->file_call = arena_alloc(arena, sizeof *c->file_call);
    int rc = c->file_call != NULL ? bucket_holders_open_file_systems(holders) : DFS_ENOMEM;

    if (rc != 0)
        return rc;
    *c->file_call = (struct file_call){.loop = holders.client->objects->loop,
                                       .partitions = *holders.file_systems,
                                       .bucket = c->bucket,
                                       .request = c->call.request,
                                       .changes = c->call.changes,
                                       .timeout_ms = c->timeout_ms,
                                       .before_send = c->call.changes && c->confirm_binding != NULL ? before_change : NULL,
                                       .done = on_file_call_done,
                                       .arg = c};
    return file_call_start(c->file_call);
}

int bucket_call_start(struct bucket_call *c, struct bucket_holders holders, S3__Call *call, struct arena *arena)
{
    if (c->bucket != NULL) {
        call->bucket = c->bucket->entry->id;
        c->partition = c->bucket->entry->partition;
    }
    c->file_call = NULL;
    c->call = (struct partition_call){.index = c->partition,
                                      .request = arena_pack(arena, &call->base),
                                      .changes = s3_call_changes(call),
                                      .timeout_ms = c->timeout_ms,
                                      .done = on_call_done};
    if (c->call.request.p == NULL)
        return DFS_ENOMEM;
    if (c->bucket != NULL && c->bucket->binding != NULL && s3_call_follows_binding(call))
        return start_file_call(c, holders, arena);
    return partition_start(holders.buckets, &c->call);
}

void bucket_call_cancel(struct bucket_call *c)
{
    if (c->file_call != NULL)
        file_call_cancel(c->file_call);
    c->file_call = NULL;
    partition_cancel(&c->call);
}

/* ---- the waiting form ---- */

struct awaited_call {
    struct bucket_call call;
    struct sync_wait outcome;
    struct arena *arena;
    S3__Result *result;
    char *error;
};

static void on_awaited(struct bucket_call *call, int rc, struct bytes response)
{
    struct awaited_call *a = CONTAINER_OF(call, struct awaited_call, call);

    if (rc != 0)
        error_line_take(a->error, rc, call->error);
    else if ((a->result = arena_unpack(a->arena, &s3__result__descriptor, response)) == NULL)
        rc = error_line_set(a->error, DFS_EPROTO, S3_CANNOT_DECODE);
    sync_finish(&a->outcome, rc);
}

int bucket_call_await(struct bucket_holders holders, const S3__Bucket *bucket, S3__Call *call, uint32_t timeout_ms,
                      struct arena *arena, S3__Result **out, char error[ERROR_LINE_MAX])
{
    struct awaited_call a = {
        .call = {.bucket = bucket, .timeout_ms = timeout_ms, .done = on_awaited}, .arena = arena, .error = error};
    int rc = AWAIT(holders.client->objects->loop, &a.outcome, bucket_call_start(&a.call, holders, call, arena));

    bucket_call_cancel(&a.call);
    *out = a.result;
    return a.outcome.is_done ? rc : error_line_set(error, rc, "cannot send the request: %s", dfs_err_text(rc));
}
