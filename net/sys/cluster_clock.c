/* Keeps the times of the guard running on the monotonic clock, and corrects them by the system clock and by other processes. */
#include "net/sys/cluster_clock.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>

#include "needle/bytes.h"
#include "needle/check.h"
#include "net/sys/clock_checkpoint.h"
#include "net/sys/log.h"
#include "net/sys/possible_times.h"

/* Each change is trusted after as long a time as it skips, but after these times at the latest.  A jump ahead is usually
 * right.  A wrong jump back would shorten lifetimes, so the doubt about it lasts longer. */
#define AHEAD_WAIT_MAX_NS     (300 * NS_PER_S)
#define BACK_WAIT_MAX_NS      (86400 * NS_PER_S)
/* These are for expiry.  A downtime is usually real, and a step is not. */
#define STEP_WAIT_MAX_NS      (86400 * NS_PER_S)
#define DOWNTIME_WAIT_MAX_NS  (3600 * NS_PER_S)
/* If all masters agree on a downtime, they wait only for NTP to correct clocks that were wrong at the boot. */
#define UNANIMOUS_WAIT_MAX_NS (300 * NS_PER_S)
/* A shorter one is trusted at once.  This includes the age of the checkpoint. */
#define DOWNTIME_MIN_NS       (300 * NS_PER_S)
/* Readings vary by their time in transit, which must not move the time back and forth. */
#define JITTER_NS             (2 * NS_PER_S)
/* For so long after a jump, the votes may rest on readings from before it.  Masters exchange theirs five times a
 * second.  That of a volume server needs a heartbeat, a sweep and a lease, which take up to 2.5 s in all. */
#define VOTER_VOTE_NS         NS_PER_S
#define SERVER_VOTE_NS        (3 * NS_PER_S)

/* Unix times; zeros if it is empty. */
struct time_span {
    uint64_t earliest_ns, latest_ns;
};

/* Unix times are as of mono_ns. */
static struct guard {
    enum clock_role role;
    uint64_t mono_ns, system_ns;

    uint64_t own_ns;
    uint64_t jump_ns, jump_trusted_ns;         /* how far the system clock is from own_ns, or 0; monotonic */
    uint64_t jumped_ns;                        /* when that was first seen; monotonic */
    uint64_t downtime_ns, downtime_trusted_ns; /* the part of own_ns that is not trusted yet, or 0; monotonic */
    bool is_from_checkpoint;                   /* the system clock has been behind the checkpoint since the start */

    uint64_t certain_ns; /* a voter's checkpoint plus its uptime; 0 once it trusts the majority about its downtime */
    uint64_t started_ns; /* monotonic */

    uint64_t last_time_ns;   /* the cluster time when it was last computed; 0 if it was not known */
    uint64_t before_step_ns; /* the cluster time without its last step ahead, or 0 */
    uint64_t stepped_ns;     /* monotonic, as is the next */
    uint64_t step_trusted_ns;
    uint64_t resumed_step_ns; /* the size of the checkpoint's step until the cluster time is known, or 0 */

    bool is_known;          /* the other clocks have been consulted */
    bool is_unaided;        /* the masters tell no time */
    uint64_t agreed_ns;     /* by a majority, or 0 */
    uint64_t confirmed_ns;  /* when the majority was last seen; monotonic */
    uint64_t heard_ns;      /* from a master, or 0 */
    int64_t heard_offset_s; /* of the system clock from that reading; 0 if they agreed */
    bool has_limit;
    uint64_t limit_ns;            /* another clock permits no expiry after this */
    bool was_wrong, was_disputed; /* as last logged */

    struct time_span others;           /* the possible times that other processes have added */
    uint64_t outvoted_ns;              /* the system clock when a majority last confirmed the cluster time, or 0 */
    uint64_t last_earliest_ns;         /* the earliest possible time when it was last computed, or 0 */
    uint64_t back_from_ns, back_to_ns; /* its last jump back; these two stand still */
} guard;

/* Whether clock_possible_times() needs the guard even if the system clock agrees with the cluster time. */
static atomic_bool has_other_times;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static uint64_t wait_ns(uint64_t skipped_ns, uint64_t max_ns)
{
    return clock_interval_ms(min_u64(skipped_ns, max_ns) / NS_PER_MS) * NS_PER_MS;
}

static const char *direction(uint64_t time_ns, uint64_t reference_ns, const char *later, const char *earlier)
{
    return time_ns > reference_ns ? later : earlier;
}

/* ---- the process's own time ---- */

static void trust_system_clock(struct guard *g)
{
    g->own_ns = g->system_ns;
    g->jump_ns = 0;
    g->is_from_checkpoint = false;
}

/* Takes the system clock's time, although only known_ns is certain to have been reached. */
static void resume_from(struct guard *g, uint64_t known_ns)
{
    trust_system_clock(g);
    g->last_time_ns = 0; /* this is no step */
    g->downtime_ns = 0;
    if (g->system_ns < known_ns + DOWNTIME_MIN_NS)
        return;
    g->downtime_ns = g->system_ns - known_ns;
    uint64_t delay_ns = wait_ns(g->downtime_ns, DOWNTIME_WAIT_MAX_NS);

    g->downtime_trusted_ns = g->mono_ns + delay_ns;
    log_warning("this master was offline for %" PRIu64 " s, or the clock has jumped ahead: what has expired since is deleted "
                "in %" PRIu64 " s, or sooner if servers on other machines confirm the time",
                g->downtime_ns / NS_PER_S, delay_ns / NS_PER_S);
}

static void wait_out_jump(struct guard *g)
{
    uint64_t jump_ns = clock_distance(g->system_ns, g->own_ns);

    if (g->jump_ns == 0 || !clocks_agree(jump_ns, g->jump_ns)) {
        uint64_t delay_ns = wait_ns(jump_ns, g->system_ns > g->own_ns ? AHEAD_WAIT_MAX_NS : BACK_WAIT_MAX_NS);

        g->jump_ns = jump_ns;
        g->jumped_ns = g->mono_ns;
        g->jump_trusted_ns = g->mono_ns + delay_ns;
        log_warning("the clock has jumped %s by %" PRIu64 " s: TTLs, locks, the S3 trash and lifecycle rules ignore the "
                    "jump where it would shorten a lifetime, until it has lasted for %" PRIu64 " s or other servers decide",
                    direction(g->system_ns, g->own_ns, "ahead", "back"), jump_ns / NS_PER_S, delay_ns / NS_PER_S);
    } else if (g->mono_ns >= g->jump_trusted_ns) {
        log_warning("the clock's jump of %" PRIu64 " s has lasted, and is no longer ignored", jump_ns / NS_PER_S);
        trust_system_clock(g);
    }
}

/* Whether the system clock has moved to a time that is known from elsewhere.  The masters reject the proofs of a process whose time
 * is wrong, so it may not hear them again before that. */
static bool is_corrected(const struct guard *g)
{
    return (g->heard_ns != 0 && clocks_agree(g->system_ns, g->heard_ns)) ||
           (g->before_step_ns != 0 && clocks_agree(g->system_ns, g->before_step_ns));
}

static void follow_system_clock(struct guard *g)
{
    uint64_t known_ns = g->own_ns - min_u64(g->own_ns, g->downtime_ns);
    bool is_possible = g->system_ns + CLOCK_TOLERANCE_NS >= known_ns;
    bool corrects_start = g->is_from_checkpoint || (g->downtime_ns != 0 && g->system_ns < g->own_ns);
    bool has_no_reference = (!g->is_known && !g->is_from_checkpoint) || g->is_unaided;

    if (clocks_agree(g->system_ns, g->own_ns) || has_no_reference || is_corrected(g))
        trust_system_clock(g);
    else if (corrects_start && is_possible)
        resume_from(g, known_ns);
    else
        wait_out_jump(g);
    if (g->mono_ns >= g->downtime_trusted_ns)
        g->downtime_ns = 0;
}

/* A second clock that has not jumped shows that a jump of the system clock was a correction. */
static void confirm_jump(struct guard *g, uint64_t other_ns)
{
    if (g->jump_ns != 0 && clocks_agree(other_ns, g->system_ns))
        trust_system_clock(g);
}

/* ---- the cluster time, and the other possible times ---- */

static uint64_t anchor_ns(const struct guard *g)
{
    return g->agreed_ns != 0 ? g->agreed_ns : g->own_ns;
}

static uint64_t time_ns(const struct guard *g)
{
    return clocks_agree(g->system_ns, anchor_ns(g)) ? g->system_ns : anchor_ns(g);
}

static bool is_confirmed(const struct guard *g)
{
    return g->agreed_ns != 0 && g->mono_ns - g->confirmed_ns <= CLOCK_READING_AGE_MAX_MS * NS_PER_MS;
}

/* A late date stays, so a jump ahead waits for the next vote if that is about to come. */
static bool is_outvoted(const struct guard *g)
{
    if (g->agreed_ns == 0 || g->outvoted_ns == 0)
        return false;
    return clocks_agree(g->system_ns, g->outvoted_ns) || (g->system_ns > g->agreed_ns && is_confirmed(g));
}

/* Adds a time to the span, unless it is 0 or agrees with the cluster time. */
static void widen(const struct guard *g, struct time_span *span, uint64_t ns)
{
    if (ns == 0 || clocks_agree(ns, time_ns(g)))
        return;
    if (span->earliest_ns == 0 || ns < span->earliest_ns)
        span->earliest_ns = ns;
    span->latest_ns = max_u64(span->latest_ns, ns);
}

/* The cluster time is possible, and so is every clock that is not outvoted. */
static struct time_span possible_span(const struct guard *g)
{
    struct time_span span = {time_ns(g), time_ns(g)};

    if (!is_outvoted(g))
        widen(g, &span, g->system_ns);
    widen(g, &span, g->others.earliest_ns);
    widen(g, &span, g->others.latest_ns);
    return span;
}

static bool awaits_vote(const struct guard *g, struct time_span possible)
{
    uint64_t vote_ns = g->role == CLOCK_VOTER ? VOTER_VOTE_NS : SERVER_VOTE_NS;
    bool has_just_jumped = g->jump_ns != 0 && g->mono_ns - g->jumped_ns < vote_ns;

    return has_just_jumped && g->system_ns > possible.latest_ns + CLOCK_TOLERANCE_NS;
}

static void watch_for_jump_back(struct guard *g, uint64_t earliest_ns)
{
    uint64_t last_ns = max_u64(g->last_earliest_ns, time_ns(g));
    bool has_moved = !clocks_agree(earliest_ns, g->last_earliest_ns);

    if (has_moved && earliest_ns + CLOCK_TOLERANCE_NS < last_ns) {
        g->back_from_ns = last_ns;
        g->back_to_ns = earliest_ns;
    } else if (earliest_ns >= g->back_from_ns && earliest_ns == time_ns(g)) {
        g->back_from_ns = 0;
        g->back_to_ns = 0;
    }
    if (g->is_known) /* a clock that the first vote corrects has never been the cluster time */
        g->last_earliest_ns = earliest_ns;
}

/* ---- the expiry time ---- */

/* A follower that has an agreed time waits for as long as the leader does, because the step may have been its own correction. */
static bool omits_step(const struct guard *g)
{
    return g->mono_ns < g->step_trusted_ns && !(g->role == CLOCK_FOLLOWER && g->agreed_ns != 0);
}

static void forget_step(struct guard *g)
{
    g->before_step_ns = 0;
    g->step_trusted_ns = 0;
}

/* While the process was down, time has passed, and the step may have been undone in whole or in part. */
static void resume_step(struct guard *g, uint64_t now_ns)
{
    g->before_step_ns = max_u64(g->before_step_ns, now_ns - min_u64(now_ns, g->resumed_step_ns));
    g->resumed_step_ns = 0;
    if (now_ns <= g->before_step_ns + CLOCK_TOLERANCE_NS)
        forget_step(g);
    else
        g->step_trusted_ns = min_u64(g->step_trusted_ns, g->mono_ns + wait_ns(now_ns - g->before_step_ns, STEP_WAIT_MAX_NS));
}

/* Call this after every change of the cluster time. */
static void watch_for_step(struct guard *g)
{
    uint64_t now_ns = time_ns(g), last_ns = g->last_time_ns;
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
        g->step_trusted_ns = g->mono_ns + wait_ns(now_ns - last_ns, STEP_WAIT_MAX_NS);
        if (omits_step(g))
            log_warning("the clock has jumped ahead by %" PRIu64 " s: if that is wrong, correct it within %" PRIu64 " s, or data "
                        "will expire early",
                        (now_ns - last_ns) / NS_PER_S, (g->step_trusted_ns - g->mono_ns) / NS_PER_S);
    } else if (now_ns <= g->before_step_ns + CLOCK_TOLERANCE_NS) { /* the step is undone */
        forget_step(g);
    }
}

static uint64_t time_for_ns(const struct guard *g, uint64_t span_ns)
{
    uint64_t ns = time_ns(g);
    bool is_large = g->before_step_ns != 0 && ns > g->before_step_ns + span_ns / CLOCK_SPAN_PARTS;

    return is_large && g->mono_ns - g->stepped_ns < span_ns ? g->before_step_ns : ns;
}

/* A majority may have booted with its clocks ahead. */
static bool omits_agreed_downtime(const struct guard *g)
{
    return g->certain_ns != 0 && g->agreed_ns != 0 && time_ns(g) >= g->certain_ns + DOWNTIME_MIN_NS;
}

static uint64_t expiry_ns(const struct guard *g)
{
    uint64_t ns = possible_span(g).earliest_ns;

    if (!g->is_known)
        return 0;
    if (g->agreed_ns == 0)
        ns = min_u64(ns, time_ns(g) - min_u64(time_ns(g), g->downtime_ns));
    if (omits_step(g))
        ns = min_u64(ns, g->before_step_ns);
    if (omits_agreed_downtime(g))
        ns = min_u64(ns, g->certain_ns);
    return g->has_limit ? min_u64(ns, g->limit_ns) : ns;
}

/* ---- access ---- */

/* A time of 0 stays 0. */
static void advance(uint64_t *time_ns, uint64_t elapsed_ns)
{
    if (*time_ns != 0)
        *time_ns += elapsed_ns;
}

/* Locks the guard, and brings it up to date. */
static struct guard *enter(void)
{
    struct guard *g = &guard;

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
    follow_system_clock(g);
    watch_for_step(g);
    watch_for_jump_back(g, possible_span(g).earliest_ns);
    if (g->mono_ns - g->started_ns >= DOWNTIME_WAIT_MAX_NS)
        g->certain_ns = 0;
    return g;
}

static void log_verdict(struct guard *g)
{
    bool is_wrong = !clocks_agree(g->system_ns, g->agreed_ns);

    if (is_wrong && !g->was_wrong)
        log_warning("the clock has jumped, or was wrong at the start: it is %" PRIu64 " s %s the cluster's time, which is used "
                    "instead; synchronize it with NTP",
                    clock_distance(g->system_ns, g->agreed_ns) / NS_PER_S,
                    direction(g->system_ns, g->agreed_ns, "ahead of", "behind"));
    else if (!is_wrong && g->was_wrong)
        log_info("this machine's clock agrees with the cluster's time again");
    g->was_wrong = is_wrong;
}

static void log_dispute(struct guard *g)
{
    bool is_disputed = !clocks_agree(time_ns(g), g->heard_ns);

    if (is_disputed && !g->was_disputed)
        log_warning("the time differs from the master's by %" PRIu64 " s, and no majority shows whose clock has jumped: data "
                    "expires by the earlier time; synchronize both clocks with NTP",
                    clock_distance(time_ns(g), g->heard_ns) / NS_PER_S);
    g->was_disputed = is_disputed;
}

/* The rules of CLOCKS.md.  They hold whatever other processes and the checkpoint have said. */
static void check_rules(const struct guard *g, struct time_span possible)
{
    uint64_t now_ns = time_ns(g);
    uint64_t reached_ns = expiry_ns(g);

    CHECK(reached_ns <= possible.earliest_ns);
    CHECK(possible.earliest_ns <= now_ns && now_ns <= possible.latest_ns);
    CHECK(is_outvoted(g) || g->system_ns <= possible.latest_ns);
    CHECK(is_outvoted(g) || g->system_ns == 0 || reached_ns <= g->system_ns);
    CHECK(g->agreed_ns == 0 || clocks_agree(now_ns, g->agreed_ns));
    CHECK(g->is_known || reached_ns == 0);
    CHECK(!omits_step(g) || reached_ns <= g->before_step_ns);
    CHECK(!g->has_limit || reached_ns <= g->limit_ns);
}

static void leave(struct guard *g)
{
    struct time_span possible = possible_span(g);

    if (g->agreed_ns != 0)
        log_verdict(g);
    if (g->heard_ns != 0)
        log_dispute(g);
    if (g->role != CLOCK_UNGUARDED) {
        watch_for_step(g);
        watch_for_jump_back(g, possible.earliest_ns);
        check_rules(g, possible);
        clock_set_anchor(anchor_ns(g), g->mono_ns);
    }
    atomic_store(&has_other_times, possible.earliest_ns != possible.latest_ns || g->back_from_ns != 0);
    pthread_mutex_unlock(&lock);
}

void cluster_clock_resume(enum clock_role role, const struct clock_checkpoint *c)
{
    struct guard *g = enter();

    *g = (struct guard){.role = role, .mono_ns = clock_mono_ns(), .system_ns = g->system_ns, .is_known = role == CLOCK_ALONE};
    clock_set_anchor(0, 0);
    if (c->time_ns > g->system_ns + CLOCK_TOLERANCE_NS) {
        g->own_ns = c->time_ns;
        g->is_from_checkpoint = true;
    } else {
        resume_from(g, c->time_ns != 0 ? c->time_ns : g->system_ns);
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
    struct guard *g = enter();
    struct clock_reading r = {.time_ns = time_ns(g), .expiry_ns = expiry_ns(g), .is_agreed = g->agreed_ns != 0};
    struct time_span possible = possible_span(g);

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
    struct guard *g = enter();
    struct time_span possible = possible_span(g);
    struct possible_times times = {.earliest_ns = possible.earliest_ns,
                                   .cluster_ns = time_ns(g),
                                   .latest_ns = possible.latest_ns,
                                   .back_from_ns = g->back_from_ns,
                                   .back_to_ns = g->back_to_ns,
                                   .awaits_vote = awaits_vote(g, possible)};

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
    struct guard *g = enter();
    uint64_t ns = time_for_ns(g, span_ns);

    leave(g);
    return ns;
}

uint64_t cluster_clock_expiry_for_ns(uint64_t span_ns)
{
    struct guard *g = enter();
    uint64_t ns = min_u64(expiry_ns(g), time_for_ns(g, span_ns));

    leave(g);
    return ns;
}

uint64_t cluster_clock_omitted_step_ns(void)
{
    struct guard *g = enter();
    uint64_t ns = omits_step(g) ? clock_distance(time_ns(g), g->before_step_ns) : 0;

    leave(g);
    return ns;
}

bool cluster_clock_doubts_downtime(void)
{
    struct guard *g = enter();
    bool doubts = g->downtime_ns != 0;

    leave(g);
    return doubts;
}

int64_t cluster_clock_offset_s(void)
{
    struct guard *g = enter();
    int64_t offset_s = g->heard_offset_s;

    leave(g);
    return offset_s;
}

uint64_t cluster_clock_proof_s(void)
{
    uint64_t ns = clock_system_ns();

    if (clocks_agree(ns, clock_wall_ns())) /* the usual case needs no lock */
        return ns / NS_PER_S;
    struct guard *g = enter();

    if (is_confirmed(g))
        ns = time_ns(g);
    leave(g);
    return ns / NS_PER_S;
}

uint64_t cluster_clock_own_ns(void)
{
    struct guard *g = enter();
    uint64_t ns = g->own_ns;

    leave(g);
    return ns;
}

/* A restart makes a jump ahead the own time, and a voter's majority would then confirm it as a downtime.  So it counts as a step.
 */
static void describe_step(const struct guard *g, struct clock_checkpoint *c)
{
    uint64_t now_ns = time_ns(g);

    if (g->role == CLOCK_VOTER && g->jump_ns != 0 && g->system_ns > g->own_ns && g->system_ns > now_ns) {
        c->before_step_ns = omits_step(g) ? min_u64(now_ns, g->before_step_ns) : now_ns;
        c->step_ns = g->system_ns - c->before_step_ns;
        c->step_wait_ns = wait_ns(c->step_ns, STEP_WAIT_MAX_NS);
    } else if (g->before_step_ns != 0) {
        c->before_step_ns = g->before_step_ns;
        c->step_ns = g->resumed_step_ns != 0 ? g->resumed_step_ns : now_ns - min_u64(now_ns, g->before_step_ns);
        c->step_age_ns = g->mono_ns - g->stepped_ns;
        c->step_wait_ns = g->step_trusted_ns - min_u64(g->step_trusted_ns, g->mono_ns);
    }
}

struct clock_checkpoint cluster_clock_checkpoint(void)
{
    struct guard *g = enter();
    struct clock_checkpoint c = {.time_ns = g->own_ns - min_u64(g->own_ns, g->downtime_ns)};

    if (g->role == CLOCK_VOTER && !clocks_agree(g->own_ns, anchor_ns(g))) /* it is outvoted */
        c.time_ns = anchor_ns(g);
    if (omits_step(g))
        c.time_ns = min_u64(c.time_ns, g->before_step_ns);
    if (omits_agreed_downtime(g))
        c.time_ns = min_u64(c.time_ns, g->certain_ns);
    describe_step(g, &c);
    leave(g);
    return c;
}

uint64_t cluster_clock_checkpoint_ns(void)
{
    return cluster_clock_checkpoint().time_ns;
}

/* ---- other clocks ---- */

static void agree_on(struct guard *g, uint64_t agreed_ns)
{
    if (clock_distance(agreed_ns, g->agreed_ns) > JITTER_NS)
        g->agreed_ns = agreed_ns;
    g->confirmed_ns = g->mono_ns;
    if (g->role != CLOCK_VOTER) /* all voters may have started ahead, and must then recognize the correction */
        g->downtime_ns = 0;
    g->has_limit = false;
}

/* A clock that agrees with this one delays no expiry for now, but keeps it from following a later jump. */
static void limit_expiry(struct guard *g, uint64_t other_ns)
{
    uint64_t limit_ns = other_ns;

    if (clocks_agree(other_ns, time_ns(g)))
        limit_ns += CLOCK_TOLERANCE_NS;
    if (!g->has_limit || limit_ns < g->limit_ns)
        g->limit_ns = limit_ns;
    g->has_limit = true;
}

static uint32_t votes_for(const struct guard *g, const struct clock_ballot *b, uint64_t candidate_ns)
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

static bool has_majority(const struct guard *g, const struct clock_ballot *b, uint64_t candidate_ns)
{
    return is_majority(b, votes_for(g, b, candidate_ns));
}

/* Returns 0 if no time has a majority. */
static uint64_t find_majority(const struct guard *g, const struct clock_ballot *b)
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

static void wait_out_agreed_downtime(struct guard *g, const struct clock_ballot *b)
{
    uint64_t max_ns = votes_for(g, b, g->agreed_ns) == b->electorate ? UNANIMOUS_WAIT_MAX_NS : DOWNTIME_WAIT_MAX_NS;

    if (g->is_from_checkpoint) /* the downtime shows only when the clock is corrected */
        return;
    if (!omits_agreed_downtime(g) || g->mono_ns - g->started_ns >= wait_ns(time_ns(g) - g->certain_ns, max_ns))
        g->certain_ns = 0;
}

static void count_votes(struct guard *g, const struct clock_ballot *b)
{
    for (uint32_t i = 0; i < b->count; i++)
        confirm_jump(g, b->others_ns[i]);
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
static bool do_clocks_confirm(const struct guard *g, const struct clock_ballot *b, uint64_t ns)
{
    uint32_t votes = clocks_agree(g->system_ns, ns);

    for (uint32_t i = 0; i < b->count; i++)
        votes += clocks_agree(system_of(b, i), ns);
    return is_majority(b, votes);
}

/* While no majority confirms the cluster time, any new jump may be right.  A clock that was outvoted for the whole wait
 * stays so, or else the restart of a second master would begin a doubt. */
static void find_possible_times(struct guard *g, const struct clock_ballot *b)
{
    g->others = (struct time_span){0};
    g->outvoted_ns = g->system_ns;
    if (do_clocks_confirm(g, b, time_ns(g)))
        return;
    if (g->jump_ns != 0 || do_clocks_confirm(g, b, g->system_ns))
        g->outvoted_ns = 0;
    for (uint32_t i = 0; b->are_masters && i < b->count; i++) {
        bool has_jumped = !clocks_agree(system_of(b, i), b->others_ns[i]);

        if (has_jumped || g->agreed_ns == 0)
            widen(g, &g->others, system_of(b, i));
    }
}

void cluster_clock_vote(const struct clock_ballot *b)
{
    struct guard *g = enter();

    if (g->role != CLOCK_UNGUARDED) {
        count_votes(g, b);
        find_possible_times(g, b);
    }
    leave(g);
}

static void take_reading(struct guard *g, struct clock_reading r)
{
    g->is_known = true;
    g->is_unaided = r.time_ns == 0;
    g->heard_ns = r.time_ns;
    g->heard_offset_s = 0;
    if (r.time_ns != 0 && !clocks_agree(g->system_ns, r.time_ns))
        g->heard_offset_s = (int64_t)(g->system_ns / NS_PER_S) - (int64_t)(r.time_ns / NS_PER_S);
    confirm_jump(g, r.time_ns);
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
    widen(g, &g->others, r.time_ns - min_u64(r.time_ns, r.behind_ns));
    widen(g, &g->others, r.time_ns + min_u64(UINT64_MAX - r.time_ns, r.ahead_ns));
}

void cluster_clock_hear(struct clock_reading r)
{
    struct guard *g = enter();

    if (g->role == CLOCK_FOLLOWER)
        take_reading(g, r);
    leave(g);
}
