/* A binding gives the files to everybody who has a right to the bucket.  Other files of the saved name may belong to another
 * tenant, and so may a bucket that this run has not created, so both are left to the operator. */
#include "cli/restore/file_bucket.h"

#include <stdio.h>

#include "gateway/s3/admin/bindings.h"
#include "needle/err.h"
#include "net/health/advice.h"

/* Returns ENOENT if the cluster does not have the files with these ids, and otherwise as the calls of fs_admin.h do. */
static int ask_for_files(struct fs_admin *a, const S3__Binding *binding)
{
    Fs__Entry *entry = FS_MESSAGE(Entry, entry, .name = binding->name, .id = binding->file_system, .partition = binding->partition);
    Fs__GetSubvolume *get = FS_MESSAGE(GetSubvolume, get_subvolume, .id = binding->subvolume);
    const char *slash = strchr(binding->name, '/');
    bool is_listed = false;
    Fs__Result *result;
    int rc = fs_admin_list_entries(a, &result);

    for (size_t i = 0; rc == 0 && i < result->n_file_systems; i++)
        is_listed |= result->file_systems[i]->id == entry->id && result->file_systems[i]->partition == entry->partition;
    if (rc == DFS_ENOTFOUND || (rc == 0 && !is_listed))
        return ENOENT;
    if (rc == 0)
        rc = fs_admin_get_file_system(a, entry, &result);
    if (rc == 0 && (result->file_system->state != FS__STATE__ACTIVE || !result->file_system->has_buckets))
        return ENOENT;
    if (rc != 0 || binding->subvolume == 0)
        return rc;
    rc = fs_admin_call(a, entry, FS_CALL(GET_SUBVOLUME, get_subvolume, get), &result);
    if (rc != 0)
        return rc;
    const Fs__Subvolume *found = result->n_subvolumes == 1 ? result->subvolumes[0] : NULL;

    return found != NULL && found->state == FS__STATE__ACTIVE && slash != NULL && strcmp(found->name, slash + 1) == 0 ? 0 : ENOENT;
}

static int find_files(struct worker *w, const S3__Binding *binding, bool *exist)
{
    struct worker files;
    int rc = worker_open(&files, w->run, FS_SERVICE);

    if (rc == 0)
        rc = ask_for_files(&files.cluster, binding);
    *exist = rc == 0;
    if (rc != 0 && rc != ENOENT)
        rc = worker_fail(w, "cannot look for the files of '%s': %s", binding->name, files.cluster.client.admin.error);
    worker_close(&files);
    return rc == ENOENT ? 0 : rc;
}

static int bind_bucket(struct worker *w, const struct bucket_copy *b)
{
    S3__Binding binding = *b->source->binding;
    S3__BindBucket bind = S3__BIND_BUCKET__INIT;
    struct worker files;

    binding.bound_ms = max_u64(binding.bound_ms, 1); /* it decides which ACLs of release 0.7.0 apply, and 0 would mean now */
    bind.binding = &binding;
    if (w->run->options->dry_run) {
        printf("would bind it to the files of '%s'\n", binding.name);
        return 0;
    }
    int rc = worker_open(&files, w->run, FS_SERVICE);

    if (rc != 0)
        rc = worker_fail(w, "cannot reach the files of '%s': %s", binding.name, files.cluster.client.admin.error);
    else if (s3_admin_bind(holder_caller(&w->cluster.client, &w->arena), fs_admin_caller(&files.cluster), b->target->entry,
                           &bind) != 0)
        rc = worker_call_failed(w);
    worker_close(&files);
    if (rc != 0)
        return rc;
    printf("the bucket '%s' serves the files of '%s' again\n", b->to.bucket, binding.name);
    return 0;
}

/* A bucket that is bound to files of the saved name is as it was saved, also if those were restored under other ids. */
static int check_binding(struct worker *w, const struct bucket_copy *b, const S3__Binding *saved)
{
    const S3__Binding *present = b->target->binding;
    bool files_exist = false;

    if (strcmp(present->name, saved->name) != 0)
        return worker_reject(w, "it serves the files of '%s', and in the backup those of '%s'", present->name, saved->name);
    int rc = find_files(w, present, &files_exist);

    if (rc == 0 && !files_exist)
        return worker_reject(w, "the files that it serves are gone: restore fs://%s, and then run: %s", saved->name,
                             advice_command("dfs s3 bucket %s -fs %s", b->to.bucket, saved->name).text);
    if (rc == 0)
        printf("the bucket '%s' still serves the files of '%s'\n", b->to.bucket, saved->name);
    return rc;
}

int file_bucket_restore(struct worker *w, struct bucket_copy *b)
{
    bool is_suspended = b->source->binding == NULL;
    const S3__Binding *saved = file_bucket_binding(b->source);
    bool files_exist = false;

    if (w->run->options->collection[0] != '\0')
        return worker_reject(w, "this bucket served the files of '%s', so it takes no -collection", saved->name);
    int rc = find_files(w, saved, &files_exist);

    if (rc == 0)
        rc = bucket_copy_open_target(w, b);
    if (rc != 0)
        return rc;
    if (b->is_created && files_exist && !is_suspended)
        rc = bind_bucket(w, b);
    else if (b->target->binding != NULL)
        rc = check_binding(w, b, saved);
    else
        rc = worker_reject(w, "the bucket is not bound, because %s; to let it serve the present files of '%s', run: %s",
                           !files_exist   ? "the files that it served are gone"
                           : is_suspended ? "a restore had suspended its binding"
                                          : "it existed already",
                           saved->name, advice_command("dfs s3 bucket %s -fs %s", b->to.bucket, saved->name).text);
    if (rc == 0)
        printf("its objects are files: restore them with the address fs://%s\n", saved->name);
    return rc;
}
