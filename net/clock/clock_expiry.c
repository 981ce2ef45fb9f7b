/* Derives the expiry time and the checkpoint, which omit the steps and downtimes that are not trusted yet. */
#include <inttypes.h>

#include "needle/bytes.h"
#include "net/clock/clock_guard.h"
#include "net/sys/log.h"

/* A follower that has an agreed time waits for as long as the leader does, because the step may have been its own correction. */
bool guard_omits_step(const struct clock_guard *g)
{
    return g->mono_ns < g->step_trusted_ns && !(g->role == CLOCK_FOLLOWER && g->agreed_ns != 0);
}

static void forget_step(struct clock_guard *g)
{
    g->before_step_ns = 0;
    g->step_trusted_ns = 0;
}

/* While the process was down, time has passed, and the step may have been undone in whole or in part. */
static void resume_step(struct clock_guard *g, uint64_t now_ns)
{
    g->before_step_ns = max_u64(g->before_step_ns, now_ns - min_u64(now_ns, g->resumed_step_ns));
    g->resumed_step_ns = 0;
    if (now_ns <= g->before_step_ns + CLOCK_TOLERANCE_NS)
        forget_step(g);
    else
        g->step_trusted_ns = min_u64(g->step_trusted_ns, g->mono_ns + guard_wait_ns(now_ns - g->before_step_ns, STEP_WAIT_MAX_NS));
}

void guard_watch_for_step(struct clock_guard *g)
{
    uint64_t now_ns = guard_time_ns(g), last_ns = g->last_time_ns;
    bool awaits_majority = g->role == CLOCK_VOTER && g->has_limit;

    g->last_time_ns = g->is_known && !awaits_majority ? now_ns : 0;
    if (g->last_time_ns != 0 && g->resumed_step_ns != 0)
        resume_step(g, now_ns);
    if (last_ns == 0 || clocks_agree(now_ns, last_ns))
        return;
    if (g->mono_ns < g->step_trusted_ns)
        last_ns = min_u64(last_ns, g->before_step_ns);
    if (now_ns > last_ns + CLOCK_TOLERANCE_NS) {
        g->before_step_ns = last_ns;
        g->stepped_ns = g->mono_ns;
        g->step_trusted_ns = g->mono_ns + guard_wait_ns(now_ns - last_ns, STEP_WAIT_MAX_NS);
        if (guard_omits_step(g))
            log_warning("the clock has jumped ahead by %" PRIu64 " s: if that is wrong, correct it within %" PRIu64 " s, or data "
                        "will expire early",
                        (now_ns - last_ns) / NS_PER_S, (g->step_trusted_ns - g->mono_ns) / NS_PER_S);
    } else if (now_ns <= g->before_step_ns + CLOCK_TOLERANCE_NS) { /* the step is undone */
        forget_step(g);
    }
}

uint64_t guard_time_for_ns(const struct clock_guard *g, uint64_t span_ns)
{
    uint64_t ns = guard_time_ns(g);
    bool is_large = g->before_step_ns != 0 && ns > g->before_step_ns + span_ns / CLOCK_SPAN_PARTS;

    return is_large && g->mono_ns - g->stepped_ns < span_ns ? g->before_step_ns : ns;
}

bool guard_omits_agreed_downtime(const struct clock_guard *g)
{
    return g->certain_ns != 0 && g->agreed_ns != 0 && guard_time_ns(g) >= g->certain_ns + DOWNTIME_MIN_NS;
}

uint64_t guard_expiry_ns(const struct clock_guard *g)
{
    uint64_t ns = guard_possible_span(g).earliest_ns;

    if (!g->is_known)
        return 0;
    if (g->agreed_ns == 0)
        ns = min_u64(ns, guard_time_ns(g) - min_u64(guard_time_ns(g), g->downtime_ns));
    if (guard_omits_step(g))
        ns = min_u64(ns, g->before_step_ns);
    if (guard_omits_agreed_downtime(g))
        ns = min_u64(ns, g->certain_ns);
    return g->has_limit ? min_u64(ns, g->limit_ns) : ns;
}

/* A restart makes a jump ahead the own time, and a voter's majority would then confirm it as a downtime.  So it counts as a step.
 */
static void describe_step(const struct clock_guard *g, struct clock_checkpoint *c)
{
    uint64_t now_ns = guard_time_ns(g);

    if (g->role == CLOCK_VOTER && g->jump_ns != 0 && g->system_ns > g->own_ns && g->system_ns > now_ns) {
        c->before_step_ns = guard_omits_step(g) ? min_u64(now_ns, g->before_step_ns) : now_ns;
        c->step_ns = g->system_ns - c->before_step_ns;
        c->step_wait_ns = guard_wait_ns(c->step_ns, STEP_WAIT_MAX_NS);
    } else if (g->before_step_ns != 0) {
        c->before_step_ns = g->before_step_ns;
        c->step_ns = g->resumed_step_ns != 0 ? g->resumed_step_ns : now_ns - min_u64(now_ns, g->before_step_ns);
        c->step_age_ns = g->mono_ns - g->stepped_ns;
        c->step_wait_ns = g->step_trusted_ns - min_u64(g->step_trusted_ns, g->mono_ns);
    }
}

struct clock_checkpoint guard_checkpoint(const struct clock_guard *g)
{
    struct clock_checkpoint c = {.time_ns = g->own_ns - min_u64(g->own_ns, g->downtime_ns)};

    if (g->role == CLOCK_VOTER && !clocks_agree(g->own_ns, guard_anchor_ns(g))) /* it is outvoted */
        c.time_ns = guard_anchor_ns(g);
    if (guard_omits_step(g))
        c.time_ns = min_u64(c.time_ns, g->before_step_ns);
    if (guard_omits_agreed_downtime(g))
        c.time_ns = min_u64(c.time_ns, g->certain_ns);
    describe_step(g, &c);
    return c;
}
