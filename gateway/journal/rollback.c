/* A rollback is one checkpoint, whose user is this file.  It retires the needles that only the current checkpoint uses, and
 * revival.c does the opposite for those of the pin. */
#include "gateway/journal/root_ops.h"

#include <stdio.h>

#include "gateway/journal/state.h"
#include "needle/err.h"

static void on_load(void *arg, struct bytes)
{
    struct journal_rollback *r = arg;
    struct journal *j = r->journal;
    const struct journal_pin *pin = journal_pins_find(&j->root.pins, r->pin);

    if (pin != NULL)
        j->rollback.usage = (struct journal_usage){.size_bytes = pin->size_bytes, .live_bytes = pin->live_bytes};
    for (size_t i = 0; i < r->target.count; i++)
        j->rollback.usage.stored_bytes += r->target.v[i].bytes;
    journal_loaded(j, pin != NULL ? 0 : DFS_ENOTFOUND, "the pin does not exist");
    journal_close(j);
}

static void on_checkpoint(void *arg)
{
    struct journal_rollback *r = arg;
    int rc = 0;

    for (size_t i = 0; i < r->current.count && rc == 0; i++)
        rc = journal_retire(r->journal, &r->current.v[i]);
    journal_allocated(r->journal, rc != 0 ? rc : journal_checkpoint_finish(r->journal, r->manifest));
}

static void on_report(void *arg, struct journal_report *report)
{
    report->usage = ((const struct journal_rollback *)arg)->journal->rollback.usage;
}

static void ignore_event(void *)
{
}

static void ignore_request(void *, const struct journal_request *)
{
}

static void on_closed(void *arg, int rc, const char *error)
{
    struct journal_rollback *r = arg;
    bool is_committed = r->journal->rollback.request == NULL && r->journal->checkpoint.state == CHECKPOINT_IDLE;

    r->journal = NULL;
    snprintf(r->error, sizeof r->error, "%s", error);
    r->done(r, is_committed ? 0 : rc);
}

int journal_rollback_start(const struct journal_client *client, struct journal_rollback *r)
{
    static const struct journal_ops ops = {.load = on_load,
                                           .checkpoint = on_checkpoint,
                                           .committed = ignore_event,
                                           .progress = ignore_event,
                                           .request = ignore_request,
                                           .report = on_report,
                                           .closed = on_closed};
    const struct journal_open_options options = {.id = r->journal_id,
                                                 .next_epoch = r->next_epoch,
                                                 .attachment = ATTACHMENT_EXCLUDE,
                                                 .skips_manifest = true,
                                                 .sets_undo_pin = true};
    int rc = journal_open(client, &options, &ops, r, &r->journal);

    if (rc == 0)
        revival_start(r->journal, r);
    return rc;
}
