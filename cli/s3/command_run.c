#include "cli/s3/command_run.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "gateway/s3/base/catalog.h"
#include "gateway/s3/base/credentials.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/text_file.h"
#include "net/text/json_print.h"

static int send_patiently(struct s3_caller c, const S3__Bucket *bucket, S3__Call *call, S3__Result **out)
{
    struct partition_client *client = c.arg;
    int rc;

    if (bucket != NULL && bucket->binding != NULL && s3_call_follows_binding(call)) /* only the S3 gateway may be starting */
        return holder_caller(client, c.arena).send(c, bucket, call, out);
    do
        rc = holder_caller(client, c.arena).send(c, bucket, call, out);
    while (rc == DFS_ENOTFOUND && journal_admin_wait_for_gateway(&client->admin, NO_GATEWAY_YET));
    return rc;
}

struct s3_caller command_caller(struct command_run *run)
{
    struct s3_caller c = holder_caller(&run->client, &run->arena);

    c.send = send_patiently;
    return c;
}

int command_outcome(struct command_run *run, int rc)
{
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

int command_call(struct command_run *run, const S3__BucketEntry *bucket, S3__Call *request, S3__Result **out)
{
    return command_outcome(run, s3_caller_call(command_caller(run), bucket, request, out));
}

int command_incomplete(struct command_run *run)
{
    return s3_caller_incomplete(command_caller(run));
}

int command_remove_key(struct command_run *run)
{
    int rc = COMMAND_ADMIN(run, s3_admin_remove_key, run->key_name);

    run->has_changed = rc == 0;
    if (rc == 0)
        jsonw_put_str(&run->json, "Removed", run->key_name);
    return rc;
}

int command_read_file(struct command_run *run, const char *path, size_t max, struct bytes *out)
{
    struct text_file file;
    int rc = text_file_read(path, TEXT_FILE_OR_INPUT, max, &file);

    *out = text_trim(text_file_bytes(&file));
    out->p = arena_text(&run->arena, *out);
    text_file_release(&file);
    if (rc != 0)
        return command_fail(run, rc == DFS_ENOTFOUND ? DFS_EIO : rc, "%s", file.error);
    if (out->p == NULL)
        return command_fail(run, DFS_ENOMEM, "out of memory");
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
