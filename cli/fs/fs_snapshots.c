/* Takes, lists and removes snapshots for the commands. */
#include "cli/fs/fs_snapshots.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/fs/fs_address.h"
#include "cli/fs/fs_open.h"
#include "cli/fs/fs_plans.h"
#include "gateway/tools/fs/fs_pins.h"
#include "needle/err.h"
#include "net/text/json_print.h"
#include "net/text/reporter.h"

struct snapshot_run {
    const struct tool_options *options;
    const char *subject; /* NAME[/DIR]@SNAP */
    struct fs_address address;
    struct fs_pin pin;
    struct fs_admin admin;
    Fs__Entry *entry;
};

struct pin_subvolume {
    char name[FS_SUBVOLUME_NAME_MAX + 1]; /* "" if the pin has none, or cannot be read */
    bool is_removed;
};

struct listing {
    struct fs_pin_list pins;
    struct pin_subvolume *subvolumes; /* for each pin */
};

static const char *const kind_names[] = {[FS_PIN_SNAPSHOT] = "snapshot", [FS_PIN_CLAIM] = "claim", [FS_PIN_CLONE] = "clone"};

/* ---- listing ---- */

static int note_subvolume(void *listing, const Fs__Subvolume *s)
{
    struct listing *l = listing;

    for (uint32_t i = 0; i < l->pins.count; i++) {
        if (l->pins.v[i].subvolume != s->id)
            continue;
        snprintf(l->subvolumes[i].name, sizeof l->subvolumes[i].name, "%s", s->name);
        l->subvolumes[i].is_removed = s->state != FS__STATE__ACTIVE;
    }
    return 0;
}

/* Only its snapshots still have the name of a subvolume that has left the trash.  An unreadable one is still listed. */
static void name_purged_subvolumes(struct fs_admin *a, struct listing *l)
{
    int rc = 0;

    for (uint32_t i = 0; i < l->pins.count; i++) {
        Fs__Subvolume *s;

        if (l->pins.v[i].subvolume == 0 || l->subvolumes[i].name[0] != '\0')
            continue;
        l->subvolumes[i].is_removed = true;
        if (rc != DFS_ETIMEOUT && (rc = fs_pin_get_subvolume(a, &l->pins.v[i], "", &s)) == 0) {
            s->state = FS__STATE__SWEPT;
            (void)note_subvolume(l, s);
        }
    }
}

static int name_subvolumes(struct fs_admin *a, const Fs__Entry *entry, const Fs__Subvolume *only, struct listing *l)
{
    bool has_scoped = false;

    l->subvolumes = calloc(l->pins.count + 1, sizeof *l->subvolumes);
    if (l->subvolumes == NULL)
        return fs_admin_fail(a, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    if (only != NULL)
        return note_subvolume(l, only);
    for (uint32_t i = 0; i < l->pins.count; i++)
        has_scoped |= l->pins.v[i].subvolume != 0;
    int rc = has_scoped ? fs_admin_each_subvolume(a, entry, "", note_subvolume, l) : 0;

    if (rc == 0)
        name_purged_subvolumes(a, l);
    return rc;
}

static void print_pin(const Fs__Entry *entry, const struct fs_pin *pin, const struct pin_subvolume *subvolume)
{
    printf("  %-10s ", kind_names[pin->kind]);
    if (pin->kind == FS_PIN_SNAPSHOT && pin->subvolume != 0 && !subvolume->is_removed)
        printf("%s/%s@%s", entry->name, subvolume->name, pin->name);
    else
        printf("%s@%s", entry->name, fs_pin_format(pin).text);
    if (subvolume->is_removed)
        printf(", of a removed subvolume");
    if (subvolume->is_removed && subvolume->name[0] != '\0')
        printf(" named '%s'", subvolume->name);
    printf(", %s %s\n", pin->kind == FS_PIN_CLONE ? "unfinished, begun" : "taken", phrase_time(pin->created_s).text);
}

int fs_snapshots_describe(struct fs_admin *a, const Fs__Entry *entry, const Fs__Subvolume *only, struct jsonw *json, bool prints)
{
    struct listing l = {0};
    int rc = fs_plans_describe(a, entry, only, json, prints);

    if (rc == 0)
        rc = fs_pins_list(a, entry, &l.pins);
    if (rc == 0)
        rc = name_subvolumes(a, entry, only, &l);
    jsonw_put_array(json, "Snapshots");
    for (uint32_t i = 0; rc == 0 && i < l.pins.count; i++) {
        const struct fs_pin *pin = &l.pins.v[i];
        struct fs_pin_text full = fs_pin_format(pin);

        if (only != NULL && pin->subvolume != only->id)
            continue;
        jsonw_object(json);
        jsonw_put_str(json, "Name", only != NULL && pin->kind == FS_PIN_SNAPSHOT ? pin->name : full.text);
        jsonw_put_u64(json, "Created", pin->created_s);
        jsonw_put_str(json, "Kind", kind_names[pin->kind]);
        jsonw_put_str(json, "Subvolume", l.subvolumes[i].name);
        jsonw_put_bool(json, "SubvolumeRemoved", l.subvolumes[i].is_removed);
        jsonw_object_end(json);
        if (prints)
            print_pin(entry, pin, &l.subvolumes[i]);
    }
    jsonw_array_end(json);
    free(l.subvolumes);
    free(l.pins.v);
    return rc;
}

/* ---- the removal of a file system ---- */

int fs_snapshots_require_none(struct fs_admin *a, const Fs__Entry *entry)
{
    struct fs_pin_list pins = {0};
    int rc = fs_plans_require_none(a, entry);

    if (rc == 0)
        rc = fs_pins_list(a, entry, &pins);
    if (rc == 0 && pins.count > 0)
        rc = fs_admin_fail(a, EEXIST, "the file system '%s' has snapshots: remove them first, beginning with `dfs fs rm %s@%s`",
                           entry->name, entry->name, fs_pin_format(&pins.v[0]).text);
    free(pins.v);
    return rc;
}

/* The state is read after the pins, so none of them belongs to a file system that has got the partition since. */
int fs_snapshots_drop_stale(struct fs_admin *a, const Fs__Entry *entry)
{
    struct fs_pin_list pins = {0};
    Fs__Result *found;
    int rc = fs_plans_drop_stale(a, entry);

    if (rc == 0)
        rc = fs_pins_list(a, entry, &pins);
    for (uint32_t i = 0; rc == 0 && i < pins.count; i++) {
        rc = fs_admin_get_file_system(a, entry, &found);
        if (rc == 0 && found->file_system->state == FS__STATE__SWEPT)
            rc = fs_pin_drop(a, &pins.v[i]);
    }
    free(pins.v);
    return rc;
}

/* ---- the commands ---- */

static void print_snapshot_json(struct snapshot_run *run)
{
    struct jsonw w;

    jsonw_init(&w, true);
    jsonw_object(&w);
    jsonw_put_str(&w, "FileSystem", run->entry->name);
    jsonw_put_str(&w, "Subvolume", run->address.path);
    jsonw_put_str(&w, "Name", run->pin.name);
    jsonw_object_end(&w);
    json_print(&w);
}

static int take_snapshot(struct snapshot_run *run)
{
    struct fs_admin *a = &run->admin;
    int rc = fs_pin_take(a, run->entry, &run->pin);

    if (rc == EEXIST)
        return fs_admin_fail(a, rc, "the snapshot '%s' already exists", run->subject);
    if (rc != 0)
        return fs_admin_fail(a, rc, "cannot take the snapshot '%s': %s", run->subject, a->client.admin.error);
    if (run->options->json) {
        print_snapshot_json(run);
        return 0;
    }
    printf("took the snapshot '%s'; `dfs mount %s@%s%s%s DIR` mounts it\n", run->subject, run->entry->name, run->pin.name,
           run->pin.subvolume != 0 ? "/" : "", run->address.path);
    return 0;
}

static int remove_snapshot(struct snapshot_run *run)
{
    int rc = fs_admin_require_active(&run->admin, run->entry);

    if (rc == 0)
        rc = fs_pin_get_settled(&run->admin, run->entry, &run->pin);
    if (rc == ENOENT)
        return fs_admin_fail(&run->admin, rc, "there is no snapshot '%s'; `dfs fs info %s` lists them", run->subject,
                             run->entry->name);
    if (rc == 0 && !run->options->dry_run)
        rc = fs_pin_drop(&run->admin, &run->pin);
    if (rc == 0)
        printf("%s the snapshot '%s'\n", run->options->dry_run ? "would remove" : "removed", run->subject);
    return rc;
}

/* Returns NULL, or why the subject is invalid. */
static const char *parse_subject(struct snapshot_run *run, bool accepts_id)
{
    char place[FS_SYSTEM_NAME_MAX + 1 + FS_SUBVOLUME_NAME_MAX + 1];
    size_t length = strcspn(run->subject, "@");

    if (run->subject[length] != '@' || length >= sizeof place || !fs_pin_parse(run->subject + length + 1, &run->pin) ||
        (run->pin.subvolume != 0 && (!accepts_id || strchr(run->subject, '/') != NULL)))
        return "expected NAME[/DIR]@SNAP, where SNAP has " FS_PIN_NAME_RULE;
    snprintf(place, sizeof place, "%.*s", (int)length, run->subject);
    return fs_address_parse_subvolume(place, &run->address);
}

static int find_subject(struct snapshot_run *run)
{
    Fs__Subvolume *s;
    int rc = fs_admin_get_entry(&run->admin, run->address.name, &run->entry);

    if (rc != 0 || run->address.path[0] == '\0')
        return rc;
    rc = fs_admin_get_subvolume(&run->admin, run->entry, run->address.path, &s);
    if (rc == 0)
        run->pin.subvolume = s->id;
    return rc;
}

static int run_command(const char *tool, const struct tool_options *o, int argc, char **argv, int (*step)(struct snapshot_run *run))
{
    struct fs_snapshot_address subject = fs_address_reorder(argc == 1 ? argv[0] : "", '/', '@');
    struct snapshot_run run = {.options = o, .subject = subject.text};
    const char *why = parse_subject(&run, step == remove_snapshot);

    if (why != NULL)
        return tool_usage(tool, why);
    if (fs_admin_open(&run.admin, tool, o) != 0)
        return 1;
    int rc = find_subject(&run);
    if (rc == 0)
        rc = step(&run);
    int status = rc == 0 ? 0 : tool_complain(tool, "%s", run.admin.client.admin.error);
    fs_admin_close(&run.admin);
    return status;
}

int tool_fs_snapshot(const struct tool_options *o, int argc, char **argv)
{
    return run_command("fs snapshot", o, argc, argv, take_snapshot);
}

int tool_fs_rm_snapshot(const struct tool_options *o, int argc, char **argv)
{
    return run_command("fs rm", o, argc, argv, remove_snapshot);
}
