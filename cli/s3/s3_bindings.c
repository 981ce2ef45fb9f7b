/* Runs the procedures of gateway/s3/admin/bindings.h for -fs, with a client of each service. */
#include "cli/s3/s3_bindings.h"

#include "cli/admin/tool_run.h"
#include "cli/fs/fs_address.h"
#include "gateway/s3/admin/bindings.h"
#include "gateway/tools/fs/fs_admin.h"
#include "needle/err.h"
#include "net/cluster/derived_collection.h"

#define TOOL "s3 bucket"

static bool names_files(const struct tool_options *o)
{
    return o->file_system[0] != '\0' && strcmp(o->file_system, "none") != 0;
}

const char *s3_binding_usage_error(const struct tool_options *o)
{
    struct fs_address address;

    if (!names_files(o))
        return NULL;
    if (o->quota_bytes != 0 || !collection_is_none(o->collection))
        return "with -fs, the quota and the collection are those of the file system: see `dfs fs set`";
    if (strchr(o->file_system, '@') != NULL)
        return "a bucket cannot serve a snapshot: bind a clone of it";
    return fs_address_parse_subvolume(o->file_system, &address);
}

static int open_admin(struct command_run *run, struct fs_admin *a)
{
    const struct tool_options *o = run->options;

    *a = (struct fs_admin){0};
    int rc = partition_client_open(&a->client, FS_SERVICE, TOOL, o->server, o->timeout_ms);

    return rc == 0 ? 0 : command_fail(run, rc, "%s", a->client.admin.error);
}

int s3_binding_find(struct command_run *run, S3__Binding **out)
{
    const char *name = run->options->file_system;
    struct fs_address address;
    struct fs_admin a;

    *out = NULL;
    if (!names_files(run->options))
        return 0;
    const char *fault = fs_address_parse_subvolume(name, &address);
    S3__Binding *binding = arena_message(&run->arena, &s3__binding__descriptor);

    if (fault != NULL)
        return command_fail(run, DFS_EINVAL, "%s", fault);
    if (binding == NULL)
        return command_fail(run, DFS_ENOMEM, "out of memory");
    *out = binding;
    int rc = open_admin(run, &a);

    if (rc != 0)
        return rc;
    if (s3_admin_find_files(fs_admin_caller(&a), fs_address_skip_scheme(name), binding) != 0)
        rc = command_fail(run, DFS_EINVAL, "%s", a.client.admin.error);
    fs_admin_close(&a);
    return rc;
}

int s3_binding_require(struct command_run *run, const S3__BucketEntry *entry)
{
    S3__Result *result = NULL;
    int rc = 0;

    if (entry != NULL && run->options->file_system[0] == '\0')
        rc = COMMAND_ADMIN(run, s3_admin_read_bucket, entry, &result);
    if (rc != 0 || (result != NULL && result->bucket->binding != NULL))
        return rc;
    return command_fail(run, DFS_EINVAL, "-implicitDirs applies only to a bucket that serves files: add -fs with their name");
}

int s3_binding_set(struct command_run *run, const S3__BucketEntry *entry, S3__Binding *binding)
{
    S3__BindBucket bind = S3__BIND_BUCKET__INIT;
    struct fs_admin a;
    int rc = open_admin(run, &a);

    if (rc != 0)
        return rc;
    bind.binding = binding;
    bind.enables_implicit_dirs = !run->options->sets_switch[SWITCH_IMPLICIT_DIRS];
    rc = s3_admin_bind(command_caller(run), fs_admin_caller(&a), entry, &bind);
    fs_admin_close(&a);
    if (rc == S3_BUCKET_NOT_EMPTY)
        return command_fail(run, DFS_EBUSY, "the bucket '%s' has objects or open uploads: only an empty one can serve files",
                            entry->name);
    if (rc != 0)
        return command_outcome(run, rc);
    run->has_changed = true;
    tool_complain(TOOL,
                  "warning: whoever may read the bucket '%s' can read the files of '%s', whatever their modes are, and its "
                  "owners can publish them",
                  entry->name, binding->name);
    return 0;
}

int s3_binding_end(struct command_run *run, const S3__BucketEntry *entry)
{
    char warning[ERROR_LINE_MAX] = "";
    S3__Result *found = NULL;
    int rc = COMMAND_ADMIN(run, s3_admin_read_bucket, entry, &found);

    if (rc == 0 && (found->bucket->binding != NULL || found->bucket->suspended_binding != NULL))
        rc = COMMAND_ADMIN(run, s3_admin_unbind, found->bucket, warning);
    if (warning[0] != '\0')
        tool_complain(TOOL, "warning: %s", warning);
    run->has_changed |= rc == 0; /* also without a binding: an interrupted command may not have waited for the gateways */
    return rc;
}

/* An outage delays a list of buckets only once. */
const char *s3_binding_read_usage(struct command_run *run, S3__Result *result)
{
    int rc = DFS_EUNAVAILABLE;

    if (result->bucket->binding == NULL)
        return NULL;
    if (!run->files_are_unreachable)
        rc = holder_get_file_usage(&run->client, &run->arena, result->bucket->entry, &result->usage);
    if (rc == S3_INVALID_BUCKET_STATE)
        return "its files are removed, or the binding is not complete";
    run->files_are_unreachable = rc != 0 && rc != S3_NO_SUCH_BUCKET;
    return rc != 0 ? "its file system does not respond" : NULL;
}
