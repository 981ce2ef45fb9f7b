/* Takes, lists and removes snapshots.  Each pin has a random tag, so that a repeated or delayed request never takes another
 * snapshot of the same name for its own. */
#include "cli/fs/fs_snapshots.h"

#include <stdio.h>

#include "cli/admin/tool_run.h"
#include "cli/journal/needles.h"
#include "needle/err.h"
#include "net/sys/rand.h"
#include "net/text/reporter.h"

struct snapshot_run {
    const struct tool_options *options;
    const char *subject; /* NAME@SNAP */
    struct disk_name name;
    struct fs_admin admin;
    Fs__Entry *entry;
    struct root_read read; /* of the partition, from before the step */
};

/* The caller releases *out after any outcome.  A partition that was never created has no pins. */
static int read_pins(struct fs_admin *a, const Fs__Entry *entry, struct root_read *out)
{
    struct partition_name name = partition_name(FS_SERVICE, entry->partition);

    *out = (struct root_read){.name = name.text};
    int rc = journal_admin_read(&a->client.admin, out);
    out->name = NULL;
    return rc == DFS_ENOTFOUND && out->reg.id == 0 ? 0 : rc;
}

static int drop_pin(struct fs_admin *a, uint64_t journal_id, const struct journal_pin *pin)
{
    struct journal_request request = {.kind = JOURNAL_REQUEST_UNPIN, .value = pin->tag};

    memcpy(request.name, pin->name, sizeof request.name);
    return journal_admin_apply(&a->client.admin, journal_id, &request);
}

/* ---- for the other commands ---- */

int fs_snapshots_describe(struct fs_admin *a, const Fs__Entry *entry, struct jsonw *json, bool prints)
{
    struct root_read read;
    int rc = read_pins(a, entry, &read);

    jsonw_put_array(json, "Snapshots");
    for (uint32_t i = 0; rc == 0 && i < read.root.pins.count; i++) {
        const struct journal_pin *pin = &read.root.pins.v[i];

        if (!pin_is_snapshot(pin->name))
            continue;
        jsonw_object(json);
        jsonw_put_str(json, "Name", pin->name);
        jsonw_put_u64(json, "Created", pin->created_s);
        jsonw_object_end(json);
        if (prints)
            printf("  %-10s %s@%s, taken %s\n", "snapshot", entry->name, pin->name, phrase_time(pin->created_s).text);
    }
    jsonw_array_end(json);
    root_read_release(&read);
    return rc;
}

int fs_snapshots_require_none(struct fs_admin *a, const Fs__Entry *entry)
{
    struct root_read read;
    int rc = read_pins(a, entry, &read);

    for (uint32_t i = 0; rc == 0 && i < read.root.pins.count; i++)
        if (pin_is_snapshot(read.root.pins.v[i].name))
            rc = fs_admin_fail(a, EEXIST, "the file system '%s' has snapshots: remove them first, beginning with `dfs fs rm %s@%s`",
                               entry->name, entry->name, read.root.pins.v[i].name);
    root_read_release(&read);
    return rc;
}

/* The state is read after the pins, so none of them belongs to a file system that has got the partition since. */
int fs_snapshots_drop_stale(struct fs_admin *a, const Fs__Entry *entry)
{
    struct root_read read;
    Fs__Result *found;
    int rc = read_pins(a, entry, &read);

    for (uint32_t i = 0; rc == 0 && i < read.root.pins.count; i++)
        if (pin_is_snapshot(read.root.pins.v[i].name) && (rc = fs_admin_get_file_system(a, entry, &found)) == 0 &&
            found->file_system->state == FS__STATE__SWEPT)
            rc = drop_pin(a, read.reg.id, &read.root.pins.v[i]);
    root_read_release(&read);
    return rc;
}

/* ---- the commands ---- */

static int require_active(struct snapshot_run *run)
{
    Fs__Result *found;
    int rc = fs_admin_get_file_system(&run->admin, run->entry, &found);

    if (rc == 0 && found->file_system->state != FS__STATE__ACTIVE)
        return fs_admin_fail(&run->admin, FS_REMOVED,
                             "the file system '%s' is removed, or its creation was interrupted; see `dfs fs ls`", run->entry->name);
    return rc;
}

static int take_snapshot(struct snapshot_run *run)
{
    struct journal_admin *a = &run->admin.client.admin;
    struct journal_request request = {.kind = JOURNAL_REQUEST_PIN, .value = rand_u64() % (JOURNAL_NUMBER_END - 1) + 1};
    struct root_read after = {.id = run->read.reg.id};

    memcpy(request.name, run->name.snapshot, sizeof request.name);
    int rc = journal_admin_apply(a, after.id, &request);
    if (rc == 0)
        rc = journal_admin_read(a, &after);
    const struct journal_pin *pin = rc == 0 ? journal_pins_find(&after.root.pins, request.name) : NULL;

    if (rc != 0)
        journal_admin_fail(a, rc, "cannot take the snapshot '%s': %s", run->subject, a->error);
    else if (pin == NULL)
        rc = journal_admin_fail(a, DFS_ESTALE, "the snapshot '%s' was removed meanwhile", run->subject);
    else if (pin->tag != request.value) /* it may lack changes that were acknowledged before this command began */
        rc = journal_admin_fail(a, DFS_EEXIST, "the snapshot '%s' already exists", run->subject);
    else if (require_active(run) > 0 && (rc = drop_pin(&run->admin, after.id, pin)) == 0)
        rc = journal_admin_fail(a, DFS_ESTALE, "the file system '%s' was removed meanwhile", run->entry->name);
    if (rc == 0)
        printf("took the snapshot '%s'; `dfs mount %s DIR` mounts it\n", run->subject, run->subject);
    root_read_release(&after);
    return rc;
}

static int remove_snapshot(struct snapshot_run *run)
{
    const struct journal_pin *pin = journal_pins_find(&run->read.root.pins, run->name.snapshot);

    if (pin == NULL)
        return fs_admin_fail(&run->admin, ENOENT, "there is no snapshot '%s'; `dfs fs info %s` lists them", run->subject,
                             run->entry->name);
    int rc = run->options->dry_run ? 0 : drop_pin(&run->admin, run->read.reg.id, pin);
    if (rc == 0)
        printf("%s the snapshot '%s'\n", run->options->dry_run ? "would remove" : "removed", run->subject);
    return rc;
}

/* The name of a snapshot follows the rule of a disk's. */
static bool parse_name(const char *text, struct disk_name *out)
{
    struct disk_name snapshot;
    size_t n = strcspn(text, "@");

    if (text[n] != '@' || n >= sizeof out->disk || !disk_name_parse(text + n + 1, &snapshot) || snapshot.snapshot[0] != '\0')
        return false;
    snprintf(out->disk, sizeof out->disk, "%.*s", (int)n, text);
    memcpy(out->snapshot, snapshot.disk, sizeof out->snapshot);
    return fs_is_valid_name(out->disk);
}

static int run_command(const char *tool, const struct tool_options *o, int argc, char **argv, int (*step)(struct snapshot_run *run))
{
    struct snapshot_run run = {.options = o, .subject = argc == 1 ? argv[0] : ""};

    if (strchr(run.subject, '/') != NULL)
        return tool_usage(tool, "expected NAME@SNAP without a path, because a snapshot covers the whole file system");
    if (!parse_name(run.subject, &run.name))
        return tool_usage(tool, "expected NAME@SNAP, where SNAP has 1 to 100 letters, digits, '.', '_' and '-', and begins with a "
                                "letter or a digit");
    if (fs_admin_open(&run.admin, tool, o) != 0)
        return 1;
    int rc = fs_admin_get_entry(&run.admin, run.name.disk, &run.entry);
    if (rc == 0)
        rc = require_active(&run);
    if (rc == 0)
        rc = read_pins(&run.admin, run.entry, &run.read);
    if (rc == 0)
        rc = step(&run);
    int status = rc == 0 ? 0 : tool_complain(tool, "%s", run.admin.client.admin.error);
    root_read_release(&run.read);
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
