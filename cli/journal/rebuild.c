/* `dfs journal rebuild`: replaces the masters' registers with the roots that the log collection contains, or with the saved roots
 * that a restore of release 0961982d has left there. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/journal/cleanup.h"
#include "cli/journal/journal_tool.h"
#include "cli/journal/log_scan.h"
#include "cli/journal/lost_journals.h"
#include "cli/journal/new_roots.h"
#include "gateway/tools/journal/journal_dirs.h"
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
    struct needle_access access;
    struct journal_collections collections;
    struct journal_register *old; /* as the masters had them at the beginning */
    uint32_t old_count;
    struct log_scan scan;
    struct saved_journals chosen; /* the roots to register */
    struct fid_list foreign;      /* roots that a restore has written for another cluster */
    bool is_restore;
    bool was_needed; /* the masters rejected calls before this rebuild began */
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
                              "nothing is rebuilt, because disks, S3 buckets, file systems or their latest writes could be "
                              "lost. Start all volume servers and see `dfs status`. If those volumes are lost permanently, "
                              "restore a backup. To go on without what they held, add -force");
}

/* ---- stopping the holders ---- */

static bool is_behind_its_volumes(struct rebuild *r, const struct log_scan *scan, const struct journal_register *reg)
{
    struct found_journal found = log_scan_find(scan, reg->id);
    struct register_call now;

    if (found.root_count == 0 || found.needles[0].header.number <= reg->version)
        return false;
    if (needle_probe(&r->admin, &reg->root) != DFS_ENOTFOUND)
        return false;
    return journal_admin_get(&r->admin, reg->id, NULL, &now) == 0 && fid_equal(&now.reg.root, &reg->root);
}

/* Whether a register names a root that a later one has replaced.  The masters cannot see that themselves. */
static bool has_outdated_register(struct rebuild *r, const struct journal_register *regs, uint32_t count)
{
    struct log_scan scan = {0};
    bool is_outdated = false;

    if (log_scan_run(r->options->server, r->collections.log, &scan) == 0)
        for (uint32_t i = 0; i < count && !is_outdated; i++)
            is_outdated = is_behind_its_volumes(r, &scan, &regs[i]);
    log_scan_release(&scan);
    return is_outdated;
}

/* A rebuild deposes every holder, which is no help while the registers are current. */
static int reject_if_in_use(struct rebuild *r)
{
    struct journal_register *regs;
    uint32_t count;
    int rc = journal_admin_list(&r->admin, &regs, &count);

    if (rc != 0)
        return rc == DFS_ELOADING ? 0 : rc;
    bool is_needed = count > 0 && has_outdated_register(r, regs, count);

    for (uint32_t i = 0; i < count && rc == 0 && !is_needed; i++) {
        struct register_call call;

        if (journal_admin_get(&r->admin, regs[i].id, NULL, &call) == 0 && call.lease_left_ms != 0 &&
            (call.report.clients != 0 || journal_kind_is_map(call.reg.kind)))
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

/* An operator may have replaced a lost volume with a restored one.  Its roots have the highest epoch, but are old. */
static bool is_foreign(const struct rebuild *r, const struct journal_header *root)
{
    for (uint32_t i = 0; i < r->old_count; i++)
        if (r->old[i].id == root->journal_id)
            return epoch_restores(root->epoch) > epoch_restores(r->old[i].epoch);
    return false;
}

static bool is_registered(const struct rebuild *r, const struct fid *root)
{
    for (uint32_t i = 0; i < r->old_count; i++)
        if (fid_equal(&r->old[i].root, root))
            return true;
    return false;
}

static int choose_highest(struct rebuild *r, const struct found_journal *found)
{
    const struct found_needle *highest = found->needles, *end = found->needles + found->root_count;
    struct journal_root root;

    for (; highest + 1 < end && is_foreign(r, &highest->header); highest++)
        if (fid_list_add(&r->foreign, highest->fid, 1) != 0)
            return DFS_ENOMEM;
    int rc = found_root_read(&r->admin, &highest->fid, &root);
    struct journal_label label = journal_label(root.name, found->id);

    if (rc == DFS_ESTALE && !root.is_removed && is_registered(r, &highest->fid))
        note_gap(r, label.text, "its checkpoint is lost");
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

/* ---- what both have in common ---- */

static int probe_needles(void *rebuild, const struct journal_root *owner, const struct fid_list *needles, bool *is_whole)
{
    struct rebuild *r = rebuild;
    struct fid_list missing = {0}, unreadable = {0};
    int rc = needles_probe(&r->admin, needles, &missing, &unreadable);

    if (unreadable.count > 0)
        note_gap(r, journal_label(owner->name, owner->id).text, r->admin.error);
    *is_whole = missing.count == 0;
    free(missing.v);
    free(unreadable.v);
    return rc;
}

static int store_needle(void *rebuild, const struct journal_root *owner, struct bytes *content, struct fid *out)
{
    struct rebuild *r = rebuild;

    return needle_store(&r->admin, &r->collections, owner, content, out);
}

static int prepare_chosen(struct rebuild *r)
{
    int rc = 0;

    new_roots_drop_orphans(&r->chosen, r->is_restore);
    new_roots_make_names_unique(&r->chosen);
    for (struct journal_root *root = r->chosen.roots; root < r->chosen.roots + r->chosen.count && rc == 0; root++) {
        if (!r->has_gap && !root->is_removed && saved_journals_lack_parent(&r->chosen, root))
            note_gap(r, journal_label(root->name, 0).text, "the disk that it was cloned from was not found");
        if (!r->is_restore)
            continue;
        rc = new_root_restore(&r->chosen, root, &r->access);
        if (rc == 0 && !root->is_removed && needle_probe(&r->admin, &root->manifest.fid) != 0)
            note_gap(r, journal_label(root->name, root->id).text, r->admin.error);
    }
    return rc;
}

static void on_lost_journal(void *rebuild, const char *subject, const char *why)
{
    note_gap(rebuild, subject, why);
}

static int find_lost(struct rebuild *r)
{
    const struct lost_journal_search search = {.admin = &r->admin,
                                               .masters = r->options->server,
                                               .collections = &r->collections,
                                               .scan = &r->scan,
                                               .registers = r->old,
                                               .register_count = r->old_count,
                                               .masters_need_rebuild = r->was_needed,
                                               .arg = r,
                                               .found = on_lost_journal};

    return lost_journals_find(&search);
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
    if (rc == 0 && !r->is_restore)
        rc = find_lost(r);
    return rc != 0 ? rc : prepare_chosen(r);
}

/* ---- registering ---- */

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
    int rc = new_root_store(root, r->is_restore, &r->access, &call.reg);
    struct fid fid = call.reg.root;

    memcpy(JOURNAL_CONTENT_COLLECTION(call.collections, root->kind), root->content_collection, JOURNAL_NAME_MAX);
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
    for (size_t i = 0; i < r->foreign.count && rc == 0; i++)
        rc = needle_discard(&r->admin, &r->foreign.v[i]);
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
    struct journal_counts counts = {0};

    for (uint32_t i = 0; i < r->chosen.count; i++) {
        if (r->chosen.roots[i].is_removed)
            continue;
        printf("Found %s.\n", journal_label(r->chosen.roots[i].name, 0).text);
        journal_counts_add(&counts, r->chosen.roots[i].kind);
    }
    printf("%s %s registered%s.\n", journal_phrase(counts).text, journal_counts_sum(counts) == 1 ? "is" : "are",
           r->is_restore ? " from the backup" : "");
    if (counts.disks > 0)
        printf("Restart the NBD gateways that were running. To verify the disks, run: %s\n",
               advice_command("dfs journal check -master %s", r->options->server).text);
    if (counts.s3_partitions > 0 && !r->is_restore)
        printf("S3 gateways continue by themselves. To verify the objects, run: %s\n",
               advice_command("dfs s3 check -master %s", r->options->server).text);
    if (counts.fs_partitions > 0)
        printf("File system gateways and mounts continue by themselves. To verify the files, run: %s\n",
               advice_command("dfs fs check -master %s", r->options->server).text);
    fflush(stdout);
    int status = counts.s3_partitions > 0 && r->is_restore ? r->check_partitions(r->options) : 0;
    return r->chosen.count > 0 && !r->has_gap ? status | journal_cleanup(&r->admin, TOOL, r->options->server, false) : status;
}

/* ---- after `dfs restore` ---- */

/* Whether the masters accept calls, and have registers that come from a restore. */
static bool has_restored_registers(struct rebuild *r, struct journal_counts *counts)
{
    struct journal_register *regs;
    uint32_t count;
    bool is_restored = false;

    if (journal_collections_get(&r->admin, &r->collections) != 0 || journal_admin_list(&r->admin, &regs, &count) != 0)
        return false;
    for (uint32_t i = 0; i < count; i++) {
        is_restored |= epoch_restores(regs[i].epoch) > 0;
        if (regs[i].name[0] != '\0')
            journal_counts_add(counts, regs[i].kind);
    }
    free(regs);
    return is_restored;
}

/* A holder may replace a root at any time, so one counts as lost only if its register still names it afterwards. */
static bool has_lost_root(struct rebuild *r)
{
    struct journal_register *regs;
    struct register_call now;
    uint32_t count;
    bool is_lost = false;

    if (journal_admin_list(&r->admin, &regs, &count) != 0)
        return false;
    for (uint32_t i = 0; i < count && !is_lost; i++)
        is_lost = needle_probe(&r->admin, &regs[i].root) != 0 && journal_admin_get(&r->admin, regs[i].id, NULL, &now) == 0 &&
                  fid_equal(&now.reg.root, &regs[i].root);
    free(regs);
    return is_lost;
}

/* Earlier releases needed this command after a restore, so it succeeds there.  Returns false if a rebuild has work to do. */
static bool confirm_restore(struct rebuild *r)
{
    struct log_scan scan = {0};
    struct journal_label unknown;
    struct journal_counts counts = {0};
    bool is_confirmed = has_restored_registers(r, &counts) &&
                        log_scan_run(r->options->server, r->collections.log, &scan) == 0 &&
                        log_scan_find_unknown(&r->admin, &scan, &unknown) == DFS_ENOTFOUND &&
                        (scan.incomplete[0] != '\0' || !has_lost_root(r));

    if (is_confirmed)
        printf("%s %s registered since the restore, so nothing is changed.\n", journal_phrase(counts).text,
               journal_counts_sum(counts) == 1 ? "is" : "are");
    if (is_confirmed && scan.incomplete[0] != '\0')
        printf("The cluster is not complete yet: %s. See `dfs status`.\n", scan.incomplete);
    log_scan_release(&scan);
    return is_confirmed;
}

static int check_preconditions(struct rebuild *r)
{
    if (r->options->force)
        return journal_dirs_check(&r->admin, r->options->server);
    return look_before_stopping(r);
}

static int rebuild(struct rebuild *r)
{
    if (!r->options->force && confirm_restore(r))
        return 0;
    r->was_needed = journal_collections_get(&r->admin, &r->collections) == DFS_ELOADING;
    snprintf(r->admin.error, sizeof r->admin.error, "%s", dfs_err_text(DFS_ENOMEM)); /* every other failure writes its own */
    if (check_preconditions(r) != 0)
        return tool_complain(TOOL, "%s", r->admin.error);
    if (replace_registers(r) == 0)
        return report(r);
    tool_complain(TOOL, "%s", r->admin.error);
    return tool_complain(TOOL, "disks, S3 buckets and file systems stay unavailable until this command has succeeded");
}

int tool_journal_rebuild(const struct tool_options *o, restored_partitions_fn *check_partitions)
{
    struct rebuild r = {.options = o, .check_partitions = check_partitions, .access = {&r, probe_needles, store_needle}};

    if (journal_admin_open(&r.admin, TOOL, o->server, o->timeout_ms) != 0)
        return tool_complain(TOOL, "%s", r.admin.error);
    int status = rebuild(&r);
    free(r.foreign.v);
    free(r.old);
    saved_journals_release(&r.chosen);
    log_scan_release(&r.scan);
    journal_admin_close(&r.admin);
    return status;
}
