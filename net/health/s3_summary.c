/* Puts the summary of the S3 service into words. */
#include "net/health/s3_summary.h"

#include <stdio.h>

#include "net/text/reporter.h"

uint32_t s3_summary_held_by(const struct s3_summary *s, uint32_t index)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < S3_PARTITIONS_LISTED_MAX; i++)
        count += s->holder_of[i] == index + 1;
    return count;
}

const char *s3_summary_describe(const struct s3_summary *s, char out[S3_SUMMARY_TEXT_MAX])
{
    const struct s3_totals *t = &s->totals;
    int n = snprintf(out, S3_SUMMARY_TEXT_MAX, "S3 has %.40s running", phrase_count(s->gateways, "gateway", "gateways").text);

    if (s->held < s->partitions)
        n += snprintf(out + n, S3_SUMMARY_TEXT_MAX - (size_t)n, ", and %.40s of %u without a holder",
                      phrase_count(s->partitions - s->held, "partition", "partitions").text, s->partitions);
    n += snprintf(out + n, S3_SUMMARY_TEXT_MAX - (size_t)n, ".");
    if (s->counted > 0)
        n += snprintf(out + n, S3_SUMMARY_TEXT_MAX - (size_t)n, " %s %.40s with %.40s (%.20s%s), and %.40s (%.20s) in the trash.",
                      s->counted < s->partitions ? "The partitions that have reported so far store" : "It stores",
                      phrase_count(t->buckets, "bucket", "buckets").text,
                      phrase_count(s3_current_objects(t), "object", "objects").text, phrase_bytes(t->bytes).text,
                      t->old_bytes != 0 ? " with their old versions" : "", phrase_count(t->trash_objects, "object", "objects").text,
                      phrase_bytes(t->trash_bytes).text);
    if (s->pinned_bytes > 0)
        snprintf(out + n, S3_SUMMARY_TEXT_MAX - (size_t)n, " Backups keep at least %.20s more.",
                 phrase_bytes(s->pinned_bytes).text);
    return out;
}

/* ---- queues of events ---- */

void s3_queue_add(struct s3_queue *total, const struct s3_queue *q)
{
    total->length += q->length;
    total->lag_ms = max_u64(total->lag_ms, q->lag_ms);
    total->rejected += q->rejected;
    total->lost += q->lost;
}

bool s3_queue_is_in_trouble(const struct s3_queue *q)
{
    return q->lag_ms >= S3_QUEUE_LATE_MS || q->rejected != 0 || q->unreported != 0 || strcmp(q->error, S3_QUEUE_HELD) == 0;
}

/* Healthy queues are ordered by name, so that the same ones stay in the list. */
static bool precedes(const struct s3_queue *a, const struct s3_queue *b)
{
    int rank_a = 4 * s3_queue_is_in_trouble(a) + 2 * (a->error[0] != '\0') + (a->lost != 0);
    int rank_b = 4 * s3_queue_is_in_trouble(b) + 2 * (b->error[0] != '\0') + (b->lost != 0);
    int order = strcmp(a->bucket, b->bucket);

    if (rank_a != rank_b)
        return rank_a > rank_b;
    if (rank_a > 1 && a->length != b->length)
        return a->length > b->length;
    return (order != 0 ? order : strcmp(a->target, b->target)) < 0;
}

void s3_queue_offer(struct s3_queue *list, uint32_t *listed, uint32_t max, const struct s3_queue *q)
{
    uint32_t at = 0;
    struct s3_queue both;

    while (at < *listed && (strcmp(list[at].bucket, q->bucket) != 0 || strcmp(list[at].target, q->target) != 0))
        at++;
    if (at < *listed) {
        both = precedes(q, &list[at]) ? *q : list[at];
        s3_queue_add(&both, precedes(q, &list[at]) ? &list[at] : q);
        q = &both;
    } else {
        *listed += *listed < max;
    }
    for (; at > 0 && precedes(q, &list[at - 1]); at--)
        if (at < max)
            list[at] = list[at - 1];
    if (at < max)
        list[at] = *q;
}

const char *s3_queue_describe(const struct s3_queue *q, char out[S3_SUMMARY_TEXT_MAX])
{
    int n =
        snprintf(out, S3_SUMMARY_TEXT_MAX, "%.40s queued, lag %.40s, %.30s lost", phrase_count(q->length, "event", "events").text,
                 phrase_span(q->lag_ms / 1000).text, phrase_number(q->lost).text);

    if (q->rejected != 0)
        n += snprintf(out + n, S3_SUMMARY_TEXT_MAX - (size_t)n, ", %.30s rejected", phrase_number(q->rejected).text);
    if (q->error[0] != '\0')
        snprintf(out + n, S3_SUMMARY_TEXT_MAX - (size_t)n, "; last error: %s", q->error);
    return out;
}
