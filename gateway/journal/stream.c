/* A stream of large needles asks for its plan with an assign, whose one id is never used. */
#include "gateway/journal/stream.h"

#include "needle/check.h"
#include "net/local_store.h"

static uint64_t now_ms(const struct write_stream *s)
{
    return loop_now_ms(s->writer->client->loop);
}

bool write_stream_is_active(const struct write_stream *s)
{
    uint64_t least_bytes = s->writer->own_host != NULL ? 1 : STREAM_BYTES; /* a relay sees only a part of each stream */

    return s->bytes >= least_bytes && now_ms(s) < s->written_ms + STREAM_GAP_MS;
}

static void on_planned(struct master_assign *result, int rc)
{
    struct write_stream *s = CONTAINER_OF(result, struct write_stream, request.result);

    s->is_asking = false;
    if (!write_stream_is_active(s))
        return;
    s->next_request_ms = now_ms(s) + STRIPE_ASK_MS;
    if (rc == 0)
        s->writer->plan = result->reply.plan;
    s->planned(s);
}

/* Gateways that begin together would each seem alone.  So one that has a node also asks halfway, only to be counted. */
static bool should_ask(const struct write_stream *s, uint64_t added_bytes)
{
    if (s->is_asking || s->writer->is_full)
        return false;
    if (write_stream_is_active(s))
        return now_ms(s) >= s->next_request_ms;
    bool passes_half = s->bytes >= STREAM_BYTES / 2 && s->bytes - added_bytes < STREAM_BYTES / 2;

    return passes_half && local_store_get() != NULL;
}

static void ask(struct write_stream *s)
{
    s->is_asking = writer_plan_start(s->writer, &s->request, on_planned) == 0;
}

/* Uploads that arrive together also end together, which is too late to count their gateways before the first plan. */
void write_stream_expect(struct write_stream *s, uint64_t bytes)
{
    bool may_ask = !s->is_asking && !s->writer->is_full && now_ms(s) >= s->next_count_ms;

    if (!may_ask || bytes < STREAM_BYTES / 2 || write_stream_is_active(s) || local_store_get() == NULL)
        return;
    s->next_count_ms = now_ms(s) + STRIPE_ASK_MS;
    ask(s);
}

void write_stream_note(struct write_stream *s, uint64_t bytes)
{
    if (now_ms(s) >= s->written_ms + STREAM_GAP_MS)
        s->bytes = 0;
    s->bytes += bytes;
    s->written_ms = now_ms(s);
    if (should_ask(s, bytes))
        ask(s);
}

uint32_t write_stream_width(const struct write_stream *s, uint32_t usual)
{
    if (!write_stream_is_active(s) || s->writer->plan.width == 0 || s->writer->is_full)
        return usual;
    uint32_t width = s->writer->plan.width;
    uint32_t multiple = (usual + width - 1) / width * width; /* only a multiple uses the disks evenly */

    CHECK(multiple <= STRIPE_WIDTH_MAX);
    return multiple;
}

void write_stream_stop(struct write_stream *s)
{
    if (s->is_asking)
        master_assign_cancel(&s->request.result);
    s->is_asking = false;
}

/* ---- small records ---- */

void small_stream_note(struct small_stream *s, uint32_t bytes, bool is_alone, uint64_t took_ms, uint64_t at_ms)
{
    bool is_slow = took_ms >= SMALL_STREAM_SLOW_MS && (!is_alone || bytes >= SMALL_STREAM_BYTES);

    s->slow_ms = is_slow ? min_u64(s->slow_ms + took_ms, UINT64_C(4) * SMALL_STREAM_SUM_MS) : s->slow_ms / 2;
    if (s->slow_ms >= SMALL_STREAM_SUM_MS)
        s->until_ms = at_ms + SMALL_STREAM_HOLD_MS;
}

bool small_stream_is_active(const struct small_stream *s, uint64_t at_ms)
{
    return s->slow_ms >= SMALL_STREAM_SUM_MS && at_ms < s->until_ms;
}

uint32_t small_stream_width(const struct small_stream *s, uint64_t at_ms)
{
    return at_ms < s->until_ms ? SMALL_STREAM_WIDTH : 1;
}
