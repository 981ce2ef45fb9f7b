/* `dfs journal rebuild`: replaces the masters' registers with the roots that the log collection contains, or after a restore with
 * the roots that the backup has saved. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/journal/cleanup.h"
#include "cli/journal/journal_tool.h"
#include "cli/journal/log_scan.h"
#include "cli/journal/saved.h"
#include "needle/err.h"
#include "net/health/advice.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"

#define TOOL       "journal rebuild"
#define EPOCH_SKIP 1024u /* above the epochs of takeovers that wrote no root */
#define POLL_MS    500u

struct rebuild {
    const struct tool_options *options;
    restored_partitions_fn *check_partitions;
    struct journal_admin admin;
    struct journal_collections collections;
    struct journal_register *old; /* as the masters had them at the beginning */
    uint32_t old_count;
    struct log_scan scan;
    struct saved_journals chosen; /* the roots to register */
    bool is_restore;
    bool has_gap; /* a volume that may matter is unavailable */
};

/* Reports an unavailable volume.  The rebuild goes on, so that it reports all of them, but registers nothing without -force. */
static void note_gap(struct rebuild *r, const char *subject, const char *why)
{
    r->has_gap = true;
    tool_complain(TOOL, "%s: %s", subject, why);
}

static int reject_gap(struct rebuild *r)
{
    if (!r->has_gap || r->options->force)
        return 0;
    return journal_admin_fail(&r->admin, DFS_EUNAVAILABLE,
                              "nothing is rebuilt, because disks, S3 buckets or their latest writes could be lost. Start all "
                              "volume servers and see `dfs status`. If those volumes are lost permanently or hold neither, add "
                              "-force");
}

/* ---- stopping the holders ---- */

/* A rebuild deposes every holder, which is no help while the masters accept their calls. */
static int reject_if_in_use(struct rebuild *r)
{
    struct journal_register *regs;
    uint32_t count;
    int rc = journal_admin_list(&r->admin, &regs, &count);

    if (rc != 0)
        return rc == DFS_ELOADING ? 0 : rc;
    for (uint32_t i = 0; i < count && rc == 0; i++) {
        struct register_call call;

        if (journal_admin_get(&r->admin, regs[i].id, NULL, &call) == 0 && call.lease_left_ms != 0 &&
            (call.report.clients != 0 || call.reg.kind == JOURNAL_KIND_MAP))
            rc = journal_admin_fail(&r->admin, DFS_EBUSY,
                                    "the masters do not need a rebuild, and it would disconnect %s from the gateway %s. Stop the "
                                    "gateways first, or add -force",
                                    journal_label(regs[i].name, regs[i].id).text, call.reg.address);
    }
    free(regs);
    return rc;
}

static int begin(struct rebuild *r)
{
    for (bool has_told = false;; has_told = true) {
        struct register_call call = {.op = REGISTER_REBUILD_BEGIN, .force = r->options->now};
        int rc = journal_admin_call(&r->admin, &call);

        r->collections = call.collections;
        if (rc != DFS_EBUSY)
            return rc;
        if (!has_told) {
            printf("Waiting %s for the leases of gateways to end.%s\n", phrase_span((call.lease_left_ms + 999) / 1000).text,
                   r->options->now ? "" : " If all gateways are stopped, -now shortens this wait.");
            fflush(stdout);
        }
        clock_sleep_ms(POLL_MS);
    }
}

/* A register may be outdated, but its root tells of a volume that the masters have not heard of since. */
static int probe_old_registers(struct rebuild *r)
{
    int rc = journal_admin_list(&r->admin, &r->old, &r->old_count);

    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < r->old_count; i++)
        if ((rc = needle_probe(&r->admin, &r->old[i].root)) != 0 && rc != DFS_ENOTFOUND)
            note_gap(r, journal_label(r->old[i].name, r->old[i].id).text, r->admin.error);
    return 0;
}

/* ---- choosing the highest roots ---- */

static int choose_highest(struct rebuild *r, const struct found_journal *found)
{
    struct journal_root root;
    int rc = found_root_read(&r->admin, &found->needles[0].fid, &root);
    struct journal_label label = journal_label(root.name, found->id);

    if (rc == DFS_ESTALE) {
        printf("Skipped a leftover root of %s, whose checkpoint no longer exists.\n", label.text);
        journal_root_release(&root);
        return 0;
    }
    if (rc != 0)
        note_gap(r, label.text, r->admin.error);
    for (uint32_t i = 0; i < root.range_count && rc == 0; i++)
        if ((rc = needle_probe(&r->admin, &root.ranges[i].first)) == DFS_ENOTFOUND)
            rc = 0;
        else if (rc != 0)
            note_gap(r, label.text, r->admin.error);
    root.epoch += EPOCH_SKIP;
    rc = root.id != 0 ? saved_journals_add(&r->chosen, &root) : 0;
    journal_root_release(&root);
    return rc;
}

/* ---- choosing the saved roots ---- */

/* Far above every epoch of the original cluster, whose later roots are in the restored volumes too. */
static uint64_t restored_epoch(const struct journal_root *saved)
{
    return (saved->epoch | UINT32_MAX) + 1;
}

/* The saved journals can also be in a cluster whose disks are in use: a volume was offline during the rebuild that used them, or
 * an operator has replaced a lost volume with a restored one.  A newly restored cluster has no registers but those of an
 * interrupted rebuild, and no root above theirs. */
static bool has_newer_disks(const struct rebuild *r)
{
    for (uint32_t i = 0; i < r->old_count; i++) {
        const struct journal_root *saved = saved_journals_find(&r->chosen, r->old[i].id);

        if (saved == NULL || r->old[i].epoch != restored_epoch(saved))
            return true;
    }
    for (uint32_t i = 0; i < r->chosen.count; i++) {
        struct found_journal found = log_scan_find(&r->scan, r->chosen.roots[i].id);

        if (found.root_count > 0 && found.needles[0].header.epoch > restored_epoch(&r->chosen.roots[i]))
            return true;
    }
    return false;
}

static int load_saved(struct rebuild *r)
{
    int rc = DFS_ENOTFOUND;

    for (size_t i = 0; i < r->scan.saved.count && rc != 0; i++) {
        struct bytes content;

        rc = needle_fetch(&r->admin, &r->scan.saved.v[i], &content);
        if (rc == 0 && (rc = saved_journals_decode(content, &r->chosen)) != 0)
            journal_admin_fail(&r->admin, rc, "cannot decode the journals that the backup has saved: %s", dfs_err_text(rc));
        needle_bytes_free(&content);
    }
    r->is_restore = rc == 0 && !has_newer_disks(r);
    if (!r->is_restore)
        saved_journals_release(&r->chosen);
    return rc;
}

/* Sets *is_whole to whether the backup has all that the pin keeps.  Its other needles belong to the restored checkpoint. */
static int probe_pin(struct rebuild *r, const struct journal_root *root, struct journal_pin *pin, bool *is_whole)
{
    struct fid_list needles = {0}, missing = {0}, unreadable = {0};
    int rc = fid_list_add(&needles, pin->manifest.fid, 1);

    if (rc == 0)
        rc = root_list_pinned(root, &(struct journal_pins){pin, 1}, &needles);
    if (rc == 0)
        rc = needles_probe(&r->admin, &needles, &missing, &unreadable);
    if (unreadable.count > 0)
        note_gap(r, journal_label(root->name, root->id).text, r->admin.error);
    *is_whole = missing.count == 0;
    free(needles.v);
    free(missing.v);
    free(unreadable.v);
    return rc;
}

/* A snapshot that was removed after the backup had pinned its disk may have lost needles before they were copied. */
static int prepare_saved(struct rebuild *r, struct journal_root *root)
{
    int rc = 0;

    root->epoch = restored_epoch(root);
    for (uint32_t i = root->pins.count; i-- > 0 && rc == 0;) {
        struct journal_pin *pin = &root->pins.v[i];
        uint64_t clone_id;
        bool keep = false;

        if (clone_pin_parse(pin->name, &clone_id))
            keep = saved_journals_find(&r->chosen, clone_id) != NULL;
        else if (pin_is_snapshot(pin->name) && (rc = probe_pin(r, root, pin, &keep)) == 0 && !keep)
            printf("Snapshot '%s@%s' is not restored, because the backup has only a part of it.\n", root->name, pin->name);
        if (!keep)
            root_drop_pin(root, i);
    }
    if (rc == 0 && !root->is_removed && needle_probe(&r->admin, &root->manifest.fid) != 0)
        note_gap(r, journal_label(root->name, root->id).text, r->admin.error);
    return rc;
}

/* ---- what both have in common ---- */

static bool lacks_parent(const struct rebuild *r, const struct journal_root *root)
{
    return !root->is_removed && saved_journals_lack_parent(&r->chosen, root);
}

/* A clone without a pin was never registered, unless it has been used; a backup can also miss the parent of a new clone.  Dropping
 * one clone may orphan another, so the search then starts over. */
static void drop_orphans(struct rebuild *r)
{
    for (uint32_t i = 0; i < r->chosen.count;) {
        struct journal_root *root = &r->chosen.roots[i++];

        if (!lacks_parent(r, root) || (!r->is_restore && root->version != 0))
            continue;
        printf("Skipped %s, a clone %s.\n", journal_label(root->name, root->id).text,
               r->is_restore ? "whose parent is not in the backup" : "that was being created");
        journal_root_release(root);
        *root = r->chosen.roots[--r->chosen.count];
        i = 0;
    }
    for (uint32_t i = 0; i < r->chosen.count && !r->has_gap; i++)
        if (lacks_parent(r, &r->chosen.roots[i]))
            note_gap(r, journal_label(r->chosen.roots[i].name, 0).text, "the disk that it was cloned from was not found");
}

/* An interrupted `dfs nbd create` can leave a root with a name that another disk has.  The one with more commits keeps it. */
static void make_name_unique(const struct rebuild *r, struct journal_root *root)
{
    for (uint32_t i = 0; i < r->chosen.count && !root->is_removed; i++) {
        const struct journal_root *other = &r->chosen.roots[i];

        if (other == root || other->is_removed || strcmp(other->name, root->name) != 0 || other->version < root->version)
            continue;
        snprintf(root->name, sizeof root->name, "%.80s-%016" PRIx64, other->name, root->id);
        printf("Two journals are named '%s'. The one with fewer commits is now named '%s'.\n", other->name, root->name);
    }
}

static int choose(struct rebuild *r)
{
    int rc = log_scan_run(r->options->server, r->collections.log, &r->scan);

    if (rc != 0)
        return journal_admin_fail(&r->admin, rc, "%s", r->scan.incomplete);
    if (r->scan.has_newer)
        return journal_admin_fail(&r->admin, DFS_EVERSION, "a newer release of dfs has written to '%s'", r->collections.log);
    if (r->scan.incomplete[0] != '\0')
        note_gap(r, "a volume of the log collection may be unavailable", r->scan.incomplete);
    rc = r->scan.saved.count > 0 ? load_saved(r) : 0;
    for (struct found_journal found = {0}; rc == 0 && !r->is_restore && log_scan_next(&r->scan, &found);)
        if (found.root_count > 0)
            rc = choose_highest(r, &found);
    if (rc == 0)
        drop_orphans(r);
    for (uint32_t i = 0; i < r->chosen.count && rc == 0; i++) {
        make_name_unique(r, &r->chosen.roots[i]);
        rc = r->is_restore ? prepare_saved(r, &r->chosen.roots[i]) : 0;
    }
    return rc;
}

/* ---- registering ---- */

/* Moves the dead runs of a saved root, which may be too many for a root, to dead lists. */
static int store_dead_lists(struct rebuild *r, struct journal_root *root)
{
    struct dead_lists *lists = &root->lists;
    int rc = 0;

    free(lists->v);
    lists->cap = root->dead.count / DEAD_LIST_RUNS_MAX + 1;
    lists->v = calloc(lists->cap, sizeof *lists->v);
    if (lists->v == NULL)
        return DFS_ENOMEM;
    root->usage.pins = root->pins.count;
    root->usage.pinned_bytes = 0;
    for (uint32_t at = 0; at < root->dead.count && rc == 0; at += DEAD_LIST_RUNS_MAX) {
        uint32_t count = (uint32_t)min_u64(root->dead.count - at, DEAD_LIST_RUNS_MAX);
        struct dead_list *list = &lists->v[lists->count++];
        struct bytes needle = BYTES_NONE;

        for (uint32_t i = at; i < at + count; i++)
            list->pinned_bytes += journal_pins_keep(&root->pins, &root->dead.v[i]) ? root->dead.v[i].bytes : 0;
        root->usage.pinned_bytes += list->pinned_bytes;
        rc = dead_list_encode(root, root->dead.v + at, count, &needle);
        if (rc == 0)
            rc = needle_store(&r->admin, &r->collections, root, &needle, &list->fid);
    }
    root->dead.count = 0;
    return rc;
}

static int store_root(struct rebuild *r, struct journal_root *root, struct fid *fid)
{
    struct bytes needle = BYTES_NONE;
    int rc = r->is_restore ? store_dead_lists(r, root) : 0;

    if (rc == 0 && r->is_restore && root->pins.count > 0 && (rc = journal_pins_encode(root, &root->pins, &needle)) == 0)
        rc = needle_store(&r->admin, &r->collections, root, &needle, &root->pin_table);
    if (rc == 0 && (rc = journal_root_encode(root, &needle)) == 0)
        rc = needle_store(&r->admin, &r->collections, root, &needle, fid);
    return rc;
}

/* Another rebuild has ended first.  This root may have a higher epoch than the registered one, so a later rebuild would prefer it
 * to all that the disk commits meanwhile. */
static void withdraw_root(struct rebuild *r, uint64_t id, const struct fid *fid)
{
    struct journal_admin admin = r->admin; /* keeps the error of the rejection */
    struct register_call now;

    if (journal_admin_get(&admin, id, NULL, &now) == 0 && !fid_equal(&now.reg.root, fid))
        (void)needle_discard(&admin, fid);
}

static int register_root(struct rebuild *r, struct journal_root *root)
{
    struct register_call call = {.op = REGISTER_REBUILD_PUT};
    struct fid fid = {0};
    int rc = store_root(r, root, &fid);

    memcpy(call.collections.s3, root->s3_collection, sizeof call.collections.s3);
    call.reg.root = fid;
    call.reg.id = root->id;
    call.reg.kind = root->kind;
    call.reg.epoch = root->epoch;
    call.reg.version = root->version;
    call.reg.usage = root->usage;
    if (!root->is_removed)
        memcpy(call.reg.name, root->name, sizeof call.reg.name);
    if (rc == 0 && (rc = journal_admin_call(&r->admin, &call)) == DFS_ESTALE)
        withdraw_root(r, root->id, &fid);
    return rc == 0 ? 0 : journal_admin_fail(&r->admin, rc, "cannot register %s: %s", journal_label(root->name, root->id).text,
                                            rc == DFS_ENOMEM ? dfs_err_text(rc) : r->admin.error);
}

/* Nothing that the original cluster had in the log collection is used any more, and a later rebuild must not find its roots.  The
 * saved journals go last, so that an interrupted rebuild uses them again. */
static int discard_restored(struct rebuild *r)
{
    int rc = 0;

    for (size_t i = 0; i < r->scan.count && rc == 0 && r->is_restore; i++)
        rc = needle_discard(&r->admin, &r->scan.needles[i].fid);
    for (size_t i = 0; i < r->scan.records.count && rc == 0 && r->is_restore; i++)
        rc = needle_discard(&r->admin, &r->scan.records.v[i]);
    for (size_t i = 0; i < r->scan.saved.count && rc == 0; i++)
        rc = needle_discard(&r->admin, &r->scan.saved.v[i]);
    return rc == 0 ? 0 : journal_admin_fail(&r->admin, rc, "%s. Wait until the volumes have all their replicas", r->admin.error);
}

/* The masters reject the calls of gateways from begin() until the end of this function. */
static int replace_registers(struct rebuild *r)
{
    int rc = begin(r);

    if (rc == 0)
        rc = probe_old_registers(r);
    if (rc == 0)
        rc = choose(r);
    if (rc == 0)
        rc = reject_gap(r);
    for (uint32_t i = 0; i < r->chosen.count && rc == 0; i++)
        rc = register_root(r, &r->chosen.roots[i]);
    if (rc == 0)
        rc = discard_restored(r);
    return rc != 0 ? rc : journal_admin_call(&r->admin, &(struct register_call){.op = REGISTER_REBUILD_END});
}

static int look_before_stopping(struct rebuild *r)
{
    struct collection_scan scan = {.masters = r->options->server};
    int rc = collection_scan_run(&scan);

    if (rc != 0)
        return journal_admin_fail(&r->admin, rc, "%s", scan.incomplete);
    if (scan.incomplete[0] != '\0')
        note_gap(r, "a volume of the log collection may be unavailable", scan.incomplete);
    rc = reject_gap(r);
    return rc != 0 ? rc : reject_if_in_use(r);
}

static int report(struct rebuild *r)
{
    uint32_t disks = 0, partitions = 0;

    for (uint32_t i = 0; i < r->chosen.count; i++) {
        if (r->chosen.roots[i].is_removed)
            continue;
        printf("Found %s.\n", journal_label(r->chosen.roots[i].name, 0).text);
        if (r->chosen.roots[i].kind == JOURNAL_KIND_MAP)
            partitions++;
        else
            disks++;
    }
    printf("%s %s registered%s.\n", journal_phrase(disks, partitions).text, disks + partitions == 1 ? "is" : "are",
           r->is_restore ? " from the backup" : "");
    if (disks > 0)
        printf("Restart the NBD gateways that were running. To verify the disks, run: %s\n",
               advice_command("dfs journal check -master %s", r->options->server).text);
    if (partitions > 0 && !r->is_restore)
        printf("S3 gateways continue by themselves. To verify the objects, run: %s\n",
               advice_command("dfs s3 check -master %s", r->options->server).text);
    fflush(stdout);
    int status = partitions > 0 && r->is_restore ? r->check_partitions(r->options) : 0;
    return r->chosen.count > 0 && !r->has_gap ? status | journal_cleanup(&r->admin, TOOL, r->options->server, false) : status;
}

int tool_journal_rebuild(const struct tool_options *o, restored_partitions_fn *check_partitions)
{
    struct rebuild r = {.options = o, .check_partitions = check_partitions};
    int status;

    if (journal_admin_open(&r.admin, TOOL, o->server, o->timeout_ms) != 0)
        return tool_complain(TOOL, "%s", r.admin.error);
    snprintf(r.admin.error, sizeof r.admin.error, "%s", dfs_err_text(DFS_ENOMEM)); /* every other failure writes its own */
    if (!o->force && look_before_stopping(&r) != 0) {
        status = tool_complain(TOOL, "%s", r.admin.error);
    } else if (replace_registers(&r) != 0) {
        tool_complain(TOOL, "%s", r.admin.error);
        status = tool_complain(TOOL, "disks and S3 buckets stay unavailable until this command has succeeded");
    } else {
        status = report(&r);
    }
    free(r.old);
    saved_journals_release(&r.chosen);
    log_scan_release(&r.scan);
    journal_admin_close(&r.admin);
    return status;
}
