/* A binding takes a step in each service.  That of the bucket is the last, so a stored binding is known to be complete, and a
 * gateway that finds its declared one need not call the file systems.  The file system's step is permanent, so the bucket is first
 * checked as its holder will. */
#include "gateway/s3/admin/bindings.h"

#include <stdio.h>

#include "gateway/fs/admin/file_systems.h"
#include "gateway/s3/admin/buckets.h"
#include "gateway/s3/base/binding_rules.h"
#include "gateway/s3/base/catalog.h"
#include "net/sys/await.h"

#define ABORT_TIMEOUT_MS 10000u /* an outage of the file systems must not delay the end of a binding for long */

/* ---- finding the files ---- */

/* Whether the holder has said that something is not there.  After FS_OCCUPIED the list is corrected, and it may be. */
static bool is_absence(int rc)
{
    return rc > 0 && rc != FS_OCCUPIED;
}

static int find_file_system(struct fs_caller files, const char *name, Fs__Entry **out)
{
    Fs__Result *result = NULL;
    int rc = fs_find_entry(files, name, out);

    if (rc == DFS_ENOTFOUND)
        return error_line_set(files.error, rc,
                              "a bucket needs a gateway for file systems to serve files, and this cluster has none: add -fs to the "
                              "options of `dfs server`, or start `dfs fs`; then create the file system with `dfs fs create`");
    if (is_absence(rc))
        return error_line_set(files.error, ENOENT, "there is no file system '%s'; `dfs fs create` or -fs.provision creates one",
                              name);
    if (rc == 0)
        rc = fs_read_file_system(files, *out, &result);
    if (is_absence(rc) || (rc == 0 && result->file_system->state != FS__STATE__ACTIVE))
        return error_line_set(files.error, ENOENT, "the file system '%s' is removed, or is not completely created; see `dfs fs ls`",
                              name);
    return rc;
}

static int find_subvolume(struct fs_caller files, const Fs__Entry *entry, const char *name, S3__Binding *binding)
{
    Fs__GetXattr *get_mark = FS_MESSAGE(GetXattr, get_xattr, .name = fs_binary(BYTES_LIT(CLONE_MARK_XATTR)));
    Fs__Subvolume *subvolume = NULL;
    int rc = fs_find_subvolume(files, entry, name, &subvolume);

    if (is_absence(rc))
        return error_line_set(files.error, EINVAL, "there is no subvolume '%s'; `dfs fs create` creates one", binding->name);
    if (rc != 0)
        return rc;
    binding->subvolume = get_mark->inode = subvolume->id;
    rc = fs_caller_call(files, entry, FS_CALL(GET_XATTR, get_xattr, get_mark), NULL);
    if (rc == ENODATA)
        return 0;
    if (rc == 0)
        return error_line_set(files.error, EINVAL, "'%s' is a clone that is not complete yet", binding->name);
    if (is_absence(rc))
        return error_line_set(files.error, EINVAL, "cannot tell whether '%s' is a complete clone: %s", binding->name, strerror(rc));
    return rc;
}

int s3_admin_find_files(struct fs_caller files, const char *name, S3__Binding *out)
{
    const char *slash = strchr(name, '/');
    char file_system[FS_SYSTEM_NAME_MAX + 1];
    Fs__Entry *entry = NULL;

    snprintf(file_system, sizeof file_system, "%.*s", (int)strcspn(name, "/"), name);
    s3__binding__init(out);
    out->name = (char *)name;
    int rc = find_file_system(files, file_system, &entry);

    if (entry != NULL) {
        out->file_system = entry->id;
        out->partition = entry->partition;
    }
    return rc == 0 && slash != NULL ? find_subvolume(files, entry, slash + 1, out) : rc;
}

/* ---- binding ---- */

bool s3_admin_has_content(const S3__Usage *usage)
{
    return usage->objects != 0 || usage->uploads != 0;
}

/* One call replaces a binding whose files are removed, so that the bucket is never an ordinary one in between. */
static int check_present_binding(struct s3_caller c, const S3__Bucket *bucket, S3__BindBucket *bind)
{
    if (bucket->binding == NULL || s3_has_same_files(bind->binding, bucket->binding))
        return 0;
    if (s3_caller_call_in(c, bucket, S3_CALL(GET_USAGE, get_usage, &(S3__Empty)S3__EMPTY__INIT), NULL) != S3_INVALID_BUCKET_STATE)
        return error_line_set(c.error, S3_INVALID_BUCKET_STATE, S3_SERVES_OTHER_FILES);
    bind->replaced = bucket->binding;
    return 0;
}

static int check_bucket(struct s3_caller c, const S3__BucketEntry *entry, S3__BindBucket *bind)
{
    S3__Result *stored = NULL;
    int rc = s3_admin_read_bucket(c, entry, &stored);

    if (rc != 0 || (rc = check_present_binding(c, stored->bucket, bind)) != 0)
        return rc;
    if (s3_admin_has_content(stored->usage))
        return error_line_set(c.error, S3_BUCKET_NOT_EMPTY, "%s", s3_error_info(S3_BUCKET_NOT_EMPTY)->text);
    const char *objection = s3_objection_to_binding(stored->bucket);

    return objection != NULL ? error_line_set(c.error, S3_NOT_IMPLEMENTED, "%s", objection) : 0;
}

int s3_admin_bind(struct s3_caller c, struct fs_caller files, const S3__BucketEntry *entry, S3__BindBucket *bind)
{
    const S3__Binding *b = bind->binding;
    Fs__Entry *file_system = FS_MESSAGE(Entry, entry, .name = b->name, .id = b->file_system, .partition = b->partition);
    int rc = check_bucket(c, entry, bind);

    if (rc != 0)
        return rc;
    if (fs_enable_buckets(files, file_system) != 0)
        return error_line_take(c.error, DFS_EUNAVAILABLE, files.error);
    return s3_caller_call(c, entry, S3_CALL(BIND_BUCKET, bind_bucket, bind), NULL);
}

/* ---- ending a binding ---- */

static void warn_of_uploads(const S3__Bucket *bucket, const S3__Binding *binding, const char *cause, char warning[ERROR_LINE_MAX])
{
    error_line_set(warning, 0,
                   "cannot abort the open uploads of the bucket '%s', so any that it has count toward the quota of '%s' for up to "
                   "seven days, or until it is bound and unbound again: %s",
                   bucket->entry->name, binding->name, cause);
}

/* Files that are removed need no abort. */
static void abort_uploads(struct s3_caller c, const S3__Bucket *bucket, char warning[ERROR_LINE_MAX])
{
    c.timeout_ms = (uint32_t)min_u64(c.timeout_ms, ABORT_TIMEOUT_MS);
    int rc = s3_caller_call_in(c, bucket, S3_ABORT_ALL_UPLOADS, NULL);

    if (rc != 0 && rc != S3_INVALID_BUCKET_STATE)
        warn_of_uploads(bucket, bucket->binding, c.error, warning);
}

/* The first abort lets an interrupted procedure be repeated.  The second is for what clients have begun until every gateway knew.
 */
int s3_admin_unbind(struct s3_caller c, const S3__Bucket *bucket, char warning[ERROR_LINE_MAX])
{
    warning[0] = '\0';
    if (bucket->binding != NULL)
        abort_uploads(c, bucket, warning);
    else
        warn_of_uploads(bucket, bucket->suspended_binding, "its binding is suspended", warning);
    int rc = s3_caller_call(c, bucket->entry, S3_CALL(BIND_BUCKET, bind_bucket, &(S3__BindBucket)S3__BIND_BUCKET__INIT), NULL);

    if (rc == 0 && warning[0] == '\0') {
        await_sleep(c.loop, S3_CATALOG_SETTLE_MS);
        abort_uploads(c, bucket, warning);
    }
    return rc;
}
