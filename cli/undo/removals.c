/* Removals without a pause between them form a *burst*.  The run ends with the last burst that is more than the churn of temporary
 * files.  It reaches back across pauses, as a restart or a retry causes them, until it meets a long one, or a burst during which or
 * after which something was written.  gateway/s3/ui/history.js has the same rules. */
#include "cli/undo/removals.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"

static bool join(struct removal *b, struct removal x)
{
    if (!removal_run_join(&b->times, x.times))
        return false;
    b->order = min_u64(b->order, x.order);
    b->written = b->written == 0 || x.written == 0 ? b->written + x.written : min_u64(b->written, x.written);
    b->last_written = max_u64(b->last_written, x.last_written);
    b->young += x.young;
    b->old += x.old;
    b->pending += x.pending;
    b->is_undone |= x.is_undone;
    return true;
}

void removals_add(struct removals *r, struct removal x)
{
    if (!ARRAY_RESERVE(r->writes, r->write_cap, r->write_count + 1) || !ARRAY_RESERVE(r->bursts, r->cap, r->count + 1)) {
        r->lacks_memory = true;
        return;
    }
    x.last_written = x.written;
    if (x.written > 1)
        r->writes[r->write_count++] = x.written;
    if (x.times.last_ms != 0 && (r->count == 0 || !join(&r->bursts[r->count - 1], x)))
        r->bursts[r->count++] = x;
}

static size_t writes_before(const struct removals *r, uint64_t order)
{
    return lower_bound(&order, r->writes, r->write_count, sizeof order, order_by_u64);
}

/* Whether it has only removed what was just written: one thing, or several by turns. */
static bool is_churn(const struct removals *r, const struct removal *b)
{
    return b->young != 0 && b->old == 0 && (b == r->bursts || b->written > b[-1].order) &&
           (b->young == 1 || b->last_written > b->order);
}

/* Whether the pause after the burst has only interrupted a removal.  It has not if the burst has taken just the latest writes. */
static bool continues(const struct removals *r, const struct removal *b)
{
    size_t older = writes_before(r, b->written), known = writes_before(r, b->order + 1);

    return b->order != 0 && b[1].times.first_ms < b->times.last_ms + REMOVAL_LONG_PAUSE_MS &&
           writes_before(r, b[1].order) <= known && (b->young == 0 || b->old != 0 || older == 0 || known > older + b->young);
}

/* What a finished undo has restored no longer shows its writes, so the run cannot reach past it. */
static const struct removal *start_of_run(const struct removals *r, const struct removal *b)
{
    for (uint64_t pending = b->pending; b > r->bursts && (pending != 0 || !b->is_undone) && continues(r, b - 1);)
        pending += (--b)->pending;
    return b;
}

static void choose(const struct removals *r, bool takes_churn, struct removal_choice *out)
{
    const struct removal *newest = &r->bursts[r->count - 1], *last = newest;

    while (last > r->bursts && is_churn(r, last))
        last--;
    if (is_churn(r, last))
        last = newest;
    const struct removal *first = start_of_run(r, last);

    out->run = (struct removal_run){first->times.first_ms, (takes_churn ? newest : last)->times.last_ms};
    out->until_ms = last != newest && !takes_churn ? last[1].times.first_ms : 0;
    for (const struct removal *b = r->bursts; b <= newest; b++) {
        out->left_ms = out->left == 0 ? b->times.first_ms : out->left_ms;
        out->left += b < first || (b > last && !takes_churn) ? b->pending : 0;
    }
}

int removals_finish(struct removals *r, bool takes_churn, struct removal_choice *out)
{
    int rc = r->lacks_memory ? DFS_ENOMEM : 0;
    size_t bursts = 0, writes = 0;

    *out = (struct removal_choice){0};
    if (r->count != 0) {
        qsort(r->bursts, r->count, sizeof *r->bursts, order_by_u64);
        qsort(r->writes, r->write_count, sizeof *r->writes, order_by_u64);
        for (size_t i = 0; i < r->count; i++)
            if (bursts == 0 || !join(&r->bursts[bursts - 1], r->bursts[i]))
                r->bursts[bursts++] = r->bursts[i];
        for (size_t i = 0; i < r->write_count; i++)
            if (writes == 0 || r->writes[writes - 1] != r->writes[i])
                r->writes[writes++] = r->writes[i];
        choose(&(struct removals){.bursts = r->bursts, .writes = r->writes, .count = bursts, .write_count = writes}, takes_churn,
               out);
    }
    free(r->bursts);
    free(r->writes);
    *r = (struct removals){0};
    return rc;
}
