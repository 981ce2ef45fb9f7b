/* Decides when small records go to the volume servers' journal directories (-journalDir).
 *
 * A range there is kept in addition to the ordinary one, so a record whose write fails goes to the data directories without waiting
 * for an assign or a root.  It has a writer of its own, so that a full SSD does not count as a full store. */
#include "gateway/journal/state.h"

#include "needle/err.h"
#include "needle/label.h"
#include "net/cluster/space_floor.h"
#include "net/sys/backoff.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define TAIL_AGE_MS     60000u /* bounds what the loss of all SSDs costs */
#define RETRY_FIRST_MS  1000u
#define RETRY_ASSIGN_MS 8000u
#define RETRY_WRITE_MS  60000u /* longer, because a write that fails may delay its record by a timeout */
#define RESUME_MS       5000u  /* a node that stops keeps the journals off the SSDs, but the next leader may not know that */

/* The reserve of a full store relies on each checkpoint freeing as much as it copies, which a tail on the SSDs does not. */
bool ssd_is_wanted(const struct journal *j)
{
    if (journal_now_ms(j) < j->ssd.resume_ms)
        return false;
    const struct journal_space *space = &j->space.reported; /* of the data collection, to which the tail is copied */

    return space->has_journal_dirs && !journal_is_full(j) && space->room_bytes > space_margin_bytes(space->smallest_disk_bytes);
}

struct writer *ssd_writer(struct journal *j)
{
    struct writer *w = &j->ssd.writer;

    if (w->client == NULL) {
        w->client = j->writer.client;
        w->collections = j->writer.collections;
        w->tenant = j->writer.tenant;
        w->disk_type = DISK_TYPE_JOURNAL_NAME;
        memcpy(w->replication, j->writer.replication, sizeof w->replication);
    }
    return w;
}

void ssd_note_failure(struct journal *j, bool is_of_write)
{
    struct backoff policy = {.first_ms = RETRY_FIRST_MS, .limit_ms = is_of_write ? RETRY_WRITE_MS : RETRY_ASSIGN_MS};
    struct range_order *order = &j->ranges.orders[SUPPLY_SSD];
    uint64_t now_ms = journal_now_ms(j);

    if (now_ms >= order->retry_ms + RETRY_WRITE_MS)
        j->ssd.failures = 0;
    j->ssd.failures++;
    order->retry_ms = now_ms + backoff_ms(policy, j->ssd.failures);
}

void ssd_update_pause(struct journal *j)
{
    if (!j->space.reported.has_journal_dirs)
        j->ssd.resume_ms = journal_now_ms(j) + RESUME_MS;
    else if (j->space.reported.is_stop_over)
        j->ssd.resume_ms = 0;
}

void ssd_warn_if_abandoned(const struct journal *j)
{
    bool was_stopped = !j->is_ending || j->rc == DFS_ECANCELLED;

    if (was_stopped && min_u64(j->ssd.last_record, j->appends.acked) > j->appends.covered)
        log_warning(
            "journal '%s' is stopped without a checkpoint, so its latest writes are only in the volume servers' -journalDir; "
            "keep those directories until a gateway has opened it again",
            j->root.name);
}

void ssd_note_record(struct journal *j, uint64_t number)
{
    j->ssd.last_record = max_u64(j->ssd.last_record, number);
    if (j->ssd.oldest_record_ms == 0)
        j->ssd.oldest_record_ms = journal_now_ms(j);
}

void ssd_note_checkpoint(struct journal *j)
{
    bool may_leave_records = j->ssd.oldest_record_ms != 0 && j->appends.acked < j->appends.last;

    j->ssd.oldest_record_ms = may_leave_records ? journal_now_ms(j) : 0;
}

bool ssd_needs_checkpoint(const struct journal *j)
{
    if (j->ssd.oldest_record_ms == 0)
        return false;
    /* The holder's memory may have the only copy, or a node that stops is waiting. */
    if (!j->space.reported.has_journal_dirs || journal_now_ms(j) < j->ssd.resume_ms)
        return true;
    return journal_now_ms(j) - j->ssd.oldest_record_ms >= clock_interval_ms(TAIL_AGE_MS);
}
