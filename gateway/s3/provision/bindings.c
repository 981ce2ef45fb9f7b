/* Binds a declared bucket to its files, with the checks of `dfs s3 bucket -fs`.  Unlike that command, it stores the binding last.
 * A stored one is then known to be complete, so later starts do not depend on the gateways for file systems. */
#include <stdio.h>

#include "gateway/fs/base/call.h"
#include "gateway/s3/base/binding_rules.h"
#include "gateway/s3/provision/steps.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define CALL_TIMEOUT_MS 5000u /* an outage of the file systems must not hold up the other declarations for long */
#define NOT_EMPTY       "it has objects or open uploads, and only an empty bucket can serve files"

/* The file systems may be starting and provisioning at the same time. */
static void wait_or_fail(struct provisioner *p, const char *why)
{
    if (!provision_await_gateways(p))
        provision_fail(p, why);
}

static void on_response(struct partition_call *call, int rc, struct bytes response)
{
    struct provisioner *p = CONTAINER_OF(call, struct provisioner, file_call);
    const Fs__Result *result = rc == 0 ? arena_unpack(&p->arena, &fs__result__descriptor, response) : NULL;

    if (rc == DFS_ETIMEOUT)
        provision_fail(p, call->error);
    else if (rc != 0)
        wait_or_fail(p, call->error);
    else if (result == NULL)
        provision_fail(p, dfs_err_text(p->arena.failed ? DFS_ENOMEM : DFS_EPROTO));
    else
        p->next_for_files(p, result);
}

/* Calls the file system once its entry has been found, and the first partition before. */
static void call_files(struct provisioner *p, Fs__Call *call, provision_file_step *next)
{
    const struct bucket_holders holders = s3_holders_of(p->gateway);
    uint64_t now_ns = clock_wall_ns();

    call->file_system = p->progress.binding.file_system;
    call->time_s = (int64_t)(now_ns / NS_PER_S);
    call->time_ns = (uint32_t)(now_ns % NS_PER_S);
    p->next_for_files = next;
    p->file_call = (struct partition_call){.index = p->progress.binding.partition,
                                           .request = arena_pack(&p->arena, &call->base),
                                           .changes = fs_call_changes(call),
                                           .timeout_ms = CALL_TIMEOUT_MS,
                                           .done = on_response};
    int rc = p->file_call.request.p != NULL ? bucket_holders_open_file_systems(holders) : DFS_ENOMEM;

    if (rc == 0)
        rc = partition_start(*holders.file_systems, &p->file_call);
    if (rc != 0)
        provision_fail(p, dfs_err_text(rc));
}

/* ---- finding the files ---- */

static void note_found(struct provisioner *p)
{
    p->progress.has_found_files = true;
    provision_again(p, NULL);
}

static void on_clone_mark(struct provisioner *p, const Fs__Result *result)
{
    if (result->error == ENODATA)
        note_found(p);
    else
        provision_fail(p, result->error == 0 ? "its subvolume is a clone that is not complete yet" : strerror((int)result->error));
}

static void on_subvolume(struct provisioner *p, const Fs__Result *result)
{
    if (result->error != 0 || result->n_subvolumes != 1) {
        provision_fail(p, "its subvolume does not exist; `dfs fs create` creates one");
        return;
    }
    p->progress.binding.subvolume = result->subvolumes[0]->id;
    Fs__GetXattr *get =
        FS_MESSAGE(GetXattr, get_xattr, .inode = p->progress.binding.subvolume, .name = fs_binary(BYTES_LIT(CLONE_MARK_XATTR)));

    call_files(p, FS_CALL(GET_XATTR, get_xattr, get), on_clone_mark);
}

static void on_file_system(struct provisioner *p, const Fs__Result *result)
{
    char *slash = strchr(p->item->files, '/');

    if (result->error != 0 || result->file_system == NULL || result->file_system->state != FS__STATE__ACTIVE)
        wait_or_fail(p, "its file system is removed, or is not completely created; see `dfs fs ls`");
    else if (slash == NULL)
        note_found(p);
    else
        call_files(p, FS_CALL(GET_SUBVOLUME, get_subvolume, FS_MESSAGE(GetSubvolume, get_subvolume, .name = slash + 1)),
                   on_subvolume);
}

static void on_entry(struct provisioner *p, const Fs__Result *result)
{
    if (result->error != 0 || result->entry == NULL) {
        wait_or_fail(p, "its file system does not exist; `dfs fs create` or -fs.provision creates one");
        return;
    }
    p->progress.binding.file_system = result->entry->id;
    p->progress.binding.partition = result->entry->partition;
    call_files(p, FS_CALL(GET_FILE_SYSTEM, get_file_system, FS_MESSAGE(GetFileSystem, get_file_system)), on_file_system);
}

static void on_file_gateways(struct provisioner *p, const Fs__Result *result)
{
    char name[FS_SYSTEM_NAME_MAX + 1];

    if (!result->all_serve_objects) {
        wait_or_fail(p, "a file system gateway of an earlier release cannot serve a bucket: upgrade all gateways");
        return;
    }
    snprintf(name, sizeof name, "%.*s", (int)strcspn(p->item->files, "/"), p->item->files);
    call_files(p, FS_CALL(GET_ENTRY, get_entry, FS_MESSAGE(GetEntry, get_entry, .name = name)), on_entry);
}

static void on_s3_gateways(struct provisioner *p, const S3__Result *result)
{
    if (result->all_serve_files)
        call_files(p, FS_CALL(CHECK_GATEWAYS, check_gateways, FS_MESSAGE(CheckGateways, check_gateways)), on_file_gateways);
    else
        wait_or_fail(p, "an S3 gateway of an earlier release cannot serve files: upgrade all gateways");
}

/* ---- the bucket ---- */

static bool names_files(const struct s3_declaration *d)
{
    return d->files != NULL && d->files[0] != '\0';
}

/* `usage` may be NULL. */
static bool has_content(const S3__Usage *usage)
{
    return usage != NULL && (usage->objects != 0 || usage->uploads != 0);
}

static void store_binding(struct provisioner *p, S3__Binding *binding, provision_step *next)
{
    S3__BindBucket bind = S3__BIND_BUCKET__INIT;

    bind.binding = binding;
    provision_call(p, p->entry, S3_CALL(BIND_BUCKET, bind_bucket, &bind), S3_OK, next);
}

bool provision_prepare_binding(struct provisioner *p, const S3__Bucket *stored, const S3__Usage *usage)
{
    const S3__Binding *present = stored != NULL ? stored->binding : NULL;

    if (p->item->files == NULL || strcmp(p->item->files, present != NULL ? present->name : "") == 0) {
        p->progress.has_found_files = false; /* another gateway may have bound it meanwhile */
        return false;
    }
    if (p->progress.has_found_files)
        return false;
    p->where = p->item->files_where;
    if (!names_files(p->item)) {
        store_binding(p, NULL, provision_again);
    } else if (present != NULL) {
        provision_fail(p, "it serves other files; end that first, with `fs = none`");
    } else if (has_content(usage)) {
        provision_fail(p, NOT_EMPTY);
    } else {
        s3__binding__init(&p->progress.binding);
        p->progress.binding.name = p->item->files;
        provision_call(p, NULL, S3_CALL(CHECK_GATEWAYS, check_gateways, &(S3__Empty)S3__EMPTY__INIT), S3_NOT_IMPLEMENTED,
                       on_s3_gateways);
    }
    return true;
}

static void on_enabled(struct provisioner *p, const Fs__Result *result)
{
    if (result->error == 0)
        store_binding(p, &p->progress.binding, provision_finish);
    else
        provision_fail(p, strerror((int)result->error));
}

/* The new format of the file system ends downgrades, so it is not set for a bucket whose holder would reject the binding. */
static void on_final_settings(struct provisioner *p, const S3__Result *result)
{
    const char *why = result->bucket != NULL ? s3_objection_to_binding(result->bucket) : dfs_err_text(DFS_EPROTO);

    if (why != NULL)
        provision_fail(p, why);
    else if (has_content(result->usage))
        provision_fail(p, NOT_EMPTY);
    else
        call_files(p, FS_CALL(ENABLE_BUCKETS, enable_buckets, FS_MESSAGE(EnableBuckets, enable_buckets)), on_enabled);
}

void provision_complete_binding(struct provisioner *p)
{
    if (!p->progress.has_found_files || p->progress.has_failed) {
        provision_finish(p, NULL);
        return;
    }
    p->where = p->item->files_where;
    provision_call(p, p->entry, S3_CALL(GET_BUCKET, get_bucket, &(S3__Empty)S3__EMPTY__INIT), S3_OK, on_final_settings);
}
