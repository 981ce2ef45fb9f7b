/* Restores and lists nbd:// addresses.  cli/nbd/disk_restore.c does the copying. */
#include <stdio.h>

#include "cli/nbd/disk_copy.h"
#include "cli/nbd/disk_undo.h"
#include "cli/restore/kinds.h"
#include "cli/restore/listing.h"
#include "gateway/journal/plan_change.h"
#include "gateway/tools/journal/disk_removal.h"
#include "needle/check.h"
#include "needle/err.h"

static bool parse(const char *address, struct disk_name *out)
{
    return disk_name_parse(address + strlen(DISK_SCHEME), out);
}

static const char *check(const char *address, const struct tool_options *o)
{
    struct disk_name name;

    if (!parse(address, &name))
        return "an address is nbd://NAME or nbd://NAME@SNAPSHOT, with valid names";
    if (o->restore_to[0] != '\0' && (!parse(o->restore_to, &name) || name.snapshot[0] != '\0'))
        return "-to takes nbd://NAME, with a valid name";
    return NULL;
}

/* *pin is NULL unless the address is that of a snapshot. */
static int find_source(struct worker *w, struct disk_name *name, const struct journal_root **root, const struct journal_pin **pin)
{
    bool is_valid = parse(w->run->address, name);

    CHECK(is_valid);
    *root = saved_journals_find_named(w->run->journals, name->disk);
    if (*root == NULL)
        return worker_reject(w, "the backup has no such disk; -list shows what it has");
    *pin = journal_pins_find(&(*root)->pins, name->snapshot);
    if (name->snapshot[0] != '\0' && *pin == NULL)
        return worker_reject(w, "the backup has no such snapshot; -list shows what it has");
    return 0;
}

/* The removal checks this again, but only after the copy.  Also stores the disk's collection. */
static int check_replaceable(struct worker *w, uint64_t id, char collection[JOURNAL_NAME_MAX])
{
    struct journal_admin *admin = &w->cluster.client.admin;
    struct root_read read = {.id = id};
    struct register_call now;
    int rc = 0;

    admin->needs_trash = !w->run->options->is_permanent;
    if (journal_admin_await_detached(admin, id, &now) != 0 || journal_admin_check_trash(admin, &now) != 0 ||
        journal_admin_read(admin, &read) != 0)
        rc = worker_call_failed(w);
    for (uint32_t i = 0; rc == 0 && i < read.root.pins.count; i++)
        if (pin_is_snapshot(read.root.pins.v[i].name))
            rc = worker_reject(w, "the disk has snapshots, so it is not replaced: rename it, or use -to");
    memcpy(collection, read.root.collection, JOURNAL_NAME_MAX);
    root_read_release(&read);
    return rc;
}

static void print_omitted_snapshots(const struct worker *w, const struct journal_root *root)
{
    for (uint32_t i = 0; i < root->pins.count; i++)
        if (pin_is_snapshot(root->pins.v[i].name))
            printf("%s a snapshot, which has the address " DISK_SCHEME "%s@%s\n",
                   w->run->options->dry_run ? "would leave out" : "left out", root->name, root->pins.v[i].name);
}

static int restore_limit(struct journal_admin *admin, const char *name, struct rate_limit limit)
{
    struct register_call found;

    if (!rate_limit_is_set(limit))
        return 0;
    int rc = journal_admin_get(admin, 0, name, &found);

    if (rc == 0)
        rc = journal_admin_call(admin, &(struct register_call){.op = REGISTER_LIMIT, .reg = {.id = found.reg.id, .limit = limit}});
    if (rc != 0)
        return journal_admin_fail(admin, rc, "the disk is restored, but without its limit: %s", admin->error);
    return 0;
}

static int restore_plan(struct journal_admin *admin, const char *name, const struct snapshot_plan *plan)
{
    struct plan_change change = {.plan = *plan};

    snprintf(change.journal, sizeof change.journal, "%s", name);
    int rc = plan_need(plan) != 0 ? journal_admin_change_plan(admin, &change) : 0;

    text_release(&change.losses);
    return rc == 0 ? 0 : journal_admin_fail(admin, rc, "the disk is restored, but without its snapshot plan: %s", admin->error);
}

static int restore(struct worker *w)
{
    const struct tool_options *o = w->run->options;
    struct disk_copy copy = {.admin = &w->cluster.client.admin, .replication = o->replication};
    const struct journal_root *root;
    const struct journal_pin *pin;
    struct disk_name source;
    struct register_call found;
    char kept_collection[JOURNAL_NAME_MAX];
    int rc = find_source(w, &source, &root, &pin);

    if (rc != 0)
        return rc;
    const char *name = o->restore_to[0] != '\0' ? o->restore_to + strlen(DISK_SCHEME) : source.disk;
    struct rate_limit limit = root->limit;
    struct snapshot_plan plan = {0};

    (void)plan_parse(root->plans.summary.first, &plan);

    worker_set_name(w, DISK_SCHEME "%s", name);
    rc = journal_admin_get(copy.admin, 0, name, &found);
    if (rc != 0 && rc != DFS_ENOTFOUND)
        return worker_call_failed(w);
    if (rc == 0) {
        if (!o->overwrite)
            return worker_reject(w, "the disk already exists: use -overwrite or -to");
        copy.replaced_id = found.reg.id;
        limit = found.reg.limit; /* it is newer than the saved one */
        if (found.reg.plans.count != 0)
            (void)plan_parse(found.reg.plans.first, &plan);
        rc = check_replaceable(w, found.reg.id, kept_collection);
        if (rc != 0)
            return rc;
        copy.collection = kept_collection;
        copy.is_collection_kept = true;
    }
    if (o->collection[0] != '\0') {
        copy.collection = o->collection;
        if (journal_admin_check_collection(copy.admin, JOURNAL_KIND_DISK, o->collection) != 0)
            return worker_call_failed(w);
    }
    if (pin == NULL)
        print_omitted_snapshots(w, root);
    if (o->dry_run) {
        worker_count_restored(w, pin != NULL ? pin->live_bytes : root->usage.live_bytes);
        return 0;
    }
    progress_init(&copy.bar, stderr);
    rc = disk_restore(&copy, w->run->reader, &source, name);
    progress_clear(&copy.bar);
    if (rc == 0)
        rc = restore_limit(copy.admin, name, limit);
    if (rc == 0)
        rc = restore_plan(copy.admin, name, &plan);
    if (rc != 0)
        return worker_call_failed(w);
    worker_count_restored(w, copy.copied_bytes);
    return 0;
}

/* Prints the disk with its snapshots, or only that snapshot. */
static void print_disk(struct worker *w, const struct journal_root *root, const struct journal_pin *only)
{
    struct listed_entry disk = {.kind = LISTED_DISK, .bytes = root->usage.size_bytes};

    if (only == NULL)
        listing_print(w, &disk, DISK_SCHEME "%s", root->name);
    for (uint32_t i = 0; i < root->pins.count; i++) {
        const struct journal_pin *pin = &root->pins.v[i];
        struct listed_entry e = {.kind = LISTED_SNAPSHOT, .time_s = (int64_t)pin->created_s, .bytes = pin->size_bytes};

        if (pin_is_snapshot(pin->name) && (only == NULL || only == pin))
            listing_print(w, &e, DISK_SCHEME "%s@%s", root->name, pin->name);
    }
}

static int list(struct worker *w)
{
    const struct journal_root *root;
    const struct journal_pin *pin;
    struct disk_name name;
    int rc = find_source(w, &name, &root, &pin);

    if (rc == 0)
        print_disk(w, root, pin);
    return rc;
}

static int list_all(struct worker *w)
{
    for (uint32_t i = 0; i < w->run->journals->count; i++) {
        const struct journal_root *root = &w->run->journals->roots[i];

        if (root->kind == JOURNAL_KIND_DISK && !root->is_removed && !disk_is_import(root->name))
            print_disk(w, root, NULL);
    }
    return 0;
}

const struct restore_kind restore_disks = {
    .scheme = DISK_SCHEME,
    .service = FS_SERVICE, /* no partition is called */
    .one = "disk",
    .many = "disks",
    .check = check,
    .restore = restore,
    .list = list,
    .list_all = list_all,
};
