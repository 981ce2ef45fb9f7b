/* Corrects the guard by the clocks of other processes: a master's votes, and a follower's readings.
 *
 * A process cannot tell by itself whether its clock is wrong or much time has passed.  If it trusted a clock that is ahead, it
 * would delete data whose TTL, trash period or retention has not ended.  If it never trusted one, it would keep a wrong time after
 * a real pause.  So a time is agreed only if a majority of the clocks, and at least two, have it.  While no time is agreed, the
 * earliest of the other clocks limits expiry, because a late deletion costs only space.  CLOCKS.md has all the rules. */
#include "needle/bytes.h"
#include "net/clock/clock_guard.h"

/* If all masters agree on a downtime, they wait only for NTP to correct clocks that were wrong at the boot. */
#define UNANIMOUS_WAIT_MAX_NS (300 * NS_PER_S)
/* Readings vary by their time in transit, which must not move the time back and forth. */
#define JITTER_NS             (2 * NS_PER_S)

static void agree_on(struct clock_guard *g, uint64_t agreed_ns)
{
    if (clock_distance(agreed_ns, g->agreed_ns) > JITTER_NS)
        g->agreed_ns = agreed_ns;
    g->confirmed_ns = g->mono_ns;
    if (g->role != CLOCK_VOTER) /* all voters may have started ahead, and must then recognize the correction */
        g->downtime_ns = 0;
    g->has_limit = false;
}

/* A clock that agrees with this one delays no expiry for now, but keeps it from following a later jump. */
static void limit_expiry(struct clock_guard *g, uint64_t other_ns)
{
    uint64_t limit_ns = other_ns;

    if (clocks_agree(other_ns, guard_time_ns(g)))
        limit_ns += CLOCK_TOLERANCE_NS;
    if (!g->has_limit || limit_ns < g->limit_ns)
        g->limit_ns = limit_ns;
    g->has_limit = true;
}

static uint32_t votes_for(const struct clock_guard *g, const struct clock_ballot *b, uint64_t candidate_ns)
{
    uint32_t votes = clocks_agree(g->own_ns, candidate_ns);

    for (uint32_t i = 0; i < b->count; i++)
        votes += clocks_agree(b->others_ns[i], candidate_ns);
    return votes;
}

static bool is_majority(const struct clock_ballot *b, uint32_t votes)
{
    return votes >= 2 && votes > b->electorate / 2;
}

static bool has_majority(const struct clock_guard *g, const struct clock_ballot *b, uint64_t candidate_ns)
{
    return is_majority(b, votes_for(g, b, candidate_ns));
}

/* Returns 0 if no time has a majority. */
static uint64_t find_majority(const struct clock_guard *g, const struct clock_ballot *b)
{
    if (has_majority(g, b, g->own_ns))
        return g->own_ns;
    for (uint32_t i = 0; b->are_masters && i < b->count; i++)
        if (has_majority(g, b, b->others_ns[i]))
            return b->others_ns[i];
    if (g->agreed_ns != 0 && has_majority(g, b, g->agreed_ns)) /* volume servers can keep a time that their master has left */
        return g->agreed_ns;
    return 0;
}

static void wait_out_agreed_downtime(struct clock_guard *g, const struct clock_ballot *b)
{
    uint64_t max_ns = votes_for(g, b, g->agreed_ns) == b->electorate ? UNANIMOUS_WAIT_MAX_NS : DOWNTIME_WAIT_MAX_NS;

    if (g->is_from_checkpoint) /* the downtime shows only when the clock is corrected */
        return;
    if (!guard_omits_agreed_downtime(g) || g->mono_ns - g->started_ns >= guard_wait_ns(guard_time_ns(g) - g->certain_ns, max_ns))
        g->certain_ns = 0;
}

static void count_votes(struct clock_guard *g, const struct clock_ballot *b)
{
    for (uint32_t i = 0; i < b->count; i++)
        guard_confirm_jump(g, b->others_ns[i]);
    uint64_t majority_ns = find_majority(g, b);

    g->is_known = true;
    g->is_unaided = b->are_masters && b->count == 0 && b->electorate > 1;
    if (majority_ns != 0) {
        agree_on(g, majority_ns);
        wait_out_agreed_downtime(g, b);
        return;
    }
    if (b->are_masters && g->agreed_ns != 0) /* the last majority's time runs on */
        return;
    g->agreed_ns = 0;
    g->has_limit = false;
    for (uint32_t i = 0; i < b->count; i++)
        limit_expiry(g, b->others_ns[i]);
}

static uint64_t system_of(const struct clock_ballot *b, uint32_t i)
{
    return b->systems_ns != NULL ? b->systems_ns[i] : b->others_ns[i];
}

/* Own times ignore a jump, so only the system clocks can outvote one. */
static bool do_clocks_confirm(const struct clock_guard *g, const struct clock_ballot *b, uint64_t ns)
{
    uint32_t votes = clocks_agree(g->system_ns, ns);

    for (uint32_t i = 0; i < b->count; i++)
        votes += clocks_agree(system_of(b, i), ns);
    return is_majority(b, votes);
}

/* While no majority confirms the cluster time, any new jump may be right.  A clock that was outvoted for the whole wait
 * stays so, or else the restart of a second master would begin a doubt. */
static void find_possible_times(struct clock_guard *g, const struct clock_ballot *b)
{
    g->others = (struct time_span){0};
    g->outvoted_ns = g->system_ns;
    if (do_clocks_confirm(g, b, guard_time_ns(g)))
        return;
    if (g->jump_ns != 0 || do_clocks_confirm(g, b, g->system_ns))
        g->outvoted_ns = 0;
    for (uint32_t i = 0; b->are_masters && i < b->count; i++) {
        bool has_jumped = !clocks_agree(system_of(b, i), b->others_ns[i]);

        if (has_jumped || g->agreed_ns == 0)
            guard_widen(g, &g->others, system_of(b, i));
    }
}

void guard_take_ballot(struct clock_guard *g, const struct clock_ballot *b)
{
    count_votes(g, b);
    find_possible_times(g, b);
}

void guard_take_reading(struct clock_guard *g, struct clock_reading r)
{
    g->is_known = true;
    g->is_unaided = r.time_ns == 0;
    g->heard_ns = r.time_ns;
    g->heard_offset_s = 0;
    if (r.time_ns != 0 && !clocks_agree(g->system_ns, r.time_ns))
        g->heard_offset_s = (int64_t)(g->system_ns / NS_PER_S) - (int64_t)(r.time_ns / NS_PER_S);
    guard_confirm_jump(g, r.time_ns);
    if (r.time_ns != 0 && r.is_agreed)
        agree_on(g, r.time_ns);
    else if (!clocks_agree(r.time_ns, g->agreed_ns))
        g->agreed_ns = 0;
    g->has_limit = false;
    g->others = (struct time_span){0};
    g->outvoted_ns = g->system_ns;
    if (r.time_ns == 0)
        return;
    limit_expiry(g, r.expiry_ns);
    guard_widen(g, &g->others, r.time_ns - min_u64(r.time_ns, r.behind_ns));
    guard_widen(g, &g->others, r.time_ns + min_u64(UINT64_MAX - r.time_ns, r.ahead_ns));
}
