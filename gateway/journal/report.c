/* Tells the masters and the log how much space a journal uses, and why it waits. */
#include "gateway/journal/report.h"

#include <inttypes.h>
#include <stdio.h>

#include "gateway/journal/state.h"
#include "net/health/placement_error.h"
#include "net/sys/log.h"
#include "net/text/reporter.h"
#include "net/wire_phrases.h"

#define STALL_MS 1000u /* a shorter wait is not reported */
#define CHECK_MS 1000u
#define LOG_MS 10000u

/* Reports this reason if it has lasted long enough, and no reason has been reported yet. */
static void consider(const struct journal *j, struct journal_report *out, uint64_t since_ms, const char *what, const char *why)
{
    uint64_t now_ms = journal_now_ms(j);

    if (out->waiting[0] != '\0' || now_ms < since_ms + STALL_MS)
        return;
    out->waiting_ms = now_ms - since_ms;
    if (snprintf(out->waiting, sizeof out->waiting, "%s: %s", what, why[0] != '\0' ? why : "no response yet") > 0)
        sentence_trim(out->waiting, sizeof out->waiting);
}

static void consider_read(const struct journal *j, struct journal_report *out, const struct fetch *f, const char *what)
{
    char text[64];

    if (f == NULL)
        return;
    snprintf(text, sizeof text, "%s waits for volume %u", what, f->req.fid.volume_id);
    consider(j, out, f->op.started_ms, text, f->op.error);
}

/* Causes come before their effects: a record may wait for a range, which waits for a commit. */
static void find_reason(const struct journal *j, struct journal_report *out)
{
    const struct range_write *record = &j->appends.slots[(j->appends.acked + 1) % RECORDS_IN_FLIGHT];
    const struct range_write *blob = TAILQ_FIRST(&j->checkpoint.blobs);
    const struct takeover *t = &j->takeover;
    const struct commit *c = &j->commit;

    if (j->phase == PHASE_TAKING)
        consider(j, out, t->call.started_ms, "the masters do not respond", t->call.error);
    if (j->phase <= PHASE_SERVING && j->lease.ends_ms != 0)
        consider(j, out, j->lease.ends_ms, WIRE_NOT_RENEWED, j->lease.error);
    if (t->read.state != NULL)
        consider(j, out, t->call.started_ms, "the takeover waits", t->read.error);
    consider_read(j, out, replay_oldest_read(j), "the takeover");
    if (j->space.full_since_ms != 0)
        consider(j, out, j->space.full_since_ms, JOURNAL_WAIT_FULL, j->writer.trouble);
    if (c->call.is_running)
        consider(j, out, c->call.started_ms, "the masters do not accept a commit", c->call.error);
    if (c->put.is_running)
        consider(j, out, c->put.started_ms, "the root is not stored", j->writer.trouble);
    if (j->appends.acked < j->appends.last && !record->is_stored)
        consider(j, out, record->started_ms, "a write is not stored", j->writer.trouble);
    if (blob != NULL && (blob->range == NULL || blob->send.failures > 0) && j->writer.trouble[0] != '\0')
        consider(j, out, blob->started_ms, "a checkpoint is not stored", j->writer.trouble);
    consider_read(j, out, j->rollback.is_reading ? &j->rollback.fetch : reads_oldest(j), "a read");
}

struct journal_stall journal_stall(const struct journal *j)
{
    struct journal_report report = {0};

    find_reason(j, &report);
    return (struct journal_stall){.ms = report.waiting_ms,
                                  .is_anywhere = journal_is_full(j) || placement_error_of(report.waiting) != PLACEMENT_OTHER};
}

bool journal_is_stalled(const struct journal *j)
{
    return journal_stall(j).ms != 0;
}

/* The root describes only its checkpoint.  Until the user has the predecessor's tail, the register has the better figures. */
struct journal_usage report_usage(struct journal *j)
{
    struct journal_usage usage = j->root.usage;
    struct journal_report now = {.usage = j->ranges.inherited_count > 0 ? j->reg.usage : usage};

    if (j->phase == PHASE_SERVING && journal_has_user(j) && !j->root.is_removed && j->rollback.request == NULL) {
        now = (struct journal_report){0};
        j->ops->report(j->arg, &now);
    }
    usage.live_bytes = now.usage.live_bytes;
    usage.stored_bytes = now.usage.stored_bytes;
    return usage;
}

void report_fill(struct journal *j, struct journal_report *out)
{
    struct journal_report own = {0};

    *out = (struct journal_report){0};
    if (j->phase == PHASE_SERVING && journal_has_user(j) && j->rollback.request == NULL)
        j->ops->report(j->arg, out);
    else
        out->usage = j->phase <= PHASE_LOADING ? j->reg.usage : report_usage(j);
    if (j->phase > PHASE_LOADING) {
        out->usage.pins = j->root.pins.count;
        out->usage.pinned_bytes = garbage_pinned_bytes(j);
        for (uint32_t i = 0; i < j->root.pins.count; i++)
            out->has_mirror_pin |= journal_pin_has_suffix(&j->root.pins.v[i], PIN_SUFFIX_MIRROR);
        if (j->root.kind == JOURNAL_KIND_FS)
            out->fs.pins = journal_pins_count(&j->root.pins, 0);
    }
    if (j->phase == PHASE_SERVING && journal_has_user(j) && j->space.reported.has_journal_dirs) {
        out->is_on_ssd = journal_is_on_ssd(j);
        out->has_left_ssd = !out->is_on_ssd && (j->ssd.failures > 0 || !ssd_is_wanted(j));
    }
    if (replay_oldest_read(j) != NULL)
        out->awaited_volume = replay_oldest_read(j)->req.fid.volume_id;
    /* The removal of a clone waits for its parent, and that may wait for its own. */
    for (const struct journal *k = j; k != NULL; k = k->closing.parent.journal)
        find_reason(k, &own);
    if (own.waiting[0] != '\0') {
        memcpy(out->waiting, own.waiting, sizeof out->waiting);
        out->waiting_ms = max_u64(out->waiting_ms, own.waiting_ms);
    }
}

void report_step(struct journal *j)
{
    struct journal_report report = {0};

    /* This also runs the other steps at least once a second, which those that look at the clock rely on. */
    (void)journal_time_has_come(j, journal_now_ms(j) + CHECK_MS);
    if (j->logged_ms != 0 && journal_now_ms(j) < j->logged_ms + LOG_MS)
        return;
    find_reason(j, &report);
    if (report.waiting[0] == '\0')
        return;
    j->logged_ms = journal_now_ms(j);
    const char *name = j->reg.name[0] != '\0' ? j->reg.name : j->root.name;
    if (name[0] == '\0') /* it was opened by its id, and the masters have not responded yet */
        log_warning("journal %" PRIu64 " has waited for %" PRIu64 " s: %s", j->reg.id, report.waiting_ms / 1000, report.waiting);
    else
        log_warning("journal '%s' has waited for %" PRIu64 " s: %s", name, report.waiting_ms / 1000, report.waiting);
}
