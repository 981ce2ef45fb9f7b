/* Decides when the map needs a checkpoint and when its writes must wait, and carries a checkpoint out.
 *
 * A checkpoint writes the acknowledged entries of the memtable to level 0.  It then stays open for a running compaction, until
 * something else needs it to end. */
#include "gateway/map/state.h"

#include "needle/err.h"
#include "net/sys/clock.h"

#define TAIL_RECORDS 4096u       /* bounds the time of a takeover */
#define RETIREMENT_WEIGHT 256u   /* a retirement counts as so many bytes of the memtable, which bounds the time to sort them */
#define PENDING_BYTES_MAX (2u << 20)
#define RETIRE_MS 5000u          /* between checkpoints that only retirements call for */
#define PRESSED_RETIRE_MS 1000u  /* the same while writers may be waiting for that space */
#define PRESSED_MARGINS 4u       /* of room, which they could use up before it is free */
#define RECHECK_MS 1000u
#define OPEN_MS 1000u            /* a pin waits for the open checkpoint and for the next */

static uint64_t tail_bytes(const struct map *m)
{
    return lsm_memtable_bytes(m->memtable) + (uint64_t)m->log.retirement_count * RETIREMENT_WEIGHT;
}

/* When the memtables of all maps together are large, each map keeps less. */
static bool is_tail_large(const struct map *m)
{
    uint64_t limit = m->cache->sizes.memtable_bytes;

    return tail_bytes(m) >= (m->cache->memtable_bytes >= 2 * limit ? limit / 8 : limit);
}

bool lsm_checkpoint_throttles(const struct map *m)
{
    uint64_t limit = m->cache->sizes.memtable_bytes;

    return tail_bytes(m) >= (m->cache->memtable_bytes >= 3 * limit ? limit / 4 : 2 * limit) ||
           m->log.pending_bytes >= PENDING_BYTES_MAX || lsm_compaction_lags(m);
}

static uint64_t retire_interval_ms(const struct map *m)
{
    bool may_fill_soon = journal_room_bytes(m->journal) < PRESSED_MARGINS * journal_margin_bytes(m->journal);
    bool is_pressed = m->log.retirement_count > 0 && may_fill_soon;

    return clock_interval_ms(is_pressed ? PRESSED_RETIRE_MS : RETIRE_MS);
}

/* Whether records that the latest checkpoint does not cover call for another. */
static bool is_flush_due(struct map *m)
{
    const struct lsm_checkpoint *c = &m->checkpoint;

    if (m->log.acked == c->last_record)
        return false;
    if (is_tail_large(m) || m->log.acked - c->last_record >= TAIL_RECORDS)
        return true;
    if (tail_bytes(m) >= m->cache->sizes.memtable_bytes / 8) /* the other maps may grow while this one is idle */
        (void)lsm_time_has_come(m, loop_now_ms(m->loop) + RECHECK_MS);
    /* Only a checkpoint frees the space of retired needles, and brings tombstones to where a compaction finds them. */
    return (m->log.retirement_count > 0 || (lsm_needs_room(m) && m->compaction.retry_ms[0] == 0)) &&
           lsm_time_has_come(m, c->began_ms + retire_interval_ms(m));
}

bool lsm_checkpoint_is_urgent(const struct map *m)
{
    return m->checkpoint.frees_tables && journal_is_full(m->journal);
}

void lsm_checkpoint_begin(struct map *m)
{
    struct lsm_checkpoint *c = &m->checkpoint;
    struct lsm_memtable *fresh = lsm_memtable_new();

    if (!lsm_succeeded(m, fresh != NULL ? 0 : DFS_ENOMEM))
        return;
    c->state = LSM_CHECKPOINT_OPEN;
    c->began_ms = loop_now_ms(m->loop);
    c->last_record = m->log.acked;
    c->frees_tables = false;
    m->frozen = m->memtable;
    m->memtable = fresh;
    lsm_memtable_freeze(m->frozen, c->last_record);
    if (lsm_succeeded(m, lsm_log_reapply(m)) && lsm_succeeded(m, lsm_log_retire(m)))
        lsm_rewrite_start(m, &c->flush, 0);
}

static void flush(struct map *m)
{
    int rc = lsm_rewrite_step(&m->checkpoint.flush, LSM_STEP_NS);

    if (rc == DFS_EAGAIN || !lsm_succeeded(m, rc))
        return;
    lsm_rewrite_stop(&m->checkpoint.flush);
    lsm_memtable_free(m->frozen);
    m->frozen = NULL;
    m->compaction.may_be_due = true;
    lsm_wake(m);
}

/* While writes wait for the compaction, a further table in level 0 would not help them. */
static bool should_end(struct map *m)
{
    const struct lsm_checkpoint *c = &m->checkpoint;

    return !m->compaction.rewrite.is_running || lsm_checkpoint_is_urgent(m) || (is_flush_due(m) && !lsm_compaction_lags(m)) ||
           lsm_time_has_come(m, c->began_ms + OPEN_MS);
}

static void finish(struct map *m)
{
    struct lsm_buffer manifest = {0};

    if (lsm_succeeded(m, lsm_manifest_encode(&m->tree, &manifest)))
        lsm_succeeded(m, journal_checkpoint_finish(m->journal, bytes_of(manifest.p, manifest.n)));
    lsm_buffer_release(&manifest);
    m->checkpoint.state = LSM_CHECKPOINT_COMMITTING;
    if (m->checkpoint.label == LSM_LABEL_CHANGED)
        m->checkpoint.label = LSM_LABEL_COMMITTING;
}

static bool is_wanted(struct map *m)
{
    return (m->state == MAP_OPEN || m->state == MAP_DRAINING) &&
           (m->compaction.rewrite.is_running || m->tree.levels[LSM_UNFINISHED].count > 0 ||
            m->checkpoint.label == LSM_LABEL_CHANGED || is_flush_due(m));
}

void lsm_checkpoint_step(struct map *m)
{
    struct lsm_checkpoint *c = &m->checkpoint;

    if (c->flush.is_running)
        flush(m);
    if (!c->flush.is_running)
        lsm_compaction_step(m);
    if (m->state == MAP_ENDING)
        return;
    uint64_t bytes = lsm_memtable_bytes(m->memtable) + lsm_memtable_bytes(m->frozen);
    m->cache->memtable_bytes = m->cache->memtable_bytes - c->counted_bytes + bytes;
    c->counted_bytes = bytes;
    if (c->state == LSM_CHECKPOINT_IDLE && is_wanted(m))
        journal_want_checkpoint(m->journal);
    else if (c->state == LSM_CHECKPOINT_OPEN && !c->flush.is_running && m->compaction.rewrite.table == NULL && should_end(m))
        finish(m);
}
