/* Reads a pinned checkpoint of each partition.  All file systems share one collection, so those that the command does not name are
 * read too, but only for their needles; see cli/journal/content_check.h. */
#include "cli/fs/fs_check.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/fs/fs_address.h"
#include "cli/fs/fs_audit.h"
#include "cli/fs/fs_open.h"
#include "cli/journal/content_check.h"
#include "gateway/fs/base/call.h"
#include "gateway/fs/base/format.h"
#include "gateway/fs/store/rows.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/text/reporter.h"

static const struct check_service service = {
    .name = "fs",
    .tool = "fs check",
    .container = {"file system", "file systems", "FileSystem", "FileSystems"},
    .item = {"file", "files", "Path", "Files"},
    .json_list = "FileSystemList",
    .repairable = 1u << FAULT_ORPHAN | 1u << FAULT_LIST,
    .repairs = "delete the orphans and correct the list of file systems",
    .owners = "file",
    .other_one = "needle of no file system was written through the blob API",
    .other_many = "needles of no file system were written through the blob API",
};

struct check {
    struct tool_options options;
    struct fs_admin admin;
    struct check_report report;
    struct content_check content;
    const Fs__Entry *entries[PARTITIONS_MAX]; /* as they were before the first pin */
    bool is_chosen[PARTITIONS_MAX], has_register[PARTITIONS_MAX];
    bool has_all_rows; /* otherwise no needle can be called an orphan */
};

static const char *last_error(const struct check *c)
{
    return c->admin.client.admin.error;
}

static int list_entries(struct check *c, const Fs__Entry *out[PARTITIONS_MAX])
{
    Fs__Result *list;
    int rc = fs_admin_list_entries(&c->admin, &list);

    for (size_t i = 0; rc == 0 && i < list->n_file_systems; i++)
        out[list->file_systems[i]->partition] = list->file_systems[i];
    return rc;
}

/* ---- the list of file systems ---- */

static void report_unlisted(struct check *c, Fs__FileSystem *system, const Fs__Entry *replaced)
{
    Fs__Entry *entry = system->entry;
    Fs__RelistEntry *relist =
        FS_MESSAGE(RelistEntry, relist_entry, .replaced_id = replaced != NULL ? replaced->id : 0, .entry = entry);
    Fs__Result *result = NULL;

    entry->removed_ms = system->removed_ms;
    if (c->options.apply && fs_admin_call(&c->admin, NULL, FS_CALL(RELIST_ENTRY, relist_entry, relist), &result) != 0)
        check_report_add(&c->report, FAULT_UNVERIFIED, NO_SUBJECT, "cannot list the file system '%s': %s", entry->name,
                         last_error(c));
    const Fs__Entry *listed = result != NULL && result->error == 0 ? result->entry : NULL;
    check_report_add(
        &c->report, FAULT_LIST, (struct check_subject){.container = entry->name, .is_repaired = listed != NULL},
        "partition %" PRIu32 " has the file system '%s', but the list of file systems does not%s", entry->partition, entry->name,
        listed != NULL && listed->removed_ms != entry->removed_ms ? ". Its name is taken, so it is listed as removed" : "");
}

/* A file system is listed before it is created, and until after it is swept.  The list was read at another moment than the
 * partition, so it counts as unlisted only if it still exists after the present list has lacked it. */
static int check_is_listed(struct check *c, uint32_t partition, const Fs__Entry *own)
{
    const Fs__Entry *now[PARTITIONS_MAX] = {0};
    Fs__Result *found;

    if (c->entries[partition] != NULL && c->entries[partition]->id == own->id)
        return 0;
    int rc = list_entries(c, now);
    if (rc != 0 || (now[partition] != NULL && now[partition]->id == own->id))
        return rc;
    rc = fs_admin_get_file_system(&c->admin, own, &found);
    if (rc == 0 && found->file_system->state != FS__STATE__SWEPT && found->file_system->entry != NULL)
        report_unlisted(c, found->file_system, now[partition]);
    return rc == FS_OCCUPIED ? 0 : rc;
}

/* That is no fault, because its creation may be under way.  But a partition that was lost looks the same. */
static void mention_entry_without_system(struct check *c, uint32_t partition, const Fs__FileSystem *system)
{
    const Fs__Entry *entry = c->entries[partition];

    if (entry == NULL || entry->removed_ms != 0 || (system != NULL && system->entry->id >= entry->id))
        return;
    snprintf(c->content.doubtful, sizeof c->content.doubtful, "%s", entry->name);
    if (c->is_chosen[partition] && !c->options.json)
        printf("The file system '%s' is listed, but its creation is not complete, or its partition was lost.\n", entry->name);
}

/* ---- partitions ---- */

static int take_row(void *audit, struct bytes key, struct bytes value)
{
    return fs_audit_row(audit, key, value);
}

/* A needle counts as lost only once the root has proved that the pin has lasted. */
static int read_partition(struct check *c, struct pinned_map *map, struct fs_audit *audit)
{
    struct fid_list absent = {0}, unreadable = {0};
    int rc = 0;

    for (const struct fs_audit_range *r = fs_audit_ranges; r < fs_audit_ranges + FS_AUDIT_RANGES && rc == 0; r++)
        rc = pinned_map_scan_range(map, bytes_str(r->from), bytes_str(r->to), take_row, audit);
    if (rc == 0)
        rc = content_check_probe(&c->content, &audit->unlisted, &absent, &unreadable, NULL);
    if (rc == 0)
        rc = content_check_mark_dead(&c->content, map);
    if (rc == 0) {
        fs_audit_finish(audit);
        fs_audit_report_missing(audit, &absent);
        rc = content_check_own_error(&c->content, fs_audit_error(audit));
    }
    free(absent.v);
    free(unreadable.v);
    return rc;
}

static int judge_partition(struct check *c, uint32_t partition, const struct fs_audit *audit)
{
    const Fs__FileSystem *system = audit->system;

    if (audit->corrupt_rows != 0) {
        check_report_add(&c->report, FAULT_ROWS, NO_SUBJECT, "partition %" PRIu32 " has %s corrupt or from a newer release",
                         partition, phrase_count(audit->corrupt_rows, "row that is", "rows that are").text);
        c->has_all_rows = false;
    }
    mention_entry_without_system(c, partition, system);
    if (!c->is_chosen[partition] || system == NULL || system->state == FS__STATE__SWEPT)
        return 0;
    if (system->state == FS__STATE__ACTIVE) {
        c->report.containers++;
        c->report.items += audit->counted.files;
    }
    if (system->entry->partition != partition)
        return fs_admin_fail(&c->admin, DFS_ECORRUPT, "its file system belongs to another partition");
    return check_is_listed(c, partition, system->entry);
}

static void check_partition(struct check *c, uint32_t partition)
{
    struct fs_audit audit = {.inventory = &c->content.inventory, .report = c->is_chosen[partition] ? &c->report : NULL};
    struct pinned_map map;
    int rc = pinned_map_open(&map, c->content.admin, FS_SERVICE, partition);

    if (rc == 0 && !map.is_unused)
        rc = read_partition(c, &map, &audit);
    if (rc == 0)
        rc = judge_partition(c, partition, &audit);
    if (rc != 0) {
        check_report_add(&c->report, FAULT_UNVERIFIED, NO_SUBJECT, "cannot check partition %" PRIu32 ": %s", partition,
                         last_error(c));
        c->has_all_rows = false;
    }
    content_check_unpin(&c->content, &map, partition);
    fs_audit_release(&audit);
}

static int mark_needle(void *inventory, struct bytes key, struct bytes value)
{
    struct arena arena = {0};
    struct fs_needle needle;
    int rc = fs_needle_decode(&arena, key, value, &needle);

    if (rc == 0)
        (void)needle_inventory_mark(inventory, &needle.fid, 1);
    arena_release(&arena);
    return rc;
}

/* The snapshot of a subvolume has the rows of the others too.  Their needles may be gone, which is no fault. */
static int mark_snapshots_of(struct content_check *c, uint32_t partition)
{
    struct partition_name name = partition_name(FS_SERVICE, partition);
    struct root_read read = {.name = name.text};
    uint64_t marked_checkpoint = UINT64_MAX;
    int rc = journal_admin_read(c->admin, &read);

    for (uint32_t i = 0; rc == 0 && i < read.root.pins.count; i++) {
        const struct journal_pin *pin = &read.root.pins.v[i];
        struct pinned_map map = {.admin = c->admin, .service = FS_SERVICE, .journal_id = read.reg.id};

        if (!pin_is_snapshot(pin->name) || pin->checkpoint == marked_checkpoint)
            continue;
        marked_checkpoint = pin->checkpoint;
        memcpy(map.pin, pin->name, sizeof map.pin);
        rc = pinned_map_scan_type(&map, FS_ROW_NEEDLE, mark_needle, &c->inventory);
        if (rc != 0)
            journal_admin_fail(c->admin, rc, "the snapshot '%s' of '%s': %s", map.pin, name.text, c->admin->error);
    }
    root_read_release(&read);
    return rc;
}

static int mark_snapshots(struct content_check *content)
{
    const struct check *c = CONTAINER_OF(content, struct check, content);
    int rc = 0;

    for (uint32_t p = 1; p < PARTITIONS_MAX && rc == 0; p++)
        rc = c->has_register[p] ? mark_snapshots_of(content, p) : 0;
    return rc;
}

/* After the needles are listed, so that the partition of each is among them. */
static int find_registers(struct check *c)
{
    struct journal_register *regs;
    uint32_t count;
    int rc = journal_admin_list(c->content.admin, &regs, &count);

    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < count; i++)
        for (uint32_t p = 0; p < PARTITIONS_MAX && regs[i].kind == JOURNAL_KIND_FS; p++)
            c->has_register[p] |= strcmp(regs[i].name, partition_name(FS_SERVICE, p).text) == 0;
    free(regs);
    return 0;
}

static int choose(struct check *c, int argc, char **argv)
{
    int rc = 0;

    for (uint32_t p = 0; p < PARTITIONS_MAX; p++)
        c->is_chosen[p] = argc == 0;
    for (int i = 0; i < argc && rc == 0; i++) {
        Fs__Entry *entry;

        if ((rc = fs_admin_get_entry(&c->admin, fs_address_skip_scheme(argv[i]), &entry)) == 0)
            c->is_chosen[entry->partition] = true;
    }
    return rc;
}

/* Partition 0 names no needle, and the holder validates its rows when it lists them. */
static int check_all(struct check *c)
{
    uint32_t count;
    int rc = list_entries(c, c->entries);

    if (rc != 0 || (rc = partition_client_read_label(&c->admin.client, &count, &c->content.collections)) != 0 ||
        (rc = content_check_list(&c->content)) != 0 || (rc = find_registers(c)) != 0)
        return rc;
    c->has_all_rows = true;
    for (uint32_t p = 1; p < PARTITIONS_MAX; p++)
        if (c->has_register[p] || c->entries[p] != NULL)
            check_partition(c, p);
    return c->has_all_rows ? content_check_orphans(&c->content) : 0;
}

int tool_fs_check(const struct tool_options *o, int argc, char **argv)
{
    struct check c = {.options = *o, .report = {.options = &c.options, .service = &service}};
    int status;

    for (int i = 0; i < argc; i++)
        if (!fs_is_valid_name(fs_address_skip_scheme(argv[i])))
            return tool_usage(service.tool, "the name of a file system has " FS_SYSTEM_NAME_RULE);
    if (fs_admin_open(&c.admin, service.tool, o) != 0)
        return 1;
    c.options.apply &= !o->dry_run;
    c.content = (struct content_check){
        .admin = &c.admin.client.admin, .report = &c.report, .kind = JOURNAL_KIND_FS, .date_s = FS_NEEDLE_DATE_S};
    c.content.mark_snapshots = mark_snapshots;
    if (choose(&c, argc, argv) != 0) {
        status = tool_complain(service.tool, "%s", last_error(&c));
    } else {
        if (check_all(&c) != 0)
            check_report_add(&c.report, FAULT_UNVERIFIED, NO_SUBJECT, "cannot complete the check: %s", last_error(&c));
        status = check_report_end(&c.report);
    }
    content_check_release(&c.content);
    fs_admin_close(&c.admin);
    return status;
}
