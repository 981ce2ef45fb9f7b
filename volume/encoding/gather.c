/* Coalesces reads of nearby ranges. */
#include "volume/encoding/gather.h"

#include <stdlib.h>

#include "needle/bytes.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"

/* Reading this many unwanted bytes costs less than another request. */
#define GAP_MAX (32u << 10)

/* Ranges that one read covers. */
struct span {
    const struct gather_range *ranges;
    uint32_t count;
    uint64_t pos, end;
    bool contiguous; /* both in the source and at the destination */
};

void gather_add(struct gather *g, struct gather_range range)
{
    CHECK(g->count < GATHER_RANGES_MAX && range.bytes <= GATHER_READ_MAX);
    g->ranges[g->count++] = range;
}

static void sort_ranges(struct gather *g)
{
    for (uint32_t i = 1; i < g->count; i++)
        if (g->ranges[i].pos < g->ranges[i - 1].pos) {
            qsort(g->ranges, g->count, sizeof *g->ranges, order_by_u64);
            return;
        }
}

static struct span span_from(const struct gather *g, uint32_t first)
{
    const struct gather_range *r = &g->ranges[first];
    struct span s = {r, 1, r->pos, r->pos + r->bytes, true};

    for (r++; first + s.count < g->count && r->pos <= s.end + GAP_MAX && r->pos + r->bytes - s.pos <= GATHER_READ_MAX; r++) {
        s.contiguous &= r->pos == s.end && r->to == r[-1].to + r[-1].bytes;
        s.end = max_u64(s.end, r->pos + r->bytes);
        s.count++;
    }
    return s;
}

static int read_together(struct gather *g, const struct span *s)
{
    int rc = g->read(g->arg, s->pos, (size_t)(s->end - s->pos), s->contiguous ? s->ranges->to : g->scratch);

    for (uint32_t i = 0; i < s->count && rc == 0 && !s->contiguous; i++)
        memcpy(s->ranges[i].to, g->scratch + (s->ranges[i].pos - s->pos), s->ranges[i].bytes);
    return rc;
}

static int read_span(struct gather *g, const struct span *s, uint64_t *failed_key)
{
    int rc = read_together(g, s);
    uint32_t i = 0;

    /* The damage may be in a gap.  If it is not, this finds the record that it affects. */
    if ((rc == DFS_EIO || rc == DFS_ECORRUPT) && s->count > 1)
        while ((rc = g->read(g->arg, s->ranges[i].pos, s->ranges[i].bytes, s->ranges[i].to)) == 0 && i + 1 < s->count)
            i++;
    if (rc != 0)
        *failed_key = s->ranges[i].key;
    return rc;
}

int gather_run(struct gather *g, uint64_t *failed_key)
{
    int rc = 0;

    sort_ranges(g);
    for (uint32_t i = 0; i < g->count && rc == 0;) {
        struct span s = span_from(g, i);

        rc = read_span(g, &s, failed_key);
        i += s.count;
    }
    g->count = 0;
    return rc;
}
