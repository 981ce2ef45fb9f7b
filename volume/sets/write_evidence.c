/* Keeps the times of the last stored write and of the failures since then. */
#include "volume/sets/write_evidence.h"

#include "needle/bytes.h"
#include "net/health/peer_probe.h"

/* Writes that were sent together and fail together are one failure, however long they have waited. */
#define SENT_APART_MS 1000u

/* Every loop does this for every write, so the cache line is written at most once in a millisecond. */
static void advance(_Atomic uint64_t *time_ms, uint64_t now_ms)
{
    if (*time_ms < now_ms)
        *time_ms = now_ms;
}

static uint64_t cleared_ms(const struct write_evidence *e, enum write_target target)
{
    return max_u64(e->targets[target].stored_ms, e->excused_ms);
}

uint64_t write_evidence_failing_since_ms(const struct write_evidence *e, enum write_target target, uint64_t now_ms)
{
    const struct write_history *h = &e->targets[target];
    uint64_t since_ms = h->first_sent_ms;

    return since_ms > cleared_ms(e, target) && now_ms <= h->last_failed_ms + WRITE_FAILURES_GAP_MS ? since_ms : 0;
}

void write_evidence_note(struct write_evidence *e, const struct write_outcome *o)
{
    struct write_history *h = &e->targets[o->target];

    if (o->rc == 0) {
        advance(&h->stored_ms, o->ended_ms);
        if (o->bytes >= PEER_PROBE_PADDING_BYTES)
            advance(&e->large_stored_ms, o->ended_ms);
        return;
    }
    if (o->rejects_key)
        e->rejects_key = true;
    if (o->sent_ms <= cleared_ms(e, o->target))
        return;
    if (write_evidence_failing_since_ms(e, o->target, o->sent_ms) == 0)
        h->first_sent_ms = o->sent_ms;
    advance(&h->last_sent_ms, o->sent_ms);
    advance(&h->last_failed_ms, o->ended_ms);
    e->rc = o->rc;
    e->status = o->status;
}

bool write_evidence_blames(const struct write_evidence *e, const struct write_evidence *other, enum write_target target,
                           uint64_t now_ms)
{
    const struct write_history *h = &e->targets[target];
    uint64_t since_ms = write_evidence_failing_since_ms(e, target, now_ms);

    if (since_ms == 0 || h->last_failed_ms < since_ms + WRITE_FAILURES_MS || h->last_sent_ms < since_ms + SENT_APART_MS)
        return false;
    return other->targets[target].stored_ms >= since_ms && write_evidence_failing_since_ms(other, target, now_ms) == 0;
}
