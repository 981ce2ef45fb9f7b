/* Derives the possible times, between which the present lies while clocks disagree. */
#include "needle/bytes.h"
#include "net/clock/clock_guard.h"

/* For so long after a jump, the votes may rest on readings from before it.  Masters exchange theirs five times a
 * second.  That of a volume server needs a heartbeat, a sweep and a lease, which take up to 2.5 s in all. */
#define VOTER_VOTE_NS  NS_PER_S
#define SERVER_VOTE_NS (3 * NS_PER_S)

/* A late date stays, so a jump ahead waits for the next vote if that is about to come. */
bool guard_is_outvoted(const struct clock_guard *g)
{
    if (g->agreed_ns == 0 || g->outvoted_ns == 0)
        return false;
    return clocks_agree(g->system_ns, g->outvoted_ns) || (g->system_ns > g->agreed_ns && guard_is_confirmed(g));
}

void guard_widen(const struct clock_guard *g, struct time_span *span, uint64_t ns)
{
    if (ns == 0 || clocks_agree(ns, guard_time_ns(g)))
        return;
    if (span->earliest_ns == 0 || ns < span->earliest_ns)
        span->earliest_ns = ns;
    span->latest_ns = max_u64(span->latest_ns, ns);
}

struct time_span guard_possible_span(const struct clock_guard *g)
{
    struct time_span span = {guard_time_ns(g), guard_time_ns(g)};

    if (!guard_is_outvoted(g))
        guard_widen(g, &span, g->system_ns);
    guard_widen(g, &span, g->others.earliest_ns);
    guard_widen(g, &span, g->others.latest_ns);
    /* If the cluster time is 0, guard_widen() takes the span for empty, and replaces its beginning. */
    span.earliest_ns = min_u64(span.earliest_ns, guard_time_ns(g));
    return span;
}

bool guard_awaits_vote(const struct clock_guard *g, struct time_span possible)
{
    uint64_t vote_ns = g->role == CLOCK_VOTER ? VOTER_VOTE_NS : SERVER_VOTE_NS;
    bool has_just_jumped = g->jump_ns != 0 && g->mono_ns - g->jumped_ns < vote_ns;

    return has_just_jumped && g->system_ns > possible.latest_ns + CLOCK_TOLERANCE_NS;
}

void guard_watch_for_jump_back(struct clock_guard *g, uint64_t earliest_ns)
{
    uint64_t last_ns = max_u64(g->last_earliest_ns, guard_time_ns(g));
    bool has_moved = !clocks_agree(earliest_ns, g->last_earliest_ns);

    if (has_moved && earliest_ns + CLOCK_TOLERANCE_NS < last_ns) {
        g->back_from_ns = last_ns;
        g->back_to_ns = earliest_ns;
    } else if (earliest_ns >= g->back_from_ns && earliest_ns == guard_time_ns(g)) {
        g->back_from_ns = 0;
        g->back_to_ns = 0;
    }
    if (g->is_known) /* a clock that the first vote corrects has never been the cluster time */
        g->last_earliest_ns = earliest_ns;
}
