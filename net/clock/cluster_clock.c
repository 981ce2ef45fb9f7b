/* Owns the guard of this process: locks it, keeps its times running on the monotonic clock, and checks the rules after each use. */
#include "net/clock/cluster_clock.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>

#include "needle/bytes.h"
#include "needle/check.h"
#include "net/clock/clock_guard.h"
#include "net/clock/possible_times.h"
#include "net/sys/log.h"

static struct clock_guard guard;

/* Whether clock_possible_times() needs the guard even if the system clock agrees with the cluster time. */
static atomic_bool has_other_times;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* A time of 0 stays 0. */
static void advance(uint64_t *time_ns, uint64_t elapsed_ns)
{
    if (*time_ns != 0)
        *time_ns += elapsed_ns;
}

/* Locks the guard, and brings it up to date. */
static struct clock_guard *enter(void)
{
    struct clock_guard *g = &guard;

    pthread_mutex_lock(&lock);
    g->system_ns = clock_system_ns();
    if (g->role == CLOCK_UNGUARDED) {
        g->own_ns = g->system_ns;
        g->is_known = true;
        return g;
    }
    uint64_t elapsed_ns = clock_mono_ns() - g->mono_ns;

    g->mono_ns += elapsed_ns;
    g->own_ns += elapsed_ns;
    g->limit_ns += elapsed_ns;
    advance(&g->agreed_ns, elapsed_ns);
    advance(&g->certain_ns, elapsed_ns);
    advance(&g->heard_ns, elapsed_ns);
    advance(&g->last_time_ns, elapsed_ns);
    advance(&g->before_step_ns, elapsed_ns);
    advance(&g->others.earliest_ns, elapsed_ns);
    advance(&g->others.latest_ns, elapsed_ns);
    advance(&g->outvoted_ns, elapsed_ns);
    advance(&g->last_earliest_ns, elapsed_ns);
    guard_follow_system_clock(g);
    guard_watch_for_step(g);
    guard_watch_for_jump_back(g, guard_possible_span(g).earliest_ns);
    if (g->mono_ns - g->started_ns >= DOWNTIME_WAIT_MAX_NS)
        g->certain_ns = 0;
    return g;
}

static void log_verdict(struct clock_guard *g)
{
    bool is_wrong = !clocks_agree(g->system_ns, g->agreed_ns);

    if (is_wrong && !g->was_wrong)
        log_warning("the clock has jumped, or was wrong at the start: it is %" PRIu64 " s %s the cluster's time, which is used "
                    "instead; synchronize it with NTP",
                    clock_distance(g->system_ns, g->agreed_ns) / NS_PER_S, g->system_ns > g->agreed_ns ? "ahead of" : "behind");
    else if (!is_wrong && g->was_wrong)
        log_info("this machine's clock agrees with the cluster's time again");
    g->was_wrong = is_wrong;
}

static void log_dispute(struct clock_guard *g)
{
    bool is_disputed = !clocks_agree(guard_time_ns(g), g->heard_ns);

    if (is_disputed && !g->was_disputed)
        log_warning("the time differs from the master's by %" PRIu64 " s, and no majority shows whose clock has jumped: data "
                    "expires by the earlier time; synchronize both clocks with NTP",
                    clock_distance(guard_time_ns(g), g->heard_ns) / NS_PER_S);
    g->was_disputed = is_disputed;
}

/* The rules of CLOCKS.md.  They hold whatever other processes and the checkpoint have said. */
static void check_rules(const struct clock_guard *g, struct time_span possible)
{
    uint64_t now_ns = guard_time_ns(g);
    uint64_t reached_ns = guard_expiry_ns(g);

    CHECK(reached_ns <= possible.earliest_ns);
    CHECK(possible.earliest_ns <= now_ns && now_ns <= possible.latest_ns);
    CHECK(guard_is_outvoted(g) || g->system_ns <= possible.latest_ns);
    CHECK(guard_is_outvoted(g) || g->system_ns == 0 || reached_ns <= g->system_ns);
    CHECK(g->agreed_ns == 0 || clocks_agree(now_ns, g->agreed_ns));
    CHECK(g->is_known || reached_ns == 0);
    CHECK(!guard_omits_step(g) || reached_ns <= g->before_step_ns);
    CHECK(!g->has_limit || reached_ns <= g->limit_ns);
}

static void leave(struct clock_guard *g)
{
    struct time_span possible = guard_possible_span(g);

    if (g->agreed_ns != 0)
        log_verdict(g);
    if (g->heard_ns != 0)
        log_dispute(g);
    if (g->role != CLOCK_UNGUARDED) {
        guard_watch_for_step(g);
        guard_watch_for_jump_back(g, possible.earliest_ns);
        check_rules(g, possible);
        clock_set_anchor(guard_anchor_ns(g), g->mono_ns);
    }
    atomic_store(&has_other_times, possible.earliest_ns != possible.latest_ns || g->back_from_ns != 0);
    pthread_mutex_unlock(&lock);
}

void cluster_clock_resume(enum clock_role role, const struct clock_checkpoint *c)
{
    struct clock_guard *g = enter();

    *g = (struct clock_guard){.role = role, .mono_ns = clock_mono_ns(), .system_ns = g->system_ns, .is_known = role == CLOCK_ALONE};
    clock_set_anchor(0, 0);
    if (c->time_ns > g->system_ns + CLOCK_TOLERANCE_NS) {
        g->own_ns = c->time_ns;
        g->is_from_checkpoint = true;
    } else {
        guard_resume_from(g, c->time_ns != 0 ? c->time_ns : g->system_ns);
    }
    if (role == CLOCK_VOTER)
        g->certain_ns = c->time_ns;
    g->started_ns = g->mono_ns;
    if (c->step_ns != 0) {
        g->before_step_ns = c->before_step_ns;
        g->resumed_step_ns = c->step_ns;
        g->stepped_ns = g->mono_ns - c->step_age_ns; /* may wrap, because it is only subtracted */
        g->step_trusted_ns = g->mono_ns + min_u64(c->step_wait_ns, STEP_WAIT_MAX_NS);
    }
    leave(g);
}

void cluster_clock_start(enum clock_role role, uint64_t checkpoint_ns)
{
    cluster_clock_resume(role, &(struct clock_checkpoint){.time_ns = checkpoint_ns});
}

enum clock_role cluster_clock_role(void)
{
    pthread_mutex_lock(&lock);
    enum clock_role role = guard.role;

    pthread_mutex_unlock(&lock);
    return role;
}

struct clock_reading cluster_clock_reading(void)
{
    struct clock_guard *g = enter();
    struct clock_reading r = {.time_ns = guard_time_ns(g), .expiry_ns = guard_expiry_ns(g), .is_agreed = g->agreed_ns != 0};
    struct time_span possible = guard_possible_span(g);

    r.behind_ns = r.time_ns - possible.earliest_ns;
    r.ahead_ns = possible.latest_ns - r.time_ns;
    leave(g);
    return r;
}

struct possible_times clock_possible_times(void)
{
    uint64_t ns = clock_system_ns();

    if (!atomic_load_explicit(&has_other_times, memory_order_relaxed) && clock_anchored_ns(ns) == ns)
        return (struct possible_times){.earliest_ns = ns, .cluster_ns = ns, .latest_ns = ns};
    struct clock_guard *g = enter();
    struct time_span possible = guard_possible_span(g);
    struct possible_times times = {.earliest_ns = possible.earliest_ns,
                                   .cluster_ns = guard_time_ns(g),
                                   .latest_ns = possible.latest_ns,
                                   .back_from_ns = g->back_from_ns,
                                   .back_to_ns = g->back_to_ns,
                                   .awaits_vote = guard_awaits_vote(g, possible)};

    leave(g);
    return times;
}

uint64_t cluster_clock_expiry_ns(void)
{
    return cluster_clock_reading().expiry_ns;
}

uint64_t cluster_clock_expiry_s(void)
{
    return cluster_clock_expiry_ns() / NS_PER_S;
}

uint64_t cluster_clock_time_for_ns(uint64_t span_ns)
{
    struct clock_guard *g = enter();
    uint64_t ns = guard_time_for_ns(g, span_ns);

    leave(g);
    return ns;
}

uint64_t cluster_clock_expiry_for_ns(uint64_t span_ns)
{
    struct clock_guard *g = enter();
    uint64_t ns = min_u64(guard_expiry_ns(g), guard_time_for_ns(g, span_ns));

    leave(g);
    return ns;
}

uint64_t cluster_clock_omitted_step_ns(void)
{
    struct clock_guard *g = enter();
    uint64_t ns = guard_omits_step(g) ? clock_distance(guard_time_ns(g), g->before_step_ns) : 0;

    leave(g);
    return ns;
}

bool cluster_clock_doubts_downtime(void)
{
    struct clock_guard *g = enter();
    bool doubts = g->downtime_ns != 0;

    leave(g);
    return doubts;
}

int64_t cluster_clock_offset_s(void)
{
    struct clock_guard *g = enter();
    int64_t offset_s = g->heard_offset_s;

    leave(g);
    return offset_s;
}

uint64_t cluster_clock_proof_s(void)
{
    uint64_t ns = clock_system_ns();

    if (clocks_agree(ns, clock_wall_ns())) /* the usual case needs no lock */
        return ns / NS_PER_S;
    struct clock_guard *g = enter();

    if (guard_is_confirmed(g))
        ns = guard_time_ns(g);
    leave(g);
    return ns / NS_PER_S;
}

uint64_t cluster_clock_own_ns(void)
{
    struct clock_guard *g = enter();
    uint64_t ns = g->own_ns;

    leave(g);
    return ns;
}

struct clock_checkpoint cluster_clock_checkpoint(void)
{
    struct clock_guard *g = enter();
    struct clock_checkpoint c = guard_checkpoint(g);

    leave(g);
    return c;
}

void cluster_clock_vote(const struct clock_ballot *b)
{
    struct clock_guard *g = enter();

    if (g->role == CLOCK_ALONE && b->are_masters && b->count > 0) /* others have joined a single master */
        g->role = CLOCK_VOTER;
    if (g->role != CLOCK_UNGUARDED)
        guard_take_ballot(g, b);
    leave(g);
}

void cluster_clock_hear(struct clock_reading r)
{
    struct clock_guard *g = enter();

    if (g->role == CLOCK_FOLLOWER)
        guard_take_reading(g, r);
    leave(g);
}
