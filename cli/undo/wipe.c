/* A needle passes three stages before it can be erased: the sweep removes the rows that name it, a checkpoint lists it as dead, and
 * the holder deletes it.  The holder's reports show the first stage, and its committed roots show the others. */
#include "cli/undo/wipe.h"

#include <stdio.h>

#include "cli/admin/tool_run.h"
#include "cli/undo/undo.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"

#define POLL_MS        250u
#define QUIET_MS       1000u /* longer than the pause between two passes of the sweep that follow from each other */
#define QUIET_RENEWALS 2u    /* the first may have been sent before the purge */
#define LIST_RETRY_S   60u   /* a dead list that is due so soon has runs whose deletes have failed */

static void pause_briefly(struct journal_admin *a)
{
    sync_wait_for(a->sync, &(struct sync_wait){0}, POLL_MS);
}

static int time_out(struct journal_admin *a, const struct journal_report *report)
{
    return journal_admin_fail(a, DFS_ETIMEOUT, "%s", report->waiting[0] != '\0' ? report->waiting : "`dfs status` may say why");
}

/* The sweep of a large subvolume takes long, so the timeout counts only while the holder is stalled or silent. */
static int await_sweep(struct journal_admin *a, uint64_t id)
{
    uint64_t lease_left_ms = UINT64_MAX, busy_ms = clock_mono_ms(), progress_ms = busy_ms;
    uint32_t renewals = 0;
    struct register_call now;
    int rc;

    while ((rc = journal_admin_get(a, id, NULL, &now)) == 0) {
        bool has_renewed = now.lease_left_ms != 0 && now.lease_left_ms + POLL_MS / 2 > lease_left_ms;

        lease_left_ms = now.lease_left_ms;
        renewals += has_renewed;
        if (has_renewed && now.report.waiting_ms == 0)
            progress_ms = clock_mono_ms();
        if (now.report.common.is_freeing)
            busy_ms = clock_mono_ms();
        else if (renewals >= QUIET_RENEWALS && clock_mono_ms() >= busy_ms + QUIET_MS)
            break;
        if (clock_mono_ms() >= progress_ms + a->timeout_ms)
            return time_out(a, &now.report);
        pause_briefly(a);
    }
    return rc;
}

/* The runs and lists that the holder has yet to delete, of those that died up to that checkpoint. */
static uint32_t count_undeleted(const struct journal_root *root, uint64_t checkpoint)
{
    uint32_t count = 0;

    for (const struct dead_run *run = root->dead.v; run < root->dead.v + root->dead.count; run++)
        count += run->died != 0 && run->died <= checkpoint && !journal_pins_keep(&root->pins, run);
    for (uint32_t i = 0; i < root->lists.count; i++)
        count += root->lists.v[i].due_s <= clock_wall_s() + LIST_RETRY_S;
    return count;
}

/* Deletes cause no commit, so the holder is asked for checkpoints.  One that was under way at the start does not count.  Whoever
 * releases a disk has deleted its garbage before.  *r has the last root. */
static int await_root(struct journal_admin *a, struct root_read *r)
{
    const uint64_t id = r->reg.id, checkpoint = r->root.checkpoint + 2;
    uint64_t progress_ms = clock_mono_ms();
    uint32_t least = UINT32_MAX;
    int rc = 0;

    while (rc == 0 && !r->root.is_removed && (r->lease_left_ms != 0 || journal_kind_is_map(r->reg.kind))) {
        uint32_t left = r->root.checkpoint >= checkpoint ? count_undeleted(&r->root, checkpoint) : UINT32_MAX;
        struct register_call call = {.op = REGISTER_REQUEST,
                                     .reg.id = id,
                                     .requests[0] = {.kind = JOURNAL_REQUEST_CHECKPOINT, .value = r->root.checkpoint + 1},
                                     .request_count = 1};

        if (left == 0)
            break;
        if (left < least) {
            least = left;
            progress_ms = clock_mono_ms();
        }
        if (clock_mono_ms() >= progress_ms + a->timeout_ms)
            return time_out(a, &r->report);
        (void)journal_admin_call(a, &call); /* it is repeated, and the read reports an outage */
        pause_briefly(a);
        root_read_release(r);
        *r = (struct root_read){.id = id};
        rc = journal_admin_read(a, r);
    }
    return rc;
}

/* A root does not tell which object or file a needle belonged to, so this may also count what others have deleted. */
static void report_pins(const struct journal_root *root, const char *subject)
{
    bool keeps_needles = root->usage.pinned_bytes != 0;

    for (uint32_t i = 0; i < root->dead.count; i++)
        keeps_needles |= journal_pins_keep(&root->pins, &root->dead.v[i]);
    if (root->pins.count == 0 || (!keeps_needles && root->lists.count == 0))
        return;
    printf(
        "%s: what a snapshot, clone or backup has stays on the disks. There %s %s; the oldest is '%s' of %s. Run this again with "
        "-force when those that have the data are gone.\n",
        subject, root->pins.count == 1 ? "is" : "are", phrase_count(root->pins.count, "such pin", "such pins").text,
        root->pins.v[0].name, phrase_time(root->pins.v[0].created_s).text);
}

void wipe_begin(struct wipe *w, const struct tool_options *o, struct journal_admin *admin, enum journal_kind kind)
{
    *w = (struct wipe){.o = o, .admin = admin, .kind = kind, .began_ms = clock_mono_ms()};
}

void wipe_await_deletes(struct wipe *w, uint64_t id, const char *name, const char *subject)
{
    struct register_call found;
    struct root_read r = {0};

    if (w->o->dry_run)
        return;
    if (!w->has_freed && !w->names_whole && !w->o->force) {
        printf("%s: nothing is erased from the disks. To complete an earlier purge, add -force.\n", subject);
        return;
    }
    (void)fflush(stdout);
    int rc = journal_admin_get(w->admin, id, name, &found);

    if (rc == 0 || rc == DFS_ENOTFOUND)
        w->collections = found.collections;
    r.id = found.reg.id;
    if (rc == 0 && journal_kind_is_map(w->kind))
        rc = await_sweep(w->admin, r.id);
    if (rc == 0)
        rc = journal_admin_read(w->admin, &r);
    if (rc == 0)
        rc = await_root(w->admin, &r);
    if (rc == 0)
        report_pins(&r.root, subject);
    else if (rc != DFS_ENOTFOUND) /* a journal loses its register only after its last needle */
        w->status = tool_complain("purge", "%s: the gateway has not deleted all needles yet: %s", subject, w->admin->error);
    root_read_release(&r);
}

int wipe_finish(struct wipe *w)
{
    const struct journal_collections *names = &w->collections;
    /* Small writes to disks and files are in the journal's own records. */
    const struct purge_choice choice = {
        .bases = {w->kind == JOURNAL_KIND_DISK ? names->data : JOURNAL_CONTENT_COLLECTION(*names, w->kind),
                  w->kind == JOURNAL_KIND_MAP ? "" : names->log},
        .since_ms = w->has_freed && !w->o->force ? w->began_ms : 0,
    };

    if (choice.bases[0][0] != '\0')
        w->status |= purge_chosen_volumes(w->o, &choice);
    if (w->status != 0)
        tool_complain("purge",
                      "content stays on the disks: when the cause is fixed, run this again with -force, or "
                      "`dfs purge -collection %s`",
                      choice.bases[0]);
    return w->status;
}
