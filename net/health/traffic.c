/* Subtracts and adds up the counts of requests. */
#include "net/health/traffic.h"

const char *traffic_count_name(enum traffic_count count)
{
    static const char *const names[TRAFFIC_COUNTS] = {
        [TRAFFIC_READ_BYTES] = "readBytes", [TRAFFIC_WRITTEN_BYTES] = "writtenBytes", [TRAFFIC_READS] = "reads",
        [TRAFFIC_WRITES] = "writes",        [TRAFFIC_FAILED_READS] = "failedReads",   [TRAFFIC_FAILED_WRITES] = "failedWrites",
    };

    return names[count];
}

struct traffic traffic_since(const struct traffic *now, const struct traffic *before)
{
    struct traffic increase = {0};

    for (unsigned i = 0; i < TRAFFIC_COUNTS; i++)
        if (now->count[i] > before->count[i])
            increase.count[i] = now->count[i] - before->count[i];
    return increase;
}

bool traffic_is_zero(const struct traffic *t)
{
    for (unsigned i = 0; i < TRAFFIC_COUNTS; i++)
        if (t->count[i] != 0)
            return false;
    return true;
}

static void advance(struct traffic_sum *s, uint64_t now_s)
{
    for (uint64_t second = s->second; second < now_s && second < s->second + TRAFFIC_REPORT_S; second++) {
        struct traffic *due = &s->due[second % TRAFFIC_REPORT_S];

        for (unsigned i = 0; i < TRAFFIC_COUNTS; i++)
            s->total.count[i] += due->count[i];
        *due = (struct traffic){0};
    }
    s->second = now_s;
}

void traffic_sum_add(struct traffic_sum *s, const struct traffic *increase, uint64_t now_ms)
{
    advance(s, now_ms / 1000);
    for (unsigned part = 0; part < TRAFFIC_REPORT_S; part++)
        for (unsigned i = 0; i < TRAFFIC_COUNTS; i++)
            s->due[part].count[i] += (increase->count[i] + part) / TRAFFIC_REPORT_S; /* these parts leave no remainder */
}

const struct traffic *traffic_sum_total(struct traffic_sum *s, uint64_t now_ms)
{
    advance(s, now_ms / 1000);
    return &s->total;
}
