/* Only the buckets store their bindings, so this asks every S3 partition.  A file system that has never had a bucket needs no S3
 * gateway. */
#include "cli/fs/fs_buckets.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/s3/holder_call.h"
#include "gateway/service/txn.h"
#include "needle/err.h"
#include "net/health/advice.h"
#include "net/sys/log.h"
#include "net/text/reporter.h"

#define S3_TIMEOUT_MS 3000u /* an outage of S3 must not delay the command for long */

struct found_buckets {
    struct arena arena;
    S3__BoundBucket **list; /* in the order of their names */
    const char **faults;    /* NULL, or one for each; see find_fault() */
    size_t count;
    const char *unknown; /* NULL, or why there may be others */
};

/* ---- the buckets ---- */

static bool serves(const S3__BoundBucket *bucket, struct served_files files)
{
    const S3__Binding *b = bucket->binding;

    return b != NULL && b->file_system == files.entry->id && (files.subvolume == 0 || b->subvolume == files.subvolume);
}

static int search_partition(struct partition_client *client, uint32_t index, struct served_files files, struct found_buckets *found)
{
    S3__BucketEntry place = S3__BUCKET_ENTRY__INIT;
    S3__ListBindings list = S3__LIST_BINDINGS__INIT;
    struct txn rows = {.arena = &found->arena};

    place.partition = index;
    for (;;) {
        S3__Result *page;
        int rc = holder_call(client, &found->arena, &place, S3_CALL(LIST_BINDINGS, list_bindings, &list), &page);

        for (size_t i = 0; rc == 0 && i < page->n_bound_buckets; i++)
            if (serves(page->bound_buckets[i], files))
                rc = txn_append(&rows, &found->list, &found->count, page->bound_buckets[i]);
        if (rc != 0 || !page->is_truncated)
            return rc;
        if (page->id <= list.after)
            return DFS_EPROTO;
        list.after = page->id;
    }
}

static int by_name(const void *a, const void *b)
{
    return strcmp((*(S3__BoundBucket *const *)a)->name, (*(S3__BoundBucket *const *)b)->name);
}

/* The caller releases the arena. */
static void find_buckets(struct served_files files, struct found_buckets *found)
{
    struct partition_client client;
    uint32_t timeout_ms = (uint32_t)min_u64(files.options->timeout_ms, S3_TIMEOUT_MS);
    int rc = partition_client_open(&client, "s3", "fs", files.options->server, timeout_ms);

    if (rc == 0) {
        for (uint32_t i = 0; rc == 0 && (i == 0 || i < partitions_view(client.partitions).count); i++)
            rc = search_partition(&client, i, files, found);
        partition_client_close(&client);
    }
    if (rc != 0 && rc != DFS_ENOTFOUND)
        found->unknown = "an S3 gateway does not respond";
    if (found->count > 1)
        qsort(found->list, found->count, sizeof(S3__BoundBucket *), by_name);
}

/* NULL, or why the bucket serves nothing.  What cannot be found out is left to the status. */
static const char *find_fault(struct served_files files, const S3__BoundBucket *bucket, bool *is_silent)
{
    Fs__GetSubvolume *get = FS_MESSAGE(GetSubvolume, get_subvolume, .id = bucket->binding->subvolume);
    Fs__Result *result;

    if (bucket->is_suspended)
        return "suspended";
    if (get->id == files.subvolume || *is_silent)
        return NULL;
    int rc = fs_admin_call(files.admin, files.entry, FS_CALL(GET_SUBVOLUME, get_subvolume, get), &result);

    *is_silent = rc != 0 && rc != ENOENT;
    return rc == ENOENT || (rc == 0 && result->subvolumes[0]->state != FS__STATE__ACTIVE) ? "removed" : NULL;
}

static void find_faults(struct served_files files, struct found_buckets *found)
{
    bool is_silent = false;

    found->faults = arena_alloc(&found->arena, (found->count + 1) * sizeof *found->faults);
    for (size_t i = 0; i < found->count && found->faults != NULL; i++)
        found->faults[i] = find_fault(files, found->list[i], &is_silent);
}

static const char *fault_of(const struct found_buckets *found, size_t index)
{
    return found->faults != NULL ? found->faults[index] : NULL;
}

static void put_buckets(struct jsonw *w, const struct found_buckets *found)
{
    jsonw_put_array(w, "Buckets");
    for (size_t i = 0; i < found->count; i++) {
        jsonw_object(w);
        jsonw_put_str(w, "Name", found->list[i]->name);
        jsonw_put_str(w, "FileSystem", found->list[i]->binding->name);
        if (fault_of(found, i) != NULL)
            jsonw_put_str(w, "Fault", fault_of(found, i));
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
    if (found->unknown != NULL)
        jsonw_put_str(w, "BucketsError", found->unknown);
}

static void print_buckets(struct served_files files, const struct found_buckets *found)
{
    for (size_t i = 0; i < found->count; i++) {
        const S3__BoundBucket *bucket = found->list[i];

        printf("  %-10s s3://%s", i == 0 ? "buckets" : "", bucket->name);
        if (bucket->binding->subvolume != files.subvolume)
            printf(", for '%s'", bucket->binding->name);
        if (fault_of(found, i) != NULL)
            printf(" (serves nothing: its %s is %s)", bucket->is_suspended ? "binding" : "subvolume", fault_of(found, i));
        putchar('\n');
    }
    if (found->unknown != NULL)
        printf("  %-10s %sunknown, because %s\n", found->count == 0 ? "buckets" : "", found->count == 0 ? "" : "others are ",
               found->unknown);
}

/* ---- their uploads ---- */

static int count_uploads(struct served_files files, Fs__UploadCount *sum)
{
    Fs__CountUploads *count =
        FS_MESSAGE(CountUploads, count_uploads, .subvolume = files.subvolume, .is_whole = files.subvolume == 0);

    do {
        Fs__Result *result;
        int rc = fs_admin_call(files.admin, files.entry, FS_CALL(COUNT_UPLOADS, count_uploads, count), &result);

        if (rc != 0 || result->upload_count == NULL)
            return rc != 0 ? rc : DFS_EPROTO;
        sum->uploads += result->upload_count->uploads;
        sum->bytes += result->upload_count->bytes;
        count->position = result->upload_count->position;
    } while (count->position.len != 0);
    return 0;
}

static void print_uploads(struct served_files files, const struct found_buckets *found, const Fs__UploadCount *sum)
{
    char line[ADVICE_COMMAND_MAX + 80];

    printf("  %-10s %s open (%s), which count as used\n", "uploads", phrase_number(sum->uploads).text,
           phrase_bytes(sum->bytes).text);
    if (found->count == 0 && found->unknown == NULL) {
        printf("  %-10s no bucket serves them any more, so they are aborted after seven idle days\n", "");
        return;
    }
    const char *bucket = found->count == 1 ? found->list[0]->name : "BUCKET";

    (void)snprintf(line, sizeof line, "  %-10s to abort those that are idle for a day: %s", "",
                   advice_command("dfs s3 bucket -master %s abort %s", files.options->server, bucket).text);
    advice_print(stdout, line, strlen(line));
    putchar('\n');
}

void fs_buckets_describe(struct served_files files, const Fs__FileSystem *fs, struct jsonw *json)
{
    struct found_buckets found = {0};
    Fs__UploadCount sum = FS__UPLOAD_COUNT__INIT;
    int rc = 0;

    if (fs->has_buckets) {
        find_buckets(files, &found);
        find_faults(files, &found);
        rc = count_uploads(files, &sum);
    }
    put_buckets(json, &found);
    if (rc == 0) {
        jsonw_put_u64(json, "Uploads", sum.uploads);
        jsonw_put_u64(json, "UploadBytes", sum.bytes);
    }
    if (!files.options->json) {
        print_buckets(files, &found);
        if (rc != 0)
            printf("  %-10s unknown: %s\n", "uploads", files.admin->client.admin.error);
        else if (sum.uploads != 0)
            print_uploads(files, &found, &sum);
    }
    arena_release(&found.arena);
}

/* ---- removals ---- */

static void warn(const char *tool, const char *text)
{
    if (text == NULL)
        return;
    if (tool != NULL)
        tool_complain(tool, "warning: %s", text);
    else
        log_warning("%s", text);
}

void fs_buckets_warn_of_loss(struct served_files files, const char *tool)
{
    struct found_buckets found = {0};
    Fs__Result *result;

    if (fs_admin_get_file_system(files.admin, files.entry, &result) == 0 && result->file_system->has_buckets)
        find_buckets(files, &found);
    fflush(stdout);
    for (size_t i = 0; i < found.count; i++)
        warn(tool,
             arena_printf(&found.arena, "the bucket '%s' is bound to '%s', and %s its requests without those files",
                          found.list[i]->name, found.list[i]->binding->name, files.options->dry_run ? "would reject" : "rejects"));
    if (found.unknown != NULL)
        warn(tool, arena_printf(&found.arena, "cannot tell which buckets serve these files, because %s; `dfs s3 bucket` lists them",
                                found.unknown));
    arena_release(&found.arena);
}
