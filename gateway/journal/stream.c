/* Asks for the plan with an assign, whose one id is never used. */
#include "gateway/journal/stream.h"

#include "needle/check.h"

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
    s->next_request_ms = now_ms(s) + STRIPE_ASK_MS;
    if (rc == 0)
        s->writer->plan = result->reply.plan;
    s->planned(s);
}

void write_stream_note(struct write_stream *s, uint64_t bytes)
{
    if (now_ms(s) >= s->written_ms + STREAM_GAP_MS)
        s->bytes = 0;
    s->bytes += bytes;
    s->written_ms = now_ms(s);
    if (!write_stream_is_active(s) || s->is_asking || now_ms(s) < s->next_request_ms || s->writer->is_full)
        return;
    s->is_asking = writer_plan_start(s->writer, &s->request, on_planned) == 0;
}

uint32_t write_stream_width(const struct write_stream *s, uint32_t usual)
{
    if (!write_stream_is_active(s) || s->writer->plan.width == 0 || s->writer->is_full)
        return usual;
    uint32_t width = s->writer->plan.width;

    return (usual + width - 1) / width * width; /* only a multiple uses the disks evenly */
}

void write_stream_stop(struct write_stream *s)
{
    if (s->is_asking)
        master_assign_cancel(&s->request.result);
    s->is_asking = false;
}
