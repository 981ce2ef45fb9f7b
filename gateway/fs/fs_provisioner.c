/* Applies one declaration at a time, with the calls that net/pb/fs.proto gives for `dfs fs create` and `dfs fs set`.
 *
 * An unchanged declaration writes nothing, and every call can be repeated, so gateways may start together or be killed at any step.
 * No call here removes a file system or a file. */
#include "gateway/fs/fs_provisioner.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/fs/base/call.h"
#include "gateway/journal/plan_change.h"
#include "gateway/service/arena.h"
#include "gateway/service/provision_passes.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define CALL_TIMEOUT_MS 30000u

typedef void step(struct fs_provisioner *p, const Fs__Result *result);

struct fs_provisioner {
    const struct journal_client *client;
    struct partitions *partitions;
    const struct fs_declarations *declared;
    struct provision_passes passes;

    /* The declaration at passes.position. */
    const struct fs_declaration *item;
    struct arena arena; /* has its calls and their results */
    Fs__Entry *entry;   /* NULL while it has none */
    uint64_t subvolumes;
    enum declared_plan next_plan;
    struct plan_change change;

    struct partition_call call;
    int expected; /* the only error that `next` handles itself */
    step *next;
};

/* ---- calls ---- */

static void fail(struct fs_provisioner *p, const char *why)
{
    provision_passes_report(&p->passes, p->item->where, why);
    provision_passes_finish(&p->passes);
}

/* The command also frees the partitions of deleted file systems, and corrects the list. */
static const char *explain(int error)
{
    if (error == EMFILE || error == FS_OCCUPIED)
        return "the list of file systems is full or outdated; run `dfs fs create` for it";
    return error == ENOSPC ? "the cluster is full; see `dfs status`" : strerror(error);
}

static void on_response(struct partition_call *call, int rc, struct bytes response)
{
    struct fs_provisioner *p = CONTAINER_OF(call, struct fs_provisioner, call);
    const Fs__Result *result = rc == 0 ? arena_unpack(&p->arena, &fs__result__descriptor, response) : NULL;

    if (rc != 0)
        fail(p, call->error);
    else if (result == NULL)
        fail(p, dfs_err_text(p->arena.failed ? DFS_ENOMEM : DFS_EPROTO));
    else if (result->error != 0 && (int)result->error != p->expected)
        fail(p, explain((int)result->error));
    else
        p->next(p, result);
}

/* entry: the file system that is called, or NULL for the list of them. */
static void start_call(struct fs_provisioner *p, const Fs__Entry *entry, Fs__Call *call, int expected, step *next)
{
    call->file_system = entry != NULL ? entry->id : 0;
    fs_call_set_time(call, clock_wall_ns());
    p->expected = expected;
    p->next = next;
    p->call = (struct partition_call){.index = entry != NULL ? entry->partition : 0,
                                      .request = arena_pack(&p->arena, &call->base),
                                      .changes = fs_call_changes(call),
                                      .timeout_ms = CALL_TIMEOUT_MS,
                                      .done = on_response};
    int rc = p->call.request.p != NULL ? partition_start(p->partitions, &p->call) : DFS_ENOMEM;

    if (rc != 0)
        fail(p, dfs_err_text(rc));
}

/* False after fail(). */
static bool keep_entry(struct fs_provisioner *p, const Fs__Result *result)
{
    p->entry = result->entry;
    if (p->entry == NULL)
        fail(p, dfs_err_text(DFS_EPROTO));
    return p->entry != NULL;
}

/* ---- one file system ---- */

static void set_next_plan(struct fs_provisioner *p);

/* The other plan is set also if this one is rejected. */
static void on_plan_set(struct plan_change *change, int rc)
{
    struct fs_provisioner *p = change->arg;
    char why[JOURNAL_ERROR_MAX + 128];

    p->passes.has_changed |= change->has_changed;
    snprintf(why, sizeof why, "cannot set its snapshot plan: %s%s", change->error,
             change->needs_confirmation ? "; add `shortenPlan = true` to confirm that" : "");
    if (rc != 0)
        provision_passes_report(&p->passes, p->item->where, why);
    set_next_plan(p);
}

static void set_next_plan(struct fs_provisioner *p)
{
    const struct fs_declaration *d = p->item;

    while (p->next_plan < DECLARED_PLANS && !d->sets_plan[p->next_plan])
        p->next_plan++;
    if (p->next_plan == DECLARED_PLANS) {
        provision_passes_finish(&p->passes);
        return;
    }
    p->change = (struct plan_change){.plan = d->plans[p->next_plan++],
                                     .subvolumes = p->subvolumes,
                                     .may_shorten = d->may_shorten_plans,
                                     .arg = p,
                                     .done = on_plan_set};
    snprintf(p->change.journal, sizeof p->change.journal, FS_SERVICE "/%u", p->entry->partition);
    int rc = plan_change_start(p->client, &p->change);

    if (rc != 0)
        fail(p, dfs_err_text(rc));
}

static void on_written(struct fs_provisioner *p, const Fs__Result *result)
{
    (void)result;
    p->passes.has_changed = true;
    set_next_plan(p);
}

static void compare_quotas(struct fs_provisioner *p, const Fs__FileSystem *stored)
{
    const struct fs_declaration *d = p->item;
    Fs__SetQuota *set = FS_MESSAGE(SetQuota, set_quota, .bytes = d->quota_bytes, .files = d->quota_files);

    set->sets_bytes = d->sets_quota && stored->quota_bytes != d->quota_bytes;
    set->sets_files = d->sets_files && stored->quota_files != d->quota_files;
    if (set->sets_bytes || set->sets_files)
        start_call(p, p->entry, FS_CALL(SET_QUOTA, set_quota, set), 0, on_written);
    else
        set_next_plan(p);
}

static void start_again(struct fs_provisioner *p, const Fs__Result *result)
{
    (void)result;
    provision_passes_repeat(&p->passes, 0);
}

/* FS_REMOVED: a removal was interrupted before it had freed the name.  With a generation, this call has completed an interrupted
 * undo.  Either that or another gateway may have left other quotas. */
static void on_created(struct fs_provisioner *p, const Fs__Result *result)
{
    Fs__RemoveEntry *remove = FS_MESSAGE(RemoveEntry, remove_entry, .entry = p->entry);

    if (result->error == FS_REMOVED)
        start_call(p, NULL, FS_CALL(REMOVE_ENTRY, remove_entry, remove), 0, start_again);
    else if (result->existed || p->entry->generation != 0)
        start_again(p, NULL);
    else
        on_written(p, result);
}

static void on_entry_added(struct fs_provisioner *p, const Fs__Result *result)
{
    const struct fs_declaration *d = p->item;

    if (!keep_entry(p, result))
        return;
    Fs__CreateFileSystem *create = FS_MESSAGE(CreateFileSystem, create_file_system, .entry = p->entry, .uid = d->uid, .gid = d->gid,
                                              .quota_bytes = d->quota_bytes, .quota_files = d->quota_files, .format = FS_FORMAT_3);

    start_call(p, p->entry, FS_CALL(CREATE_FILE_SYSTEM, create_file_system, create), FS_REMOVED, on_created);
}

static void create(struct fs_provisioner *p)
{
    Fs__AddEntry *add = FS_MESSAGE(AddEntry, add_entry, .name = p->item->name);

    start_call(p, NULL, FS_CALL(ADD_ENTRY, add_entry, add), EEXIST, on_entry_added);
}

static void on_file_system(struct fs_provisioner *p, const Fs__Result *result)
{
    p->subvolumes = result->counters != NULL ? result->counters->subvolumes : 0;
    if (result->file_system == NULL)
        fail(p, dfs_err_text(DFS_EPROTO));
    else if (result->file_system->state == FS__STATE__ACTIVE)
        compare_quotas(p, result->file_system);
    else
        create(p);
}

static void on_entry(struct fs_provisioner *p, const Fs__Result *result)
{
    Fs__GetFileSystem *get = FS_MESSAGE(GetFileSystem, get_file_system);

    if (result->error == ENOENT)
        create(p);
    else if (keep_entry(p, result))
        start_call(p, p->entry, FS_CALL(GET_FILE_SYSTEM, get_file_system, get), 0, on_file_system);
}

/* ---- the passes ---- */

static void apply(struct provision_passes *passes)
{
    struct fs_provisioner *p = CONTAINER_OF(passes, struct fs_provisioner, passes);

    arena_release(&p->arena);
    p->entry = NULL;
    p->subvolumes = 0;
    p->next_plan = 0;
    p->item = &p->declared->items[passes->position];
    passes->where = p->item->where;
    snprintf(passes->subject, sizeof passes->subject, "the file system '%s'", p->item->name);
    start_call(p, NULL, FS_CALL(GET_ENTRY, get_entry, FS_MESSAGE(GetEntry, get_entry, .name = p->item->name)), ENOENT, on_entry);
}

int fs_provisioner_new(const struct journal_client *client, struct partitions *partitions, const struct fs_declarations *declared,
                       struct fs_provisioner **out)
{
    struct fs_provisioner *p = calloc(1, sizeof *p);

    if (p == NULL)
        return DFS_ENOMEM;
    p->client = client;
    p->partitions = partitions;
    p->declared = declared;
    p->passes.apply = apply;
    int rc = provision_passes_init(&p->passes, client->objects->loop, declared->count);

    if (rc != 0) {
        free(p);
        return rc;
    }
    provision_passes_start(&p->passes);
    *out = p;
    return 0;
}

void fs_provisioner_free(struct fs_provisioner *p)
{
    if (p == NULL)
        return;
    partition_cancel(&p->call);
    plan_change_cancel(&p->change);
    provision_passes_release(&p->passes);
    arena_release(&p->arena);
    free(p);
}
