/* Reads the plans from the root of the file system's partition, and changes them there. */
#include "cli/fs/fs_plans.h"

#include <stdio.h>

#include "cli/journal/plan_option.h"
#include "gateway/tools/journal/needles.h"
#include "needle/err.h"

/* A partition that was never created has no plans.  The caller zeroes *r, and releases it after any outcome. */
static int read_plans(struct fs_admin *a, const Fs__Entry *entry, struct root_read *r)
{
    struct partition_name name = partition_name(FS_SERVICE, entry->partition);

    r->name = name.text;
    int rc = journal_admin_read(&a->client.admin, r);

    r->name = NULL;
    return rc == DFS_ENOTFOUND && r->reg.id == 0 ? 0 : rc;
}

int fs_plan_set(struct fs_admin *a, const struct tool_options *o, const char *name, const char *directory, uint64_t scope)
{
    char subject[FS_SYSTEM_NAME_MAX + 1 + FS_SUBVOLUME_NAME_MAX + 1];
    Fs__Entry *entry;
    Fs__Result *found;

    if (o->snapshot_plan[0] == '\0')
        return 0;
    int rc = fs_admin_get_entry(a, name, &entry);

    if (rc == 0)
        rc = fs_admin_require_active(a, entry);
    if (rc == 0)
        rc = fs_admin_get_file_system(a, entry, &found);
    if (rc != 0)
        return rc;
    struct plan_change change = {.plan.scope = scope, .subvolumes = found->counters->subvolumes};

    snprintf(change.journal, sizeof change.journal, "%s", partition_name(FS_SERVICE, entry->partition).text);
    snprintf(subject, sizeof subject, "%s%s%s", name, scope != 0 ? "/" : "", directory);
    return plan_option_apply(&a->client.admin, o, subject, &change);
}

/* ---- listing ---- */

struct listing {
    const struct plan_table *plans;
    const char *name;
    struct jsonw *json;
    bool prints;
};

static void list_plan(const struct listing *l, uint64_t scope, const char *directory)
{
    const struct snapshot_plan *plan = plan_table_find(l->plans, scope);

    if (plan == NULL)
        return;
    jsonw_object(l->json);
    jsonw_put_str(l->json, "Subvolume", directory);
    jsonw_put_str(l->json, "Plan", plan_format(plan).text);
    jsonw_object_end(l->json);
    if (l->prints)
        printf("  %-10s %s, for %s%s%s\n", "plan", plan_format(plan).text, l->name, scope != 0 ? "/" : "", directory);
}

static int list_subvolume(void *listing, const Fs__Subvolume *s)
{
    if (s->state == FS__STATE__ACTIVE)
        list_plan(listing, s->id, s->name);
    return 0;
}

static bool has_own_plans(const struct plan_table *plans)
{
    for (uint32_t i = 0; i < plans->summary.count; i++)
        if (plans->v[i].scope != 0 && plans->v[i].scope != PLAN_EACH_SCOPE)
            return true;
    return false;
}

int fs_plans_describe(struct fs_admin *a, const Fs__Entry *entry, const Fs__Subvolume *only, struct jsonw *json, bool prints)
{
    struct root_read read = {0};
    struct listing l = {.plans = &read.root.plans, .name = entry->name, .json = json, .prints = prints};
    int rc = read_plans(a, entry, &read);

    jsonw_put_array(json, "SnapshotPlans");
    list_plan(&l, 0, "");
    if (only == NULL || plan_table_find(l.plans, only->id) == NULL)
        list_plan(&l, PLAN_EACH_SCOPE, "*");
    if (only != NULL)
        list_plan(&l, only->id, only->name);
    else if (rc == 0 && has_own_plans(l.plans))
        rc = fs_admin_each_subvolume(a, entry, "", list_subvolume, &l);
    jsonw_array_end(json);
    root_read_release(&read);
    return rc;
}

/* ---- the removal of a file system ---- */

int fs_plans_require_none(struct fs_admin *a, const Fs__Entry *entry)
{
    struct root_read read = {0};
    int rc = read_plans(a, entry, &read);
    bool has_whole = plan_table_find(&read.root.plans, 0) != NULL;

    if (rc == 0 && (has_whole || plan_table_find(&read.root.plans, PLAN_EACH_SCOPE) != NULL))
        rc = fs_admin_fail(a, EEXIST, "the file system '%s' has a snapshot plan: run `dfs fs set '%s%s' -snapshotPlan none` first",
                           entry->name, entry->name, has_whole ? "" : FS_EACH_SUBVOLUME);
    root_read_release(&read);
    return rc;
}

/* The state is read after the plans, so none of them belongs to a file system that has got the partition since. */
int fs_plans_drop_stale(struct fs_admin *a, const Fs__Entry *entry)
{
    struct root_read read = {0};
    Fs__Result *found;
    int rc = read_plans(a, entry, &read);

    for (uint32_t i = 0; rc == 0 && i < read.root.plans.summary.count; i++) {
        struct journal_request none = {.kind = JOURNAL_REQUEST_PLAN, .name = "none", .value = read.root.plans.v[i].scope};

        rc = fs_admin_get_file_system(a, entry, &found);
        if (rc == 0 && found->file_system->state == FS__STATE__SWEPT)
            rc = journal_admin_apply(&a->client.admin, read.reg.id, &none);
    }
    root_read_release(&read);
    return rc;
}
