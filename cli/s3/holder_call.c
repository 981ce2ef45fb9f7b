#include "cli/s3/holder_call.h"

#include "gateway/s3/base/bucket_call.h"
#include "needle/check.h"
#include "needle/err.h"

static int decode_result(struct partition_client *c, struct arena *arena, struct bytes response, S3__Result **out)
{
    S3__Result *result = arena_unpack(arena, &s3__result__descriptor, response);

    if (result == NULL || result->error > INT16_MAX)
        return journal_admin_fail(&c->admin, DFS_EPROTO, "cannot decode the gateway's response");
    if (out != NULL)
        *out = result;
    if (result->error == S3_OK)
        return 0;
    return journal_admin_fail(&c->admin, (int)result->error, "%s",
                              result->message[0] != '\0' ? result->message : s3_error_info(result->error)->text);
}

int holder_call(struct partition_client *c, struct arena *arena, const S3__BucketEntry *bucket, S3__Call *call, S3__Result **out)
{
    struct bytes response;

    call->bucket = bucket != NULL ? bucket->id : 0;
    struct bytes request = arena_pack(arena, &call->base);
    if (request.p == NULL)
        return journal_admin_fail(&c->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    int rc = partition_client_call(c, bucket != NULL ? bucket->partition : 0, request, s3_call_changes(call), &response);
    if (rc != 0)
        return rc;
    return decode_result(c, arena, response, out);
}

int holder_call_for_entry(struct partition_client *c, struct arena *arena, S3__Call *call, S3__BucketEntry **out)
{
    S3__Result *result = NULL;
    int rc = holder_call(c, arena, NULL, call, &result);

    if (rc != 0)
        return rc;
    if (result == NULL || result->n_entries != 1)
        return journal_admin_fail(&c->admin, DFS_EPROTO, "the gateway's response is incomplete");
    *out = result->entries[0];
    return 0;
}

int holder_get_entry(struct partition_client *c, struct arena *arena, const char *name, S3__BucketEntry **out)
{
    S3__Name wanted = S3__NAME__INIT;

    wanted.name = (char *)name;
    return holder_call_for_entry(c, arena, S3_CALL(GET_ENTRY, get_entry, &wanted), out);
}

int holder_probe_bucket(struct partition_client *c, struct arena *arena, const S3__BucketEntry *bucket)
{
    return holder_call(c, arena, bucket, S3_CALL(GET_BUCKET, get_bucket, &(S3__Empty)S3__EMPTY__INIT), NULL);
}

/* ---- buckets that may have a binding ---- */

struct blocking_call {
    struct bucket_call call;
    struct partition_client *client;
    struct arena *arena;
    struct bytes response; /* in the arena */
    struct sync_wait outcome;
};

static void on_call_done(struct bucket_call *call, int rc, struct bytes response)
{
    struct blocking_call *b = CONTAINER_OF(call, struct blocking_call, call);

    b->response = bytes_of(arena_text(b->arena, response), response.n);
    if (rc != 0)
        rc = journal_admin_fail(&b->client->admin, rc, "%s", call->error);
    else if (b->response.p == NULL)
        rc = journal_admin_fail(&b->client->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    sync_finish(&b->outcome, rc);
}

void bucket_client_init(struct bucket_client *b, struct partition_client *c, struct arena *arena, const S3__BucketEntry *entry)
{
    *b = (struct bucket_client){.client = c, .arena = arena, .entry = entry};
}

static int read_settings(struct bucket_client *b)
{
    struct partition_client *c = b->client;
    S3__Result *result = NULL;
    int rc = holder_call(c, b->arena, b->entry, S3_CALL(GET_BUCKET, get_bucket, &(S3__Empty)S3__EMPTY__INIT), &result);

    if (rc != 0)
        return rc;
    if (result == NULL || result->bucket == NULL || result->bucket->entry == NULL)
        return journal_admin_fail(&c->admin, DFS_EPROTO, "the gateway's response is incomplete");
    b->bucket = result->bucket;
    return 0;
}

int bucket_client_open(struct bucket_client *b, struct partition_client *c, struct arena *arena, const S3__BucketEntry *entry)
{
    bucket_client_init(b, c, arena, entry);
    return read_settings(b);
}

static int follow_binding(struct bucket_client *b, struct arena *arena, S3__Call *call, S3__Result **out)
{
    struct journal_admin *admin = &b->client->admin;
    const struct bucket_holders holders = {
        .client = &admin->client, .buckets = b->client->partitions, .file_systems = &b->file_systems};
    struct blocking_call blocking = {
        .call = {.bucket = b->bucket, .timeout_ms = admin->timeout_ms, .done = on_call_done}, .client = b->client, .arena = arena};
    int rc = bucket_call_start(&blocking.call, holders, call, arena);

    if (rc != 0)
        return journal_admin_fail(admin, rc, "cannot send the request: %s", dfs_err_text(rc));
    (void)partition_client_announce_wait(b->client, &blocking.outcome, "the gateway of the bucket", b->bucket->entry->name);
    rc = sync_await(admin->sync, &blocking.outcome, 0);
    if (rc != 0)
        return rc;
    return decode_result(b->client, arena, blocking.response, out);
}

/* The holder of a bucket that has a binding rejects the call, so only such a bucket costs a call for its settings. */
int bucket_client_call(struct bucket_client *b, struct arena *arena, S3__Call *call, S3__Result **out)
{
    if (b->bucket != NULL)
        return follow_binding(b, arena, call, out);
    int rc = holder_call(b->client, arena, b->entry, call, out);

    if (rc != S3_SERVICE_UNAVAILABLE)
        return rc;
    rc = read_settings(b);
    return rc == 0 ? follow_binding(b, arena, call, out) : rc;
}

int bucket_client_each_upload(struct bucket_client *b, int (*visit)(void *arg, const S3__Item *item), void *arg)
{
    struct arena arenas[2] = {0}; /* the key at which a page continues is in the previous one */
    S3__VersionId after = S3__VERSION_ID__INIT;
    S3__List list = S3__LIST__INIT;
    int rc = 0;

    list.listing = S3__LISTING__UPLOADS;
    list.limit = S3_PAGE_MAX;
    for (unsigned turn = 0;; turn ^= 1) {
        S3__Result *page = NULL;

        arena_release(&arenas[turn]);
        rc = bucket_client_call(b, &arenas[turn], S3_CALL(LIST, list, &list), &page);
        for (size_t i = 0; rc == 0 && i < page->n_items; i++) {
            if (page->items[i]->object != NULL)
                rc = visit(arg, page->items[i]);
            else
                rc = journal_admin_fail(&b->client->admin, DFS_EPROTO, "the gateway's response is incomplete");
        }
        if (rc != 0 || !page->is_truncated || page->n_items == 0)
            break;
        list.after_key = page->items[page->n_items - 1]->key;
        after.number = page->items[page->n_items - 1]->object->body;
        list.after_version = &after;
    }
    arena_release(&arenas[0]);
    arena_release(&arenas[1]);
    return rc;
}

static int count_upload(void *arg, const S3__Item *item)
{
    S3__Usage *usage = arg;

    usage->uploads++;
    usage->upload_bytes += item->object->size;
    return 0;
}

int holder_get_file_usage(struct partition_client *c, struct arena *arena, const S3__BucketEntry *entry, S3__Usage **out)
{
    struct bucket_client bucket;
    S3__Result *result = NULL;
    int rc = bucket_client_open(&bucket, c, arena, entry);

    if (rc == 0)
        rc = bucket_client_call(&bucket, arena, S3_CALL(GET_USAGE, get_usage, &(S3__Empty)S3__EMPTY__INIT), &result);
    if (rc == 0 && result != NULL && result->usage != NULL && bucket.bucket->binding != NULL)
        rc = bucket_client_each_upload(&bucket, count_upload, result->usage);
    bucket_client_close(&bucket);
    if (rc != 0)
        return rc;
    if (result == NULL || result->usage == NULL)
        return journal_admin_fail(&c->admin, DFS_EPROTO, "the gateway's response is incomplete");
    *out = result->usage;
    return 0;
}

void bucket_client_close(struct bucket_client *b)
{
    partitions_free(b->file_systems);
    b->file_systems = NULL;
}
