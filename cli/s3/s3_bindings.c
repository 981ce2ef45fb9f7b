/* Binds a bucket in two steps, one in each service.  The bucket comes first: it is the more likely to reject the binding. */
#include "cli/s3/s3_bindings.h"

#include "cli/admin/tool_run.h"
#include "cli/fs/fs_address.h"
#include "cli/fs/fs_admin.h"
#include "gateway/s3/base/binding_rules.h"
#include "gateway/s3/base/binding_search.h"
#include "gateway/s3/base/catalog.h"
#include "needle/err.h"
#include "net/cluster/derived_collection.h"
#include "net/sys/clock.h"

#define TOOL "s3 bucket"

#define ABORT_TIMEOUT_MS 10000u /* an outage of the file systems must not delay the end of a binding for long */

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

/* ---- the file system's side ---- */

static int open_admin(struct command_run *run, struct fs_admin *a)
{
    const struct tool_options *o = run->options;

    *a = (struct fs_admin){0};
    int rc = partition_client_open(&a->client, FS_SERVICE, TOOL, o->server, o->timeout_ms);

    return rc == 0 ? 0 : command_fail(run, rc, "%s", a->client.admin.error);
}

/* Closes the client, and makes its error that of the run. */
static int close_admin(struct command_run *run, struct fs_admin *a, int rc)
{
    if (rc != 0)
        rc = command_fail(run, DFS_EINVAL, "%s", a->client.admin.error);
    fs_admin_close(a);
    return rc;
}

/* Makes the call at the file system that the binding names, or at the list of them while it names none. */
static int call_files(struct fs_admin *a, const S3__Binding *binding, Fs__Call *call, Fs__Result **out)
{
    Fs__Entry *entry = FS_MESSAGE(Entry, entry, .name = binding->name, .id = binding->file_system, .partition = binding->partition);

    return fs_admin_call(a, binding->partition != 0 ? entry : NULL, call, out);
}

static int find_files(struct fs_admin *a, const char *name, S3__Binding *out)
{
    struct binding_search s;

    binding_search_begin(&s, name);
    while (s.step != BINDING_FOUND) {
        Fs__Result *result;
        int rc = call_files(a, &s.binding, binding_search_call(&s), &result);

        if (rc == DFS_ENOTFOUND)
            return fs_admin_fail(a, rc, BINDING_NEEDS_GATEWAY);
        if (rc < 0 || rc == FS_OCCUPIED)
            return rc;
        if (!binding_search_take(&s, result))
            return fs_admin_fail(a, EINVAL, "%s", s.objection);
    }
    *out = s.binding;
    return 0;
}

static int enable_buckets(struct command_run *run, const S3__Binding *binding)
{
    struct fs_admin a;
    int rc = open_admin(run, &a);

    if (rc != 0)
        return rc;
    rc = call_files(&a, binding, FS_CALL(ENABLE_BUCKETS, enable_buckets, FS_MESSAGE(EnableBuckets, enable_buckets)), NULL);
    return close_admin(run, &a, rc);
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
    rc = find_files(&a, fs_address_skip_scheme(name), binding);
    return close_admin(run, &a, rc);
}

/* ---- the bucket's side ---- */

int s3_binding_require(struct command_run *run, const S3__BucketEntry *entry)
{
    S3__Result *result = NULL;
    int rc = 0;

    if (entry != NULL && run->options->file_system[0] == '\0')
        rc = command_call(run, entry, S3_CALL(GET_BUCKET, get_bucket, &(S3__Empty)S3__EMPTY__INIT), &result);
    if (rc != 0 || (result != NULL && result->bucket != NULL && result->bucket->binding != NULL))
        return rc;
    return command_fail(run, DFS_EINVAL, "-implicitDirs applies only to a bucket that serves files: add -fs with their name");
}

/* The bucket's present binding if it is known to serve nothing, and otherwise NULL.  It keeps the error of the run. */
static S3__Binding *find_broken_binding(struct command_run *run, const S3__BucketEntry *entry)
{
    char error[sizeof run->client.admin.error];
    struct bucket_client bucket;

    memcpy(error, run->client.admin.error, sizeof error);
    int rc = bucket_client_open(&bucket, &run->client, &run->arena, entry);

    if (rc == 0)
        rc = bucket_client_call(&bucket, &run->arena, S3_CALL(GET_USAGE, get_usage, &(S3__Empty)S3__EMPTY__INIT), NULL);
    bucket_client_close(&bucket);
    memcpy(run->client.admin.error, error, sizeof error);
    return rc == S3_INVALID_BUCKET_STATE && bucket.bucket != NULL ? bucket.bucket->binding : NULL;
}

/* One call replaces a binding whose files are removed, so that the bucket is never an ordinary one in between. */
static int store_binding(struct command_run *run, const S3__BucketEntry *entry, S3__Binding *binding)
{
    S3__BindBucket bind = S3__BIND_BUCKET__INIT;
    S3__Result *result = NULL;

    bind.binding = binding;
    bind.enables_implicit_dirs = binding != NULL && !run->options->sets_implicit_dirs;
    int rc = command_call(run, entry, S3_CALL(BIND_BUCKET, bind_bucket, &bind), &result);

    if (rc != 0 && result != NULL && result->error == S3_INVALID_BUCKET_STATE)
        bind.replaced = find_broken_binding(run, entry);
    if (bind.replaced != NULL)
        rc = command_call(run, entry, S3_CALL(BIND_BUCKET, bind_bucket, &bind), &result);
    if (rc == DFS_EBUSY && result != NULL)
        return command_fail(run, rc, "the bucket '%s' has objects or open uploads: only an empty one can serve files", entry->name);
    run->has_changed |= rc == 0;
    return rc;
}

int s3_binding_set(struct command_run *run, const S3__BucketEntry *entry, S3__Binding *binding)
{
    int rc = store_binding(run, entry, binding);

    if (rc == 0)
        rc = enable_buckets(run, binding);
    if (rc == 0)
        tool_complain(TOOL,
                      "warning: whoever may read the bucket '%s' can read the files of '%s', whatever their modes are, and its "
                      "owners can publish them",
                      entry->name, binding->name);
    return rc;
}

/* False: it has printed a warning.  Files that are removed need no abort. */
static bool abort_or_warn(struct command_run *run, struct bucket_client *b)
{
    struct journal_admin *admin = &run->client.admin;
    uint32_t timeout_ms = admin->timeout_ms;

    admin->timeout_ms = (uint32_t)min_u64(timeout_ms, ABORT_TIMEOUT_MS);
    int rc = bucket_client_call(b, &run->arena, S3_ABORT_ALL_UPLOADS, NULL);

    admin->timeout_ms = timeout_ms;
    if (rc == 0 || rc == S3_INVALID_BUCKET_STATE)
        return true;
    tool_complain(TOOL, "warning: " S3_UPLOADS_ARE_LEFT, b->bucket->entry->name, b->bucket->binding->name, admin->error);
    return false;
}

/* The first abort lets an interrupted command be repeated.  The second is for what clients have begun until every gateway knew. */
static int unbind(struct command_run *run, struct bucket_client *b)
{
    bool files_respond = abort_or_warn(run, b);
    int rc = store_binding(run, b->bucket->entry, NULL);

    if (rc == 0 && files_respond) {
        clock_sleep_ms(S3_CATALOG_SETTLE_MS);
        (void)abort_or_warn(run, b);
    }
    return rc;
}

int s3_binding_end(struct command_run *run, const S3__BucketEntry *entry)
{
    struct bucket_client bucket;
    int rc = bucket_client_open(&bucket, &run->client, &run->arena, entry);

    if (rc == 0 && bucket.bucket->binding != NULL) {
        rc = unbind(run, &bucket);
    } else if (rc == 0 && bucket.bucket->suspended_binding != NULL) {
        tool_complain(TOOL, "warning: " S3_UPLOADS_ARE_LEFT, entry->name, bucket.bucket->suspended_binding->name,
                      "its binding is suspended");
        rc = store_binding(run, entry, NULL);
    } else if (rc == 0) { /* an interrupted command may not have waited for the gateways */
        run->has_changed = true;
    }
    bucket_client_close(&bucket);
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

/* The rule is that of DeleteBucket in gateway/s3/api/buckets.c. */
int s3_binding_prepare_removal(struct command_run *run, const S3__BucketEntry *entry)
{
    S3__List list = S3__LIST__INIT;
    S3__Result *page = NULL;
    struct bucket_client bucket;
    int rc = bucket_client_open(&bucket, &run->client, &run->arena, entry);

    list.limit = 1;
    if (rc == 0 && bucket.bucket->binding != NULL)
        rc = bucket_client_call(&bucket, &run->arena, S3_CALL(LIST, list, &list), &page);
    if (rc == 0 && page != NULL && page->n_items == 0 && !run->options->dry_run)
        rc = bucket_client_call(&bucket, &run->arena, S3_ABORT_ALL_UPLOADS, NULL);
    bucket_client_close(&bucket);
    if (rc == S3_NO_SUCH_BUCKET || rc == S3_INVALID_BUCKET_STATE)
        return 0;
    if (rc != 0)
        return DFS_EUNAVAILABLE;
    if (page == NULL || page->n_items == 0)
        return 0;
    return command_fail(run, DFS_EBUSY, "the bucket '%s' serves the files of '%s': end that first, with -fs none", entry->name,
                        bucket.bucket->binding->name);
}
