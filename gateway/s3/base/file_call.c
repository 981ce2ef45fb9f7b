/* Wraps the call in an ObjectCall of net/pb/fs.proto, and repeats that until its result is complete. */
#include "gateway/s3/base/file_call.h"

#include "gateway/fs/base/call.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/error.h"
#include "gateway/s3/base/public_access.h"
#include "gateway/service/arena.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/backoff.h"
#include "net/sys/clock.h"

/* No notice tells a gateway that a mount has returned its lease, which most do within milliseconds. */
static const struct backoff lease_backoff = {.first_ms = 20, .limit_ms = 200};

#define ROOM_PAUSE_MS 200u

/* A page that has items ends after so many calls, however few they are.  Only a mass of hidden names takes that long. */
#define LIST_CALLS_MAX 32u

static void on_response(struct partition_call *call, int rc, struct bytes response);

static int send_call(struct file_call *c)
{
    const S3__Binding *binding = c->bucket->binding;
    Fs__ObjectCall wrapped = FS__OBJECT_CALL__INIT;
    Fs__Call *call = FS_CALL(OBJECT_CALL, object_call, &wrapped);

    wrapped.subvolume = binding->subvolume;
    wrapped.call = fs_binary(c->request);
    wrapped.changes = c->changes;
    wrapped.owner = c->bucket->entry->owner;
    wrapped.position = fs_binary(bytes_of(c->position.data, c->position.len));
    wrapped.listed = c->listed;
    wrapped.blocks_acls = s3_public_block(c->bucket).blocks_acls;
    wrapped.bound_ms = binding->bound_ms;
    wrapped.acl_bucket = c->bucket->acl_bucket;
    wrapped.has_implicit_dirs = c->bucket->has_implicit_dirs;
    if (c->changes)
        fs_call_set_time(call, clock_wall_ns());
    call->file_system = binding->file_system;
    call->uses_leases = true; /* otherwise one lease would pause all calls of this loop to the file system */
    arena_release(&c->packed);
    c->call = (struct partition_call){.index = binding->partition,
                                      .request = arena_pack(&c->packed, &call->base),
                                      .changes = c->changes,
                                      .tenant = c->bucket->entry->id,
                                      .timeout_ms = c->timeout_ms,
                                      .done = on_response};
    return c->call.request.p != NULL ? partition_start(c->partitions, &c->call) : DFS_ENOMEM;
}

/* ---- ending ---- */

static void finish(struct file_call *c, struct bytes response)
{
    file_call_cancel(c);
    c->done(c, 0, response);
}

static void fail(struct file_call *c, int rc, const char *error)
{
    file_call_cancel(c);
    c->error = error != NULL ? error : dfs_err_text(rc);
    c->done(c, rc, BYTES_NONE);
}

/* The message is for clients, and so does not name the file system. */
static void reject(struct file_call *c, struct arena *arena, enum s3_error error, const char *message)
{
    S3__Result result = S3__RESULT__INIT;

    result.error = error;
    result.message = (char *)message;
    struct bytes response = arena_pack(arena, &result.base);

    if (response.p != NULL)
        finish(c, response);
    else
        fail(c, DFS_ENOMEM, NULL);
}

static void finish_list(struct file_call *c, struct arena *arena, struct bytes head)
{
    char *whole = arena_alloc(arena, head.n + c->items.len);

    if (whole == NULL) {
        fail(c, DFS_ENOMEM, NULL);
        return;
    }
    if (head.n != 0)
        memcpy(whole, head.p, head.n);
    memcpy(whole + head.n, c->items.data, c->items.len);
    finish(c, bytes_of(whole, head.n + c->items.len));
}

static void finish_short_page(struct file_call *c, struct arena *arena)
{
    S3__Result result = S3__RESULT__INIT;

    result.is_truncated = true;
    struct bytes head = arena_pack(arena, &result.base);

    if (head.p != NULL)
        finish_list(c, arena, head);
    else
        fail(c, DFS_ENOMEM, NULL);
}

/* ---- repeating ---- */

void file_call_send(struct file_call *c)
{
    int rc = send_call(c);

    if (rc != 0)
        fail(c, rc, NULL);
}

static void send_again(void *arg)
{
    struct file_call *c = arg;

    if (c->before_send != NULL)
        c->before_send(c);
    else
        file_call_send(c);
}

static void await_lease(struct file_call *c, uint32_t wait_ms)
{
    if (loop_now_ms(c->loop) >= c->deadline_ms) {
        fail(c, DFS_ETIMEOUT, "a mount has not returned its lease");
        return;
    }
    c->waits++;
    loop_timer_set(&c->pause, min_u64(wait_ms, backoff_ms(lease_backoff, c->waits)));
}

static void take_result(struct file_call *c, struct arena *arena, const Fs__Result *result)
{
    const Fs__ObjectResult *part = result->object_result;

    text_append(&c->items, fs_bytes(part->items));
    text_release(&c->position);
    text_append(&c->position, fs_bytes(part->position));
    c->list_calls += result->wait_ms == 0;
    if (c->items.failed || c->position.failed) {
        fail(c, DFS_ENOMEM, NULL);
    } else if (part->has_more && c->items.len != 0 && c->list_calls >= LIST_CALLS_MAX) {
        finish_short_page(c, arena);
    } else if (part->has_more) {
        c->listed = part->listed;
        c->waits = 0;
        c->deadline_ms = loop_now_ms(c->loop) + c->timeout_ms;
        await_lease(c, result->wait_ms);
    } else if (c->items.len != 0) {
        finish_list(c, arena, fs_bytes(part->result));
    } else {
        finish(c, fs_bytes(part->result));
    }
}

static void take_response(struct file_call *c, struct arena *arena, struct bytes response)
{
    const Fs__Result *result = arena_unpack(arena, &fs__result__descriptor, response);

    if (result == NULL)
        fail(c, arena->failed ? DFS_ENOMEM : DFS_EPROTO, NULL);
    else if (result->error == 0 && result->object_result != NULL)
        take_result(c, arena, result);
    else if (result->error == FS_LEASED)
        await_lease(c, result->wait_ms);
    else if (result->awaits_room && loop_now_ms(c->loop) < c->deadline_ms)
        loop_timer_set(&c->pause, ROOM_PAUSE_MS);
    else if (result->error == EDQUOT)
        reject(c, arena, S3_QUOTA_EXCEEDED, S3_FILES_EXCEED_QUOTA);
    else if (result->error == ENOSPC)
        reject(c, arena, S3_INSUFFICIENT_STORAGE, "");
    else if (result->error == EFBIG)
        reject(c, arena, S3_ENTITY_TOO_LARGE, "A file may have at most 16 TiB.");
    else if (result->error == FS_GRANT_CLOSED)
        reject(c, arena, S3_SERVICE_UNAVAILABLE, "The content has been discarded before its commit. Try again.");
    else if (result->error == FS_REMOVED)
        reject(c, arena, S3_INVALID_BUCKET_STATE, "The file system or subvolume that this bucket serves has been removed.");
    else if (result->error == FS_NO_BUCKETS)
        reject(c, arena, S3_INVALID_BUCKET_STATE, "The bucket's binding is incomplete. Repeat `dfs s3 bucket -fs`.");
    else
        fail(c, DFS_EPROTO, "the gateway that holds the file system has rejected the call");
}

static void on_response(struct partition_call *call, int rc, struct bytes response)
{
    struct file_call *c = CONTAINER_OF(call, struct file_call, call);
    struct arena arena = {0};

    if (rc != 0) { /* a service that is not known may still be restored, and an outage is never an absence */
        fail(c, rc == DFS_ENOTFOUND ? DFS_EUNAVAILABLE : rc, call->error);
        return;
    }
    take_response(c, &arena, response);
    arena_release(&arena);
}

int file_call_start(struct file_call *c)
{
    CHECK(!c->is_running);
    c->is_running = true;
    c->listed = 0;
    c->list_calls = 0;
    c->waits = 0;
    c->deadline_ms = loop_now_ms(c->loop) + c->timeout_ms;
    loop_timer_init(&c->pause, c->loop, send_again, c);
    if (c->before_send != NULL) {
        c->before_send(c);
        return 0;
    }
    int rc = send_call(c);

    if (rc != 0)
        file_call_cancel(c);
    return rc;
}

void file_call_cancel(struct file_call *c)
{
    if (!c->is_running)
        return;
    c->is_running = false;
    partition_cancel(&c->call);
    loop_timer_release(&c->pause);
    text_release(&c->items);
    text_release(&c->position);
    arena_release(&c->packed);
}
