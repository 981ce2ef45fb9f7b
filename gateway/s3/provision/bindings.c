/* Binds a declared bucket to its files, with the checks of `dfs s3 bucket -fs`.  Unlike that command, it stores the binding last.
 * A stored one is then known to be complete, so later starts do not depend on the gateways for file systems. */
#include "gateway/fs/base/call.h"
#include "gateway/s3/base/binding_rules.h"
#include "gateway/s3/provision/steps.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/health/advice.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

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
        wait_or_fail(p, rc == DFS_ENOTFOUND ? BINDING_NEEDS_GATEWAY : call->error);
    else if (result == NULL)
        provision_fail(p, dfs_err_text(p->arena.failed ? DFS_ENOMEM : DFS_EPROTO));
    else
        p->next_for_files(p, result);
}

/* Calls the file system once its entry has been found, and the first partition before. */
static void call_files(struct provisioner *p, Fs__Call *call, provision_file_step *next)
{
    const struct bucket_holders holders = s3_holders_of(p->gateway);
    const S3__Binding *binding = &p->progress.search.binding;

    call->file_system = binding->file_system;
    fs_call_set_time(call, clock_wall_ns());
    p->next_for_files = next;
    p->file_call = (struct partition_call){.index = binding->partition,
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

static void on_search_result(struct provisioner *p, const Fs__Result *result)
{
    struct binding_search *s = &p->progress.search;

    if (!binding_search_take(s, result)) {
        if (s->is_temporary)
            wait_or_fail(p, s->objection);
        else
            provision_fail(p, s->objection);
    } else if (s->step != BINDING_FOUND) {
        call_files(p, binding_search_call(s), on_search_result);
    } else {
        p->progress.has_found_files = true;
        provision_again(p, NULL);
    }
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
    bind.enables_implicit_dirs = binding != NULL && p->item->settings[S3__SETTING__IMPLICIT_DIRS] == NULL;
    provision_call(p, p->entry, S3_CALL(BIND_BUCKET, bind_bucket, &bind), S3_OK, next);
}

/* The binding ends in any case, because the file systems may be down permanently. */
static void on_uploads_aborted(struct background_call *call, struct background_outcome *outcome)
{
    struct provisioner *p = CONTAINER_OF(call, struct provisioner, abort_call);
    const char *cause = NULL;

    if (outcome->rc != 0)
        cause = outcome->error;
    else if (outcome->result->error != S3_OK && outcome->result->error != S3_INVALID_BUCKET_STATE) /* removed files need no abort */
        cause = s3_error_info(outcome->result->error)->text;
    if (cause != NULL)
        log_warning(S3_UPLOADS_ARE_LEFT, p->entry->name, p->unbound->binding->name, cause);
    store_binding(p, NULL, provision_again);
}

static void end_binding(struct provisioner *p, const S3__Bucket *stored)
{
    p->unbound = provision_keep(p, stored->entry != NULL ? &stored->base : NULL);
    if (p->unbound == NULL)
        return;
    p->entry = p->unbound->entry;
    p->abort_call.done = on_uploads_aborted;
    int rc = background_call_start_in(&p->abort_call, p->gateway, p->unbound, S3_ABORT_ALL_UPLOADS, CALL_TIMEOUT_MS);

    if (rc != 0)
        provision_fail(p, dfs_err_text(rc));
}

static void reject_suspended(struct provisioner *p)
{
    const char *why = arena_printf(&p->arena, "a restore has suspended its binding. Review its settings and files, and run: %s",
                                   advice_command("dfs s3 bucket %s -fs %s", p->item->bucket, p->item->files).text);

    provision_fail(p, why != NULL ? why : dfs_err_text(DFS_ENOMEM));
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
    if (present != NULL && !names_files(p->item)) {
        end_binding(p, stored);
    } else if (present != NULL) {
        provision_fail(p, "it serves other files; end that first, with `fs = none`");
    } else if (stored != NULL && stored->suspended_binding != NULL) {
        reject_suspended(p);
    } else if (has_content(usage)) {
        provision_fail(p, NOT_EMPTY);
    } else {
        binding_search_begin(&p->progress.search, p->item->files);
        call_files(p, binding_search_call(&p->progress.search), on_search_result);
    }
    return true;
}

static void on_enabled(struct provisioner *p, const Fs__Result *result)
{
    if (result->error == 0)
        store_binding(p, &p->progress.search.binding, provision_finish);
    else
        provision_fail(p, strerror((int)result->error));
}

/* EnableBuckets is permanent, so it is not sent for a bucket whose holder would reject the binding. */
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
