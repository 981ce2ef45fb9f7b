/* Creates, lists, changes and removes subvolumes.  A command that was killed can be run again. */
#include "cli/fs/fs_subvolumes.h"

#include "cli/admin/limit_options.h"
#include "cli/admin/tool_run.h"
#include "cli/fs/fs_buckets.h"
#include "cli/fs/fs_placement.h"
#include "cli/fs/fs_plans.h"
#include "cli/fs/fs_snapshots.h"
#include "cli/fs/fs_usage.h"
#include "gateway/tools/fs/unfinished_clone.h"
#include "needle/err.h"
#include "net/text/reporter.h"

struct subvolume_table {
    struct command_run *run;
    struct table table;
};

static struct fs_usage usage_of(const Fs__Subvolume *s)
{
    return (struct fs_usage){.name = s->name,
                             .state = s->state,
                             .created_ms = s->created_ms,
                             .removed_ms = s->removed_ms,
                             .quota_bytes = s->quota_bytes,
                             .quota_files = s->quota_files,
                             .limit = {s->rate_bytes, s->iops},
                             .placement = s->placement,
                             .counters = s->counters};
}

static int find(struct command_run *run, Fs__Entry **entry, Fs__Subvolume **out)
{
    int rc = fs_admin_get_entry(&run->admin, run->name, entry);

    if (rc != 0)
        return rc;
    return fs_admin_get_subvolume(&run->admin, *entry, run->subvolume, out);
}

static struct served_files files_of(struct command_run *run, const Fs__Entry *entry, const Fs__Subvolume *s)
{
    return (struct served_files){.admin = &run->admin, .options = run->options, .entry = entry, .subvolume = s->id};
}

int subvolume_show(struct command_run *run)
{
    Fs__Entry *entry;
    Fs__Subvolume *s;
    Fs__Result *found;
    int rc = find(run, &entry, &s);

    if (rc == 0)
        rc = fs_admin_get_file_system(&run->admin, entry, &found);
    if (rc != 0)
        return rc;
    struct fs_usage usage = usage_of(s);

    fs_usage_put(&run->json, usage);
    if (!run->options->json) {
        usage.inherited = fs_named_collection(found->file_system->placement);
        printf("subvolume '%s/%s'\n", run->name, s->name);
        printf("  %-10s %s\n", "created", phrase_time(s->created_ms / 1000).text);
        fs_usage_print(usage);
    }
    fs_buckets_describe(files_of(run, entry, s), found->file_system, &run->json);
    return fs_snapshots_describe(&run->admin, entry, s, &run->json, !run->options->json);
}

static void explain_limit(const struct command_run *run)
{
    if (run->options->rate_bytes != 0 || run->options->iops != 0)
        tool_complain("fs", "note: the limit applies only to mounts with a key of '%s/%s', or with -o limited, as in Kubernetes",
                      run->name, run->subvolume);
}

int subvolume_create(struct command_run *run)
{
    Fs__CreateSubvolume *create =
        FS_MESSAGE(CreateSubvolume, create_subvolume, .name = (char *)run->subvolume, .uid = run->uid, .gid = run->gid,
                   .mode = run->mode, .quota_bytes = run->options->quota_bytes, .quota_files = run->options->quota_files,
                   .rate_bytes = run->options->rate_bytes, .iops = run->options->iops);
    Fs__Entry *entry;
    Fs__Result *result;
    int rc = fs_admin_get_entry(&run->admin, run->name, &entry);

    create->collection = fs_collection_for_call(run->options->collection);
    if (rc == 0)
        rc = fs_placement_check(&run->admin, create->collection);
    if (rc != 0)
        return rc;
    rc = fs_admin_call(&run->admin, entry, FS_CALL(CREATE_SUBVOLUME, create_subvolume, create), &result);
    if (rc == 0)
        explain_limit(run);
    if (rc == EEXIST)
        return fs_admin_fail(&run->admin, rc,
                             "'%s/%s' exists, and a subvolume begins empty: rename it, and copy its files afterwards", run->name,
                             run->subvolume);
    if (rc != 0)
        return rc;
    if (result->existed)
        return fs_admin_fail(&run->admin, EEXIST, "the subvolume '%s/%s' already exists", run->name, run->subvolume);
    fs_usage_put(&run->json, usage_of(result->subvolumes[0]));
    if (!run->options->json)
        printf("created the subvolume '%s/%s'; `dfs fs key new %s/%s` makes a key for it alone\n", run->name, run->subvolume,
               run->name, run->subvolume);
    return 0;
}

static int list_one(void *arg, const Fs__Subvolume *s)
{
    struct subvolume_table *t = arg;

    if (t->run->options->json) {
        jsonw_object(&t->run->json);
        fs_usage_put(&t->run->json, usage_of(s));
        jsonw_object_end(&t->run->json);
    } else {
        fs_usage_add_row(&t->table, usage_of(s));
    }
    return 0;
}

int subvolumes_list(struct command_run *run)
{
    struct subvolume_table t = {.run = run};
    Fs__Entry *entry;
    Fs__Result *found;
    int rc = fs_admin_get_entry(&run->admin, run->name, &entry);

    if (rc == 0)
        rc = fs_admin_get_file_system(&run->admin, entry, &found);
    if (rc != 0)
        return rc;
    fs_usage_begin_table(&t.table, found->file_system->has_collections);
    jsonw_put_array(&run->json, "Subvolumes");
    rc = fs_admin_each_subvolume(&run->admin, entry, run->subvolume, list_one, &t);
    jsonw_array_end(&run->json);
    if (rc == 0 && t.table.cell_count == 0 && !run->options->json)
        fprintf(stderr, "No subvolume was found; `dfs fs create %s/DIR` creates one.\n", run->name);
    if (table_end(&t.table) != 0)
        return fs_admin_fail(&run->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    return rc;
}

int subvolume_change(struct command_run *run)
{
    const struct tool_options *o = run->options;
    Fs__Entry *entry;
    Fs__Subvolume *s;
    int rc = find(run, &entry, &s);

    if (rc == 0)
        rc = fs_placement_check(&run->admin, o->collection);
    if (rc == 0) /* first, so that its rejection changes nothing */
        rc = fs_plan_set(&run->admin, o, run->name, s->name, s->id);
    if (rc != 0)
        return rc;
    Fs__SetQuota *set = FS_MESSAGE(SetQuota, set_quota, .subvolume = s->id, .sets_bytes = o->sets_quota, .bytes = o->quota_bytes,
                                   .sets_files = o->sets_files, .files = o->quota_files, .sets_rate = o->sets_rate,
                                   .rate_bytes = o->rate_bytes, .sets_iops = o->sets_iops, .iops = o->iops);
    rc = fs_admin_call(&run->admin, entry, FS_CALL(SET_QUOTA, set_quota, set), NULL);
    if (rc == 0)
        explain_limit(run);
    if (rc == 0 && o->owner[0] != '\0')
        rc = fs_admin_set_owner(&run->admin, entry, s->id, run->uid, run->gid);
    if (rc == 0 && o->collection[0] != '\0')
        rc = fs_placement_set(&run->admin, entry, s, o);
    if (rc != 0)
        return rc;
    return subvolume_show(run);
}

/* A killed clone or removal may have left a pin without a subvolume. */
static int remove_lone_pin(struct command_run *run, const Fs__Entry *entry)
{
    struct fs_pin unused;
    int rc = clone_pin_find_settled(&run->admin, entry, run->subvolume, &unused);

    if (rc == ENOENT)
        return fs_admin_fail(&run->admin, rc, "there is no subvolume '%s/%s'; `dfs fs ls %s` lists them", run->name, run->subvolume,
                             run->name);
    if (rc == 0 && !run->options->dry_run)
        rc = clone_pins_drop(&run->admin, entry, run->subvolume);
    if (rc == 0)
        printf("%s the unfinished clone '%s/%s'\n", run->options->dry_run ? "would remove" : "removed", run->name, run->subvolume);
    return rc;
}

int subvolume_remove(struct command_run *run)
{
    Fs__Entry *entry = NULL;
    Fs__Subvolume *s;
    int rc = find(run, &entry, &s);

    if (rc == ENOENT && entry != NULL)
        return remove_lone_pin(run, entry);
    if (rc != 0)
        return rc;
    if (run->options->dry_run) {
        printf("would remove the subvolume '%s/%s', which has %s with %s, and %s\n", run->name, s->name,
               phrase_files(s->counters->files).text, phrase_bytes(s->counters->bytes).text,
               phrase_count(s->counters->keys, "key", "keys").text);
        fs_buckets_warn_of_loss(files_of(run, entry, s), "fs rm");
        return 0;
    }
    Fs__RemoveSubvolume *remove = FS_MESSAGE(RemoveSubvolume, remove_subvolume, .id = s->id, .is_forced = run->options->force);
    rc = fs_admin_call(&run->admin, entry, FS_CALL(REMOVE_SUBVOLUME, remove_subvolume, remove), NULL);
    if (rc == EBUSY)
        return fs_admin_fail(&run->admin, rc, "the subvolume is mounted: unmount what `dfs fs clients %s/%s` lists, or add -force",
                             run->name, s->name);
    if (rc == 0)
        rc = clone_pins_drop(&run->admin, entry, run->subvolume);
    if (rc != 0)
        return rc;
    printf("removed the subvolume and its keys; `dfs undo fs://%s/%s` restores its files\n", run->name, s->name);
    fs_buckets_warn_of_loss(files_of(run, entry, s), "fs rm");
    return 0;
}
