/* Asks the holder for one page of a list at a time, and prints it as a table or as lines of JSON. */
#include "cli/s3/s3_ls.h"

#include <errno.h>
#include <stdio.h>

#include "cli/admin/table.h"
#include "cli/admin/tool_run.h"
#include "cli/s3/address.h"
#include "cli/s3/holder_call.h"
#include "cli/undo/since.h"
#include "gateway/s3/base/etag.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/stream.h"
#include "net/text/json_print.h"
#include "net/text/jsonw.h"

#define TOOL "ls"

struct listing {
    const struct tool_options *o;
    struct time_range range;
    struct partition_client client;
    struct arena arena; /* has the entries of buckets */
    struct table table;
};

static const struct table_column bucket_columns[] = {{"BUCKET", TABLE_LEFT}, {"CREATED", TABLE_LEFT}, {"OWNER", TABLE_LEFT}};
static const struct table_column object_columns[] = {{"SIZE", TABLE_RIGHT}, {"WRITTEN", TABLE_LEFT}, {"KEY", TABLE_LEFT}};

/* ---- output ---- */

static bool is_selected(const struct listing *l, uint64_t time_s)
{
    return time_s >= l->range.since_s && (l->range.until_s == 0 || time_s < l->range.until_s);
}

static int print_bucket(struct listing *l, const S3__BucketEntry *entry)
{
    struct jsonw w;

    if (!l->o->json) {
        table_name(&l->table, bytes_str(entry->name));
        table_time(&l->table, entry->created_s);
        table_name(&l->table, bytes_str(entry->owner));
        return 0;
    }
    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_str(&w, "bucket", entry->name);
    jsonw_put_u64(&w, "created", entry->created_s);
    jsonw_put_str(&w, "owner", entry->owner);
    jsonw_object_end(&w);
    json_print(&w);
    return 0;
}

static int print_object(struct listing *l, const char *bucket, const char *key, const S3__Object *object)
{
    char etag[ETAG_TEXT_MAX];
    struct jsonw w;

    if (!l->o->json) {
        table_bytes(&l->table, object->size);
        table_time(&l->table, object->time_s);
        table_name(&l->table, bytes_str(key));
        return 0;
    }
    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_str(&w, "bucket", bucket);
    jsonw_put_str(&w, "key", key);
    jsonw_put_u64(&w, "size", object->size);
    jsonw_put_u64(&w, "written", object->time_s);
    jsonw_put_string(&w, "etag", s3_etag_unquote(s3_etag_format(object->md5, object->parts, etag)));
    jsonw_object_end(&w);
    json_print(&w);
    return 0;
}

static int flush_output(struct listing *l)
{
    table_flush(&l->table);
    if (fflush(stdout) == 0 && ferror(stdout) == 0)
        return 0;
    stream_exit_if_closed(errno);
    return journal_admin_fail(&l->client.admin, DFS_EIO, "cannot write the list: %s", strerror(errno));
}

/* ---- lists ---- */

static int list_buckets(struct listing *l)
{
    S3__ListBuckets list = S3__LIST_BUCKETS__INIT;
    S3__Result *all = NULL;

    list.limit = S3_BUCKETS_MAX;
    int rc = holder_call(&l->client, &l->arena, NULL, S3_CALL(LIST_BUCKETS, list_buckets, &list), &all);
    for (size_t i = 0; rc == 0 && i < all->n_entries; i++)
        if (is_selected(l, all->entries[i]->created_s))
            rc = print_bucket(l, all->entries[i]);
    return rc == 0 ? flush_output(l) : rc;
}

static int list_objects(struct listing *l, const struct s3_address *address)
{
    struct arena arenas[2] = {0}; /* the position is in the previous page */
    S3__List list = S3__LIST__INIT;
    S3__BucketEntry *entry = NULL;
    struct bucket_client bucket;
    int rc = s3_admin_get_entry(holder_caller(&l->client, &l->arena), address->bucket, &entry);

    bucket_client_init(&bucket, &l->client, &l->arena, entry);
    list.prefix = (char *)address->key;
    list.limit = S3_PAGE_MAX;
    for (unsigned turn = 0; rc == 0; turn ^= 1) {
        S3__Result *page = NULL;

        arena_release(&arenas[turn]);
        rc = bucket_client_call(&bucket, &arenas[turn], S3_CALL(LIST, list, &list), &page);
        for (size_t i = 0; rc == 0 && i < page->n_items; i++) {
            const S3__Item *item = page->items[i];

            list.after_key = item->key;
            if (item->object != NULL && is_selected(l, item->object->time_s))
                rc = print_object(l, address->bucket, item->key, item->object);
        }
        if (rc != 0 || (rc = flush_output(l)) != 0 || !page->is_truncated)
            break;
        if (page->n_items == 0)
            rc = journal_admin_fail(&l->client.admin, DFS_EPROTO, "the gateway's response is incomplete");
    }
    arena_release(&arenas[0]);
    arena_release(&arenas[1]);
    return rc;
}

int tool_s3_ls(const struct tool_options *o, int argc, char **argv)
{
    struct listing l = {.o = o};
    struct s3_address address;

    if (argc != 1 || strncmp(argv[0], S3_SCHEME, strlen(S3_SCHEME)) != 0)
        return tool_usage(TOOL, "the only argument is s3://, s3://BUCKET[/PREFIX] or fs://NAME[/PATH]; to select files, use "
                                "-collection or -volumes, and for disks `dfs nbd ls`");
    if (o->names_collection || o->volumes[0] != '\0' || o->only_ids)
        return tool_usage(TOOL, "an s3:// address cannot be combined with -collection, -volumes or -ids");
    bool lists_buckets = strcmp(argv[0], S3_SCHEME) == 0;
    const char *why = lists_buckets ? NULL : s3_address_parse(argv[0], true, &address);
    if (why != NULL || (why = time_range_parse(o->since, o->until, &l.range)) != NULL)
        return tool_usage(TOOL, why);
    if (partition_client_open(&l.client, "s3", TOOL, o->server, o->timeout_ms) != 0)
        return tool_complain(TOOL, "%s", l.client.admin.error);
    if (lists_buckets)
        table_begin(&l.table, stdout, bucket_columns, ARRAY_LEN(bucket_columns));
    else
        table_begin(&l.table, stdout, object_columns, ARRAY_LEN(object_columns));
    int rc = lists_buckets ? list_buckets(&l) : list_objects(&l, &address), status = 0;
    if (rc == S3_NO_SUCH_BUCKET)
        status = tool_complain(TOOL, "there is no bucket '%s'; `dfs ls s3://` lists the names", address.bucket);
    else if (rc != 0)
        status = tool_complain(TOOL, "%s", l.client.admin.error);
    if (table_end(&l.table) != 0)
        status = tool_complain(TOOL, "%s", dfs_err_text(DFS_ENOMEM));
    arena_release(&l.arena);
    partition_client_close(&l.client);
    return status;
}
