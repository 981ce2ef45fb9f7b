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
        snprintf(out + n, S3_SUMMARY_TEXT_MAX - (size_t)n, " %s %.40s with %.40s (%.20s), and %.40s (%.20s) in the trash.",
                 s->counted < s->partitions ? "The partitions that have reported so far store" : "It stores",
                 phrase_count(t->buckets, "bucket", "buckets").text, phrase_count(t->objects, "object", "objects").text,
                 phrase_bytes(t->bytes).text, phrase_count(t->trash_objects, "object", "objects").text,
                 phrase_bytes(t->trash_bytes).text);
    return out;
}
