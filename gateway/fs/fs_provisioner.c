/* Applies one declaration at a time, with the procedures of `dfs fs create` and `dfs fs set`.
 *
 * An unchanged declaration writes nothing, and every call can be repeated, so gateways may start together or be killed at any step.
 * No call here removes a file system or a file. */
#include "gateway/fs/fs_provisioner.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/fs/admin/file_systems.h"
#include "gateway/journal/plan_change.h"
#include "gateway/service/provision_passes.h"
#include "needle/check.h"

#define CALL_TIMEOUT_MS 30000u

struct fs_provisioner {
    const struct journal_client *client;
    struct partitions *partitions;
    const struct fs_declarations *declared;
    struct provision_passes passes;
};

/* The other plan is set also if one is rejected. */
static void set_plans(struct fs_provisioner *p, const struct fs_declaration *d, const Fs__Entry *entry, uint64_t subvolumes)
{
    for (enum declared_plan i = 0; i < DECLARED_PLANS; i++) {
        struct plan_change change = {
            .plan = d->plans[i], .subvolumes = subvolumes, .is_confirmed = d->may_shorten_plans, .is_declared = true};
        char why[ERROR_LINE_MAX];

        snprintf(change.journal, sizeof change.journal, FS_SERVICE "/%u", entry->partition);
        int rc = d->sets_plan[i] ? plan_change_await(p->client, &change) : 0;

        p->passes.has_changed |= change.has_changed;
        if (change.needs_confirmation)
            snprintf(why, sizeof why, "cannot set its snapshot plan: %s; add `shortenPlan = true` to confirm that%s%s",
                     change.error, change.losses.len != 0 ? ". The snapshots are " : "",
                     change.losses.len != 0 ? change.losses.data : "");
        else if (rc != 0)
            snprintf(why, sizeof why, "cannot set its snapshot plan: %s",
                     change.error[0] != '\0' ? change.error : dfs_err_text(rc));
        if (rc != 0)
            provision_passes_report(&p->passes, d->where, why);
        text_release(&change.losses);
    }
}

/* ENOENT: it is not listed, or is not active. */
static int update(struct fs_provisioner *p, struct fs_caller c, const struct fs_declaration *d)
{
    Fs__SetQuota *set = FS_MESSAGE(SetQuota, set_quota, .bytes = d->quota_bytes, .files = d->quota_files);
    Fs__Entry *entry;
    Fs__Result *stored;
    int rc = fs_find_entry(c, d->name, &entry);

    if (rc != 0 || (rc = fs_read_file_system(c, entry, &stored)) != 0)
        return rc;
    if (stored->file_system->state != FS__STATE__ACTIVE)
        return error_line_set(c.error, ENOENT, "somebody keeps removing it");
    set->sets_bytes = d->sets_quota && stored->file_system->quota_bytes != d->quota_bytes;
    set->sets_files = d->sets_files && stored->file_system->quota_files != d->quota_files;
    if (set->sets_bytes || set->sets_files) {
        p->passes.has_changed = true;
        rc = fs_caller_call(c, entry, FS_CALL(SET_QUOTA, set_quota, set), NULL);
    }
    if (rc == 0)
        set_plans(p, d, entry, stored->counters->subvolumes);
    return rc;
}

static int create(struct fs_provisioner *p, struct fs_caller c, const struct fs_declaration *d)
{
    Fs__CreateFileSystem *new = FS_MESSAGE(CreateFileSystem, create_file_system, .uid = d->uid, .gid = d->gid,
                                           .quota_bytes = d->quota_bytes, .quota_files = d->quota_files);
    int rc = fs_create_file_system(c, d->name, new);

    if (rc == EEXIST) /* another gateway or an undo may have left other quotas */
        return update(p, c, d);
    if (rc == EMFILE) /* the command also frees the partitions of deleted file systems */
        return error_line_set(c.error, rc, "the list of file systems is full; run `dfs fs create` for it");
    if (rc != 0)
        return rc;
    p->passes.has_changed = true;
    set_plans(p, d, new->entry, 0);
    return 0;
}

static void apply(struct provision_passes *passes, uint32_t index)
{
    struct fs_provisioner *p = CONTAINER_OF(passes, struct fs_provisioner, passes);
    const struct fs_declaration *d = &p->declared->items[index];
    struct arena arena = {0};
    char error[ERROR_LINE_MAX];
    const struct fs_caller c = {.send = fs_caller_send_to_partitions,
                                .arg = p->partitions,
                                .loop = p->client->objects->loop,
                                .arena = &arena,
                                .error = error,
                                .timeout_ms = CALL_TIMEOUT_MS};

    passes->where = d->where;
    snprintf(passes->subject, sizeof passes->subject, "the file system '%s'", d->name);
    int rc = update(p, c, d);

    if (rc == ENOENT || rc == FS_OCCUPIED)
        rc = create(p, c, d);
    if (rc != 0)
        provision_passes_report(passes, d->where, error);
    arena_release(&arena);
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
    provision_passes_release(&p->passes);
    free(p);
}
