#include "cli/s3/holder_call.h"

#include "gateway/s3/base/bucket_call.h"
#include "needle/err.h"
#include "net/version.h"

static int follow_binding(struct s3_caller c, const S3__Bucket *bucket, S3__Call *call, S3__Result **out)
{
    struct partition_client *client = c.arg;
    const struct bucket_holders holders = {
        .client = &client->admin.client, .buckets = c.partitions, .file_systems = &client->file_systems};
    struct wait_notice notice = {.what = "the gateway of the bucket", .name = bucket->entry->name};

    wait_notice_begin(&notice, c.loop, c.timeout_ms);
    int rc = bucket_call_await(holders, bucket, call, c.timeout_ms, c.arena, out, c.error);

    wait_notice_end(&notice);
    return rc;
}

static int send_call(struct s3_caller c, const S3__Bucket *bucket, S3__Call *call, S3__Result **out)
{
    struct partition_client *client = c.arg;
    struct bytes response;

    if (bucket != NULL && bucket->binding != NULL && s3_call_follows_binding(call))
        return follow_binding(c, bucket, call, out);
    call->bucket = bucket != NULL ? bucket->entry->id : 0;
    call->release = (char *)DFS_VERSION;
    struct bytes request = arena_pack(c.arena, &call->base);
    if (request.p == NULL)
        return error_line_take(c.error, DFS_ENOMEM, NULL);
    uint32_t index = bucket != NULL ? bucket->entry->partition : 0;
    int rc = partition_client_call(client, index, request, s3_call_changes(call), &response);
    if (rc != 0)
        return rc;
    *out = arena_unpack(c.arena, &s3__result__descriptor, response);
    return *out != NULL ? 0 : error_line_set(c.error, DFS_EPROTO, S3_CANNOT_DECODE);
}

struct s3_caller holder_caller(struct partition_client *c, struct arena *arena)
{
    return (struct s3_caller){.send = send_call,
                              .arg = c,
                              .loop = c->admin.client.objects->loop,
                              .partitions = c->partitions,
                              .arena = arena,
                              .error = c->admin.error,
                              .timeout_ms = c->admin.timeout_ms};
}

/* ---- buckets that may have a binding ---- */

void bucket_client_init(struct bucket_client *b, struct partition_client *c, struct arena *arena, const S3__BucketEntry *entry)
{
    *b = (struct bucket_client){.client = c, .arena = arena, .entry = entry};
}

static int read_settings(struct bucket_client *b)
{
    S3__Result *result = NULL;
    int rc = s3_admin_read_bucket(holder_caller(b->client, b->arena), b->entry, &result);

    if (rc == 0)
        b->bucket = result->bucket;
    return rc;
}

int bucket_client_open(struct bucket_client *b, struct partition_client *c, struct arena *arena, const S3__BucketEntry *entry)
{
    bucket_client_init(b, c, arena, entry);
    return read_settings(b);
}

/* The holder of a bucket that has a binding rejects the call, so only such a bucket costs a call for its settings. */
int bucket_client_call(struct bucket_client *b, struct arena *arena, S3__Call *call, S3__Result **out)
{
    struct s3_caller c = holder_caller(b->client, arena);

    if (b->bucket != NULL)
        return s3_caller_call_in(c, b->bucket, call, out);
    int rc = s3_caller_call(c, b->entry, call, out);

    if (rc != S3_SERVICE_UNAVAILABLE)
        return rc;
    rc = read_settings(b);
    return rc == 0 ? s3_caller_call_in(c, b->bucket, call, out) : rc;
}

int bucket_client_each(struct bucket_client *b, S3__Listing listing, const char *prefix,
                       int (*visit)(void *arg, const S3__Item *item), void *arg)
{
    struct arena arenas[2] = {0}; /* the key at which a page continues is in the previous one */
    S3__VersionId after = S3__VERSION_ID__INIT;
    S3__List list = S3__LIST__INIT;
    int rc = 0;

    list.listing = listing;
    list.prefix = (char *)prefix;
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
        const S3__Item *last = page->items[page->n_items - 1];

        list.after_key = last->key;
        after.number = listing == S3__LISTING__UPLOADS ? last->object->body : last->object->version;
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
        rc = bucket_client_each(&bucket, S3__LISTING__UPLOADS, "", count_upload, result->usage);
    if (rc != 0)
        return rc;
    if (result == NULL || result->usage == NULL)
        return journal_admin_fail(&c->admin, DFS_EPROTO, "the gateway's response is incomplete");
    *out = result->usage;
    return 0;
}
