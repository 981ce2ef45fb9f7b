/* Compares the keys by their ids, and the snapshots by their tags. */
#include "cli/restore/omissions.h"

#include <stdio.h>

#include "gateway/tools/fs/fs_pins.h"
#include "gateway/tools/journal/needles.h"
#include "needle/err.h"
#include "net/text/reporter.h"

struct key_comparison {
    uint64_t subvolume; /* in the backup, or 0 for all */
    Fs__Result present;
    size_t next; /* both lists are in the order of the ids */
    uint64_t missing;
};

struct plan_sets {
    const struct plan_table *present;
    struct plan_table active; /* those of them that belong to a subvolume outside the trash */
};

static const char *verb_of(const struct worker *w)
{
    return w->run->options->dry_run ? "would leave out" : "left out";
}

static int compare_key(void *arg, struct arena *a, struct saved_row row)
{
    struct key_comparison *c = arg;
    Fs__Key *key;
    int rc = saved_value_decode(row.value, a, &fs__key__descriptor, &key);

    if (rc != 0 || (c->subvolume != 0 && key->subvolume != c->subvolume))
        return rc;
    while (c->next < c->present.n_keys && c->present.keys[c->next]->id < key->id)
        c->next++;
    if (c->next == c->present.n_keys || c->present.keys[c->next]->id != key->id)
        c->missing++;
    return 0;
}

static bool is_original(const struct tree_copy *t)
{
    return t->target.id == t->source.system->entry->id && t->target.partition == t->source.system->entry->partition;
}

static int print_keys(struct worker *w, const struct tree_copy *t, uint64_t subvolume)
{
    struct key_comparison c = {.subvolume = subvolume};
    struct row_key k;

    if (is_original(t) && fs_admin_list_keys(&w->cluster, &t->target, 0, &c.present) != 0)
        return worker_call_failed(w);
    int rc = saved_map_each(t->source.rows, row_begin(&k, FS_ROW_KEY), compare_key, &c);

    if (rc == 0 && c.missing != 0)
        printf("%s %s of the backup; `dfs fs key new` gives hosts new ones\n", verb_of(w),
               phrase_count(c.missing, "key", "keys").text);
    return rc;
}

/* A subvolume that the restore creates has a new id, so the plan of its namesake in the trash does not apply to it. */
static int note_active(void *arg, const Fs__Subvolume *s)
{
    struct plan_sets *sets = arg;
    const struct snapshot_plan *plan = plan_table_find(sets->present, s->id);

    return plan != NULL && s->state == FS__STATE__ACTIVE ? plan_table_set(&sets->active, plan, 0) : 0;
}

static int print_plans(struct worker *w, const struct tree_copy *t, uint64_t subvolume, const struct plan_table *saved,
                       const struct plan_table *present)
{
    struct plan_sets sets = {.present = present};
    int rc = 0;

    if (present->summary.count != 0 && fs_admin_each_subvolume(&w->cluster, &t->target, "", note_active, &sets) != 0)
        rc = worker_call_failed(w);
    for (uint32_t i = 0; rc == 0 && i < saved->summary.count; i++) {
        const struct snapshot_plan *plan = &saved->v[i];
        bool applies = subvolume == 0 || plan == plan_table_plan_of(saved, subvolume);
        bool is_own = plan->scope != 0 && plan->scope != PLAN_EACH_SCOPE;

        if (applies && plan_table_find(is_own ? &sets.active : present, plan->scope) == NULL)
            printf("%s the snapshot plan %s of %s'%s', which `dfs fs set -snapshotPlan` sets again\n", verb_of(w),
                   plan_format(plan).text, plan->scope != 0 ? "a subvolume of " : "", t->source.system->entry->name);
    }
    plan_table_release(&sets.active);
    return rc;
}

static int print_snapshots(struct worker *w, const struct tree_copy *t, uint64_t subvolume)
{
    const Fs__Entry *entry = t->source.system->entry;
    struct partition_name name = partition_name(FS_SERVICE, entry->partition);
    const struct journal_root *saved = saved_journals_find_named(w->run->journals, name.text);
    struct root_read present = {.name = name.text};
    int rc = 0;

    if (saved == NULL)
        return 0;
    if (is_original(t) && journal_admin_read(&w->cluster.client.admin, &present) != 0)
        rc = worker_call_failed(w);
    for (uint32_t i = 0; rc == 0 && i < saved->pins.count; i++) {
        const struct journal_pin *pin = &saved->pins.v[i];
        const struct journal_pin *namesake = journal_pins_find(&present.root.pins, pin->name);
        struct fs_pin parsed;

        if (!fs_pin_parse(pin->name, &parsed) || (subvolume != 0 && parsed.subvolume != subvolume))
            continue;
        if (namesake == NULL || namesake->tag != pin->tag)
            printf("%s the snapshot '%s@%s', which only the restore of a whole cluster brings back\n", verb_of(w), entry->name,
                   pin->name);
    }
    if (rc == 0)
        rc = print_plans(w, t, subvolume, &saved->plans, &present.root.plans);
    root_read_release(&present);
    return rc;
}

int omissions_print(struct worker *w, const struct tree_copy *t, const Fs__Inode *top)
{
    if (top->id != FS_ROOT_ID && top->id != top->subvolume)
        return 0;
    int rc = print_keys(w, t, top->subvolume);
    if (rc != 0)
        return rc;
    return print_snapshots(w, t, top->subvolume);
}
