#include "cli/s3/command_run.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/files/stream.h"
#include "gateway/s3/base/catalog.h"
#include "gateway/s3/base/credentials.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/text/json_print.h"

#define CREATE_ATTEMPTS 3u
#define NO_HOLDER_YET   "the S3 gateway has just taken over"

int command_call(struct command_run *run, const S3__BucketEntry *bucket, S3__Call *request, S3__Result **out)
{
    int rc;

    do
        rc = holder_call(&run->client, &run->arena, bucket, request, out);
    while ((rc == DFS_ENOTFOUND || s3_call_is_premature(request->op_case, rc)) &&
           journal_admin_wait_for_gateway(&run->client.admin, rc == DFS_ENOTFOUND ? NO_GATEWAY_YET : NO_HOLDER_YET));
    if (rc <= 0)
        return rc == DFS_ENOTFOUND ? DFS_EUNAVAILABLE : rc;
    if (rc == S3_INVALID_ACCESS_KEY_ID)
        return command_fail(run, DFS_ENOTFOUND, "there is no key '%s'", run->key_name != NULL ? run->key_name : "admin");
    if (rc == S3_NO_SUCH_BUCKET)
        return command_fail(run, DFS_ENOTFOUND, "there is no bucket '%s'", run->bucket_name != NULL ? run->bucket_name : "");
    if (rc == S3_BUCKET_NOT_EMPTY)
        return command_fail(run, DFS_EBUSY,
                            "the bucket '%s' is not empty: delete its objects and all their versions with an S3 client",
                            run->bucket_name);
    if (rc == S3_ENTITY_ALREADY_EXISTS)
        return command_fail(run, DFS_EEXIST, "the key '%s' already exists", run->key_name);
    return DFS_EINVAL;
}

int command_incomplete(struct command_run *run)
{
    return command_fail(run, DFS_EPROTO, "the gateway's response is incomplete");
}

int command_remove_key(struct command_run *run)
{
    S3__Name name = S3__NAME__INIT;
    S3__Result *result;

    name.name = (char *)run->key_name;
    int rc = command_call(run, NULL, S3_CALL(REMOVE_KEY, remove_key, &name), &result);
    run->has_changed = rc == 0;
    if (rc == 0)
        jsonw_put_str(&run->json, "Removed", run->key_name);
    return rc;
}

/* The steps are those of gateway/s3/api/buckets.c. */
int command_create_bucket(struct command_run *run, const char *owner_id, S3__Bucket *bucket, S3__Result **out)
{
    S3__AddEntry add = S3__ADD_ENTRY__INIT;
    int rc = 0;

    add.name = (char *)run->bucket_name;
    add.key_id = (char *)owner_id;
    add.partitions = partitions_view(run->client.partitions).count;
    for (uint32_t attempt = 0; rc == 0 && attempt < CREATE_ATTEMPTS; attempt++) {
        if ((rc = command_call(run, NULL, S3_CALL(ADD_ENTRY, add_entry, &add), out)) != 0)
            return rc;
        if ((*out)->n_entries != 1)
            return command_incomplete(run);
        bucket->entry = (*out)->entries[0];
        rc = command_call(run, bucket->entry, S3_CALL(CREATE_BUCKET, create_bucket, bucket), out);
        if (rc != DFS_ENOTFOUND)
            return rc;
        rc = command_call(run, NULL, S3_CALL(REMOVE_ENTRY, remove_entry, bucket->entry), out); /* that of a deleted bucket */
    }
    return rc != 0 ? rc : command_fail(run, DFS_EBUSY, "somebody keeps deleting the bucket '%s'", run->bucket_name);
}

int command_read_file(struct command_run *run, const char *path, size_t max, struct bytes *out)
{
    char *content = arena_alloc(&run->arena, max + 1);

    if (content == NULL)
        return command_fail(run, DFS_ENOMEM, "out of memory");
    ssize_t n = stream_read_path(path, content, max + 1);
    if (n == -1)
        return command_fail(run, DFS_EIO, "cannot read '%s': %s", path, strerror(errno));
    if ((size_t)n > max)
        return command_fail(run, DFS_ETOOBIG, "'%s' is larger than %zu KiB", path, max >> 10);
    *out = s3_file_content(bytes_of(content, (size_t)n));
    out->p = arena_text(&run->arena, *out);
    if (out->p == NULL)
        return command_fail(run, DFS_ENOMEM, "out of memory");
    if (strlen(out->p) != out->n)
        return command_fail(run, DFS_EINVAL, "'%s' is UTF-16 or binary data: save it as text in UTF-8", path);
    return out->n != 0 ? 0 : command_fail(run, DFS_EINVAL, "'%s' is empty", path);
}

int command_run_step(const char *tool, struct command_run *run, int (*step)(struct command_run *run))
{
    const struct tool_options *o = run->options;

    if (partition_client_open(&run->client, "s3", tool, o->server, o->timeout_ms) != 0)
        return tool_complain(tool, "%s", run->client.admin.error);
    jsonw_init(&run->json, true);
    jsonw_object(&run->json);
    int rc = step(run);
    if (run->has_changed)
        clock_sleep_ms(S3_CATALOG_SETTLE_MS);
    int status = rc == 0 ? 0 : tool_complain(tool, "%s", run->client.admin.error);

    if (rc == 0 && o->json) {
        jsonw_object_end(&run->json);
        json_print(&run->json);
    }
    jsonw_release(&run->json);
    arena_release(&run->arena);
    partition_client_close(&run->client);
    return run->is_usage_error ? 2 : status;
}
