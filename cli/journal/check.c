/* `dfs journal check`, which verifies that the needles of checkpoints and pins exist. */
#include "cli/journal/check.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/journal/cleanup.h"
#include "cli/journal/journal_tool.h"
#include "gateway/map/map.h"
#include "gateway/nbd/vdisk/vdisk.h"
#include "gateway/tools/journal/needles.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/health/advice.h"
#include "net/text/reporter.h"

#define TOOL       "journal check"
#define LIST_TRIES 5u
#define SHOWN_MAX  10u /* ids of one journal */

/* ---- the needles that a journal needs ---- */

/* A checkpoint that is opened read-only. */
struct listing {
    struct journal_admin *admin;
    struct vdisk *disk;
    struct fid_list *needles;
    struct sync_wait closing;
    bool is_listed;
    int rc;
};

static void on_needle(void *arg, const struct journal_needle *needle, bool)
{
    struct listing *l = arg;

    if (fid_list_add(l->needles, needle->fid, 1) != 0)
        l->rc = journal_admin_fail(l->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
}

static void on_opened(void *arg)
{
    struct listing *l = arg;

    vdisk_each_needle(l->disk, on_needle, l);
    l->is_listed = true;
    vdisk_close(l->disk);
}

static void on_closed(void *arg, int rc, const char *error)
{
    struct listing *l = arg;

    if (l->rc == 0 && !l->is_listed)
        l->rc = journal_admin_fail(l->admin, rc, "%s", error);
    sync_finish(&l->closing, l->rc);
}

static int list_disk(struct journal_admin *a, struct bytes manifest, struct fid_list *out)
{
    struct listing l = {.admin = a, .needles = out};
    struct vdisk_options options = {
        .client = &a->client, .manifest = manifest, .arg = &l, .opened = on_opened, .closed = on_closed};
    int rc = vdisk_open(&options, &l.disk);

    if (rc != 0)
        return journal_admin_fail(a, rc, "%s", dfs_err_text(rc));
    if (!sync_wait_for(a->sync, &l.closing, a->timeout_ms)) {
        l.rc = journal_admin_fail(a, DFS_ETIMEOUT, "reading its block map timed out; see `dfs status`, or raise -timeout");
        vdisk_abort(l.disk);
    }
    return sync_await(a->sync, &l.closing, 0);
}

static int add_table(void *arg, const struct journal_needle *needle)
{
    return fid_list_add(arg, needle->fid, 1);
}

/* Of a map it lists the tables, but not the needles that its rows name. */
int journal_list_checkpoint(struct journal_admin *a, const struct root_read *read, struct fid_list *out)
{
    if (!journal_kind_is_map(read->root.kind))
        return list_disk(a, read->manifest, out);
    int rc = map_manifest_needles(read->manifest, add_table, out);
    return rc != 0 ? journal_admin_fail(a, rc, "cannot decode its manifest: %s", dfs_err_text(rc)) : 0;
}

/* Each needle of a pin is either used by the current checkpoint, or dead and kept by that pin, or inherited and so kept by a pin
 * in the parent. */
static int list_version(struct journal_admin *a, struct root_read *read, struct fid_list *out)
{
    struct journal_root *root = &read->root;
    int rc = journal_admin_read(a, read);

    if (rc == 0 && (rc = root_load_dead_lists(a, root)) == DFS_ENOTFOUND)
        journal_admin_fail(a, rc, "a list of its old needles is missing, so its pins cannot be verified");
    if (rc == 0 && root_list_pinned(root, &root->pins, out) != 0)
        rc = journal_admin_fail(a, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    return rc != 0 || !read->wants_manifest ? rc : journal_list_checkpoint(a, read, out);
}

/* A holder may delete a checkpoint while it is read, so a failure counts only if the register has not changed since.  *out is
 * sorted, and empty if the journal is gone. */
static int list_needed(struct journal_admin *a, uint64_t id, struct fid_list *out)
{
    char error[sizeof a->error];
    uint64_t version = UINT64_MAX;
    int failure = 0;

    for (unsigned i = 0; i < LIST_TRIES; i++) {
        struct register_call now;
        int rc = journal_admin_get(a, id, NULL, &now);

        out->count = 0;
        if (rc != 0)
            return rc == DFS_ENOTFOUND ? 0 : rc;
        if (now.reg.version == version)
            break;
        struct root_read read = {.id = id, .wants_manifest = now.reg.name[0] != '\0'};
        version = now.reg.version;
        failure = list_version(a, &read, out);
        root_read_release(&read);
        fid_list_sort(out);
        if (failure == 0)
            return 0;
        memcpy(error, a->error, sizeof error);
    }
    return journal_admin_fail(a, failure, "%s", error);
}

/* ---- verifying ---- */

static void keep_if_listed(struct fid_list *list, const struct fid_list *sorted)
{
    size_t kept = 0;

    for (size_t i = 0; i < list->count; i++)
        if (fid_list_has(sorted, &list->v[i]))
            list->v[kept++] = list->v[i];
    list->count = kept;
}

static int report_needles(const char *label, struct fid_list *list, const char *state)
{
    char ids[SHOWN_MAX * (FID_TEXT_MAX + 1)] = "";

    fid_list_sort(list);
    for (size_t i = 0, n = 0; i < list->count && i < SHOWN_MAX; i++) {
        ids[n++] = ' ';
        n += fid_format(&list->v[i], ids + n);
    }
    if (list->count == 0)
        return 0;
    return tool_complain(TOOL, "%s: %s %s:%s%s", label, phrase_count(list->count, "needle is", "needles are").text, state, ids,
                         list->count > SHOWN_MAX ? " ..." : "");
}

/* A needle that is missing now was either lost, or deleted by the holder.  Only in the first case does a later root need it. */
static int verify(struct journal_admin *a, const struct journal_register *reg)
{
    struct journal_label label = journal_label(reg->name, reg->id);
    struct fid_list needed = {0}, missing = {0}, unreadable = {0};
    int status, rc = list_needed(a, reg->id, &needed);
    size_t count = needed.count;

    if (rc == 0 && (rc = needles_probe(a, &needed, &missing, &unreadable)) != 0)
        journal_admin_fail(a, rc, "%s", dfs_err_text(rc));
    if (rc == 0 && missing.count > 0 && (rc = list_needed(a, reg->id, &needed)) == 0)
        keep_if_listed(&missing, &needed);
    if (rc != 0)
        status = tool_complain(TOOL, "cannot verify %s: %s", label.text, a->error);
    else
        status = report_needles(label.text, &missing, "missing") | report_needles(label.text, &unreadable, "unavailable");
    if (status == 0 && reg->name[0] != '\0')
        printf("%s '%s' is complete, with %s.\n", journal_kind_is_map(reg->kind) ? "Partition" : "Disk", reg->name,
               phrase_count(count, "needle", "needles").text);
    free(needed.v);
    free(missing.v);
    free(unreadable.v);
    return status;
}

static int check_all(struct journal_admin *a, const struct tool_options *o)
{
    struct journal_register *regs;
    uint32_t count;
    struct journal_counts counts = {0};
    int status = 0;

    if (journal_collections_get(a, &(struct journal_collections){0}) != 0 || journal_admin_list(a, &regs, &count) != 0)
        return tool_complain(TOOL, "%s", a->error);
    for (uint32_t i = 0; i < count; i++) {
        status |= verify(a, &regs[i]);
        journal_counts_add(&counts, regs[i].kind);
    }
    if (count == 0)
        puts("The cluster has no disks and no S3 partitions.");
    if (counts.s3_partitions > 0)
        printf("The partitions hold the names of S3 objects. To verify their content too, run: %s\n",
               advice_command("dfs s3 check -master %s", o->server).text);
    if (counts.fs_partitions > 0)
        printf("The partitions of file systems hold the names of files. To verify their content too, run: %s\n",
               advice_command("dfs fs check -master %s", o->server).text);
    free(regs);
    return status | journal_cleanup(a, TOOL, o->server, o->force);
}

int tool_journal_check(const struct tool_options *o, int argc, char **argv)
{
    struct journal_admin a;
    int status = 0;

    if (journal_admin_open(&a, TOOL, o->server, o->timeout_ms) != 0)
        return tool_complain(TOOL, "%s", a.error);
    for (int i = 0; i < argc; i++) {
        struct register_call call;
        char shown[JOURNAL_NAME_MAX];
        int rc = journal_admin_get(&a, 0, argv[i], &call);

        label_text(bytes_str(argv[i]), shown, sizeof shown);
        if (rc == 0)
            status |= verify(&a, &call.reg);
        else if (rc == DFS_ENOTFOUND)
            status = tool_complain(TOOL, "there is no %s", journal_label(shown, 0).text);
        else
            status = tool_complain(TOOL, "cannot verify %s: %s", journal_label(shown, 0).text, a.error);
    }
    if (argc == 0)
        status = check_all(&a, o);
    journal_admin_close(&a);
    return status;
}
