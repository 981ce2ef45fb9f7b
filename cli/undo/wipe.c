/* A needle passes three stages before it can be erased: the sweep removes the rows that name it, a checkpoint lists it as dead, and
 * the holder deletes it.  The holder's reports show the first stage, and its committed roots show the others.  Small files are in
 * the tables of their map, and old blocks in the segments of their disk, so the holder then rewrites those, which die in turn. */
#include "cli/undo/wipe.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/undo/undo.h"
#include "gateway/journal/purge_request.h"
#include "gateway/map/manifest.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"

#define POLL_MS        250u
#define QUIET_MS       1000u /* longer than the pause between two passes of the sweep that follow from each other */
#define QUIET_RENEWALS 2u    /* the first may have been sent before the purge */
#define LIST_RETRY_S   60u   /* a run or a dead list that is due so soon has deletes that have failed */

static void pause_briefly(struct journal_admin *a)
{
    sync_wait_for(a->sync, &(struct sync_wait){0}, POLL_MS);
}

static int time_out(struct journal_admin *a, const struct journal_report *report)
{
    return journal_admin_fail(a, DFS_ETIMEOUT, "%s", report->waiting[0] != '\0' ? report->waiting : "`dfs status` may say why");
}

/* The caller repeats it, and its reads report an outage. */
static void send_request(struct journal_admin *a, uint64_t id, enum journal_request_kind kind, uint64_t checkpoint)
{
    struct register_call call = {.op = REGISTER_REQUEST, .reg.id = id, .request_count = 1};

    call.requests[0] = (struct journal_request){.kind = kind, .value = checkpoint};
    (void)journal_admin_call(a, &call);
}

static int read_again(struct journal_admin *a, struct root_read *r)
{
    uint64_t id = r->reg.id;

    root_read_release(r);
    *r = (struct root_read){.id = id};
    return journal_admin_read(a, r);
}

/* Waits until the holder frees nothing any more, or has released its disk.  Unless `purged` is 0, it asks for the rewrite of that
 * checkpoint meanwhile.  Either may take long, so the timeout counts only while the holder is stalled or silent. */
static int await_holder(struct journal_admin *a, uint64_t id, uint64_t purged)
{
    uint64_t lease_left_ms = UINT64_MAX, busy_ms = clock_mono_ms(), progress_ms = busy_ms;
    uint32_t renewals = 0;
    struct register_call now;
    int rc;

    while ((rc = journal_admin_get(a, id, NULL, &now)) == 0 && (now.lease_left_ms != 0 || journal_kind_is_map(now.reg.kind))) {
        bool has_renewed = now.lease_left_ms != 0 && now.lease_left_ms + POLL_MS / 2 > lease_left_ms;
        bool is_unheard = now.report.purge_checkpoint < purged;

        lease_left_ms = now.lease_left_ms;
        renewals += has_renewed;
        if (has_renewed && now.report.waiting_ms == 0 && !is_unheard)
            progress_ms = clock_mono_ms();
        if (now.report.common.is_freeing || is_unheard)
            busy_ms = clock_mono_ms();
        else if (renewals >= QUIET_RENEWALS && clock_mono_ms() >= busy_ms + QUIET_MS)
            break;
        if (clock_mono_ms() >= progress_ms + a->timeout_ms)
            return is_unheard ? journal_admin_fail(a, DFS_ETIMEOUT, PURGE_UNHEARD_TEXT) : time_out(a, &now.report);
        if (purged != 0)
            send_request(a, id, JOURNAL_REQUEST_PURGE, purged);
        pause_briefly(a);
    }
    return rc;
}

/* The runs and lists that the holder has yet to delete, of those that died up to that checkpoint.  Records
 * have no such number, and go with the runs of their checkpoint unless their deletes have failed. */
static uint32_t count_undeleted(const struct journal_root *root, uint64_t checkpoint)
{
    uint32_t count = 0;

    for (const struct dead_run *run = root->dead.v; run < root->dead.v + root->dead.count; run++)
        count += run->died != 0 ? run->died <= checkpoint && !journal_pins_keep(&root->pins, run)
                                : run->due_s != 0 && run->due_s <= clock_wall_s() + LIST_RETRY_S;
    for (uint32_t i = 0; i < root->lists.count; i++)
        count += root->lists.v[i].due_s <= clock_wall_s() + LIST_RETRY_S;
    return count;
}

/* A mirror replaces its pin with each of its points. */
static bool has_earlier_mirror_pin(const struct journal_pins *pins, uint64_t checkpoint)
{
    for (uint32_t i = 0; i < pins->count && pins->v[i].checkpoint < checkpoint; i++)
        if (journal_pin_has_suffix(&pins->v[i], PIN_SUFFIX_MIRROR))
            return true;
    return false;
}

/* Waits for the deletes of all that died up to that checkpoint, and with -force also for a mirror's next pin.  Deletes cause no
 * commit, so the holder is asked for checkpoints.  Whoever releases a disk has deleted its garbage before.  It updates *r. */
static int await_root(const struct wipe *w, struct root_read *r, uint64_t checkpoint)
{
    struct journal_admin *a = w->admin;
    uint64_t progress_ms = clock_mono_ms();
    uint32_t least = UINT32_MAX;
    int rc = 0;

    while (rc == 0 && !r->root.is_removed && (r->lease_left_ms != 0 || journal_kind_is_map(r->reg.kind))) {
        uint32_t left = r->root.checkpoint >= checkpoint ? count_undeleted(&r->root, checkpoint) : UINT32_MAX;

        if (left < least) {
            least = left;
            progress_ms = clock_mono_ms();
        }
        bool is_late = clock_mono_ms() >= progress_ms + a->timeout_ms;

        if (left == 0 && (is_late || !w->o->force || !has_earlier_mirror_pin(&r->root.pins, checkpoint)))
            break;
        if (is_late)
            return time_out(a, &r->report);
        if (left != 0)
            send_request(a, r->reg.id, JOURNAL_REQUEST_CHECKPOINT, r->root.checkpoint + 1);
        pause_briefly(a);
        rc = read_again(a, r);
    }
    return rc;
}

int wipe_await_rewrite(const struct wipe *w, struct root_read *r, uint64_t *clean)
{
    int rc = read_again(w->admin, r);

    if (rc == 0)
        rc = await_root(w, r, r->root.checkpoint + 2); /* one that is under way does not count */
    uint64_t epoch = r->reg.epoch;

    if (rc == 0 && (rc = await_holder(w->admin, r->reg.id, r->root.checkpoint)) == 0 && (rc = read_again(w->admin, r)) == 0)
        rc = await_root(w, r, *clean = r->root.checkpoint + 2);
    if (r->reg.epoch != epoch || r->lease_left_ms == 0)
        *clean = 0;
    return rc;
}

/* Whether the pin may keep what was purged, which a repetition no longer knows.  A map's pin must be younger than that content.  A
 * disk's pin must keep a needle that the rollback of a purged state has retired, or one in a dead list. */
static bool may_keep(const struct wipe *w, const struct journal_root *root, struct journal_pin *pin)
{
    const struct wipe_target *t = &w->target;
    const struct journal_pins alone = {pin, 1};
    struct root_read r = {.id = root->id, .wants_manifest = true, .pin = pin->name};
    struct lsm_manifest tree = {0};
    bool keeps = !t->has_freed || w->o->force;

    if (!keeps && t->oldest_content != 0)
        keeps = journal_admin_read(w->admin, &r) != 0 || lsm_manifest_decode(r.manifest, &tree) != 0 ||
                tree.unique >= t->oldest_content;
    for (uint32_t i = 0; i < root->lists.count && pin->checkpoint <= t->last_state; i++)
        keeps |= root->lists.v[i].pinned_bytes != 0;
    for (const struct dead_run *run = root->dead.v; run < root->dead.v + root->dead.count; run++)
        keeps |= run->died > t->first_state && run->died <= t->last_state + 1 && journal_pins_keep(&alone, run);
    lsm_manifest_release(&tree);
    root_read_release(&r);
    return keeps;
}

void wipe_begin(struct wipe *w, const struct tool_options *o, struct journal_admin *admin, enum journal_kind kind)
{
    *w = (struct wipe){.o = o, .admin = admin, .kind = kind};
    w->since_ms = kind == JOURNAL_KIND_MAP && !o->force ? clock_mono_ms() : 0;
}

void wipe_note_content(struct wipe *w, uint64_t number)
{
    if (number != 0 && (w->target.oldest_content == 0 || number < w->target.oldest_content))
        w->target.oldest_content = number;
}

/* Whether a value of -pins has the checkpoint.  It is a list of JOURNAL:FIRST-LAST, and any other text has all checkpoints. */
static bool is_listed(const char *list, uint64_t journal, uint64_t checkpoint)
{
    uint64_t id, first, last;

    for (int n; sscanf(list, "%" SCNu64 ":%" SCNu64 "-%" SCNu64 "%n", &id, &first, &last, &n) == 3; list += n + (list[n] == ','))
        if (id == journal && first <= checkpoint && checkpoint <= last)
            return true;
    return *list != '\0';
}

/* Names the pins before the checkpoint `clean` that may keep content.  A repetition would always name some under a snapshot plan
 * or a nightly backup, so -pins tells it those of the first run.  Any pin of a disk may keep old blocks. */
static void name_pins(struct wipe *w, const struct journal_root *root, uint64_t clean, const char *subject)
{
    bool is_told = w->o->until[0] != '\0' && w->kind != JOURNAL_KIND_DISK && !w->target.has_freed;
    const struct journal_pin *first = NULL, *last = NULL;
    size_t length = strlen(w->pins);

    for (struct journal_pin *pin = root->pins.v; pin < root->pins.v + root->pins.count; pin++) {
        if (is_told ? !is_listed(w->o->until, root->id, pin->checkpoint)
                    : !root->is_removed && (pin->checkpoint >= clean || !may_keep(w, root, pin)))
            continue;
        tool_complain("purge",
                      "%s: the snapshot, clone or backup '%s' of %s may keep content; when it is gone, run this with -force",
                      subject, pin->name, phrase_time(pin->created_s).text);
        first = first != NULL ? first : pin;
        last = pin;
    }
    if (last != NULL)
        w->lacks_pins |= (size_t)snprintf(w->pins + length, sizeof w->pins - length, ",%" PRIu64 ":%" PRIu64 "-%" PRIu64, root->id,
                                          first->checkpoint, last->checkpoint) >= sizeof w->pins - length;
}

/* is_guess: the journal may never have had the subject. */
static void await_journal(struct wipe *w, uint64_t id, const char *name, const char *subject, bool is_guess)
{
    struct register_call found;
    struct root_read r = {0};
    uint64_t clean = 0;

    (void)fflush(stdout);
    int rc = journal_admin_get(w->admin, id, name, &found);

    if (rc == 0 || rc == DFS_ENOTFOUND)
        w->collections = found.collections;
    r.id = found.reg.id;
    if (rc == 0 && journal_kind_is_map(w->kind))
        rc = await_holder(w->admin, r.id, 0);
    if (rc == 0)
        rc = journal_admin_read(w->admin, &r);
    if (rc == 0 && w->kind == JOURNAL_KIND_MAP) /* its rows have no content */
        rc = await_root(w, &r, clean = r.root.checkpoint + 2);
    while (rc == 0 && clean == 0 && !r.root.is_removed)
        rc = (w->rewrite_released != NULL && r.lease_left_ms == 0 ? w->rewrite_released : wipe_await_rewrite)(w, &r, &clean);
    bool is_own = !is_guess || w->kind == JOURNAL_KIND_MAP || r.report.fs.is_removed || strcmp(r.root.name, subject) == 0;

    if (rc == 0 && is_own)
        name_pins(w, &r.root, clean, subject);
    if (rc != 0 && rc != DFS_ENOTFOUND) /* a journal loses its register only after its last needle */
        w->status = tool_complain("purge", "%s: the gateway has not deleted all needles yet: %s", subject, w->admin->error);
    root_read_release(&r);
}

void wipe_await_deletes(struct wipe *w, uint64_t id, const char *name, const char *subject)
{
    if (!w->target.has_freed && !w->target.is_known && !w->o->force) {
        WIPE_LEAVE(w, "%s: the trash has nothing under this name, so nothing is erased. To repeat a purge, add -force", subject);
    } else if (!w->o->dry_run) {
        w->since_ms = w->target.has_freed ? w->since_ms : 0;
        await_journal(w, id, name, subject, false);
    }
}

void wipe_await_former(struct wipe *w, const char *subject)
{
    struct journal_register *all;
    uint32_t count;

    if (w->o->dry_run || !w->o->force)
        return;
    if (journal_admin_list(w->admin, &all, &count) != 0) {
        w->status = tool_complain("purge", "%s: %s", subject, w->admin->error);
        return;
    }
    for (const struct journal_register *reg = all; reg < all + count; reg++)
        if (reg->kind == w->kind && (reg->kind != JOURNAL_KIND_DISK || reg->name[0] == '\0'))
            await_journal(w, reg->id, NULL, subject, true);
    free(all);
}

int wipe_finish(struct wipe *w, int status)
{
    const struct journal_collections *names = &w->collections;
    /* Small writes to disks and files are in the journal's own records, and small files also in its tables. */
    const struct purge_choice choice = {
        .bases = {w->kind == JOURNAL_KIND_DISK ? names->data : JOURNAL_CONTENT_COLLECTION(*names, w->kind),
                  w->kind == JOURNAL_KIND_MAP ? "" : names->log, w->kind == JOURNAL_KIND_FS ? names->data : ""},
        .since_ms = w->since_ms,
    };

    /* Content that is left for another reason may still get into later pins, so -pins is not advised then. */
    if (w->pins[0] != '\0' && !w->lacks_pins && (status | w->status | w->leaves_content) == 0 && w->kind != JOURNAL_KIND_DISK)
        tool_complain("purge", "no other snapshot or backup may keep content, so repeat this with -force -pins %s", w->pins + 1);
    if (choice.bases[0][0] != '\0')
        w->status |= purge_chosen_volumes(w->o, &choice);
    if (w->status != 0)
        return tool_complain("purge", "content stays on the disks: when the cause is fixed, run this again with -force");
    (void)fflush(stdout);
    return wipe_leaves_content(w) ? tool_complain("purge", "not all that was named is erased") : status;
}
