/* Derives the process's own time from the system clock, without the jumps that are not trusted yet. */
#include <inttypes.h>

#include "needle/bytes.h"
#include "net/clock/clock_guard.h"
#include "net/sys/log.h"

/* Each change is trusted after as long a time as it skips, but after these times at the latest.  A jump ahead is usually
 * right.  A wrong jump back would shorten lifetimes, so the doubt about it lasts longer. */
#define AHEAD_WAIT_MAX_NS (300 * NS_PER_S)
#define BACK_WAIT_MAX_NS  (86400 * NS_PER_S)

static void trust_system_clock(struct clock_guard *g)
{
    g->own_ns = g->system_ns;
    g->jump_ns = 0;
    g->is_from_checkpoint = false;
}

void guard_resume_from(struct clock_guard *g, uint64_t known_ns)
{
    trust_system_clock(g);
    g->last_time_ns = 0; /* this is no step */
    g->downtime_ns = 0;
    if (g->system_ns < known_ns + DOWNTIME_MIN_NS)
        return;
    g->downtime_ns = g->system_ns - known_ns;
    uint64_t delay_ns = guard_wait_ns(g->downtime_ns, DOWNTIME_WAIT_MAX_NS);

    g->downtime_trusted_ns = g->mono_ns + delay_ns;
    log_warning("this master was offline for %" PRIu64 " s, or the clock has jumped ahead: what has expired since is deleted "
                "in %" PRIu64 " s, or sooner if servers on other machines confirm the time",
                g->downtime_ns / NS_PER_S, delay_ns / NS_PER_S);
}

static void wait_out_jump(struct clock_guard *g)
{
    uint64_t jump_ns = clock_distance(g->system_ns, g->own_ns);

    if (g->jump_ns == 0 || !clocks_agree(jump_ns, g->jump_ns)) {
        uint64_t delay_ns = guard_wait_ns(jump_ns, g->system_ns > g->own_ns ? AHEAD_WAIT_MAX_NS : BACK_WAIT_MAX_NS);

        g->jump_ns = jump_ns;
        g->jumped_ns = g->mono_ns;
        g->jump_trusted_ns = g->mono_ns + delay_ns;
        log_warning("the clock has jumped %s by %" PRIu64 " s: TTLs, locks, the S3 trash and lifecycle rules ignore the "
                    "jump where it would shorten a lifetime, until it has lasted for %" PRIu64 " s or other servers decide",
                    g->system_ns > g->own_ns ? "ahead" : "back", jump_ns / NS_PER_S, delay_ns / NS_PER_S);
    } else if (g->mono_ns >= g->jump_trusted_ns) {
        log_warning("the clock's jump of %" PRIu64 " s has lasted, and is no longer ignored", jump_ns / NS_PER_S);
        trust_system_clock(g);
    }
}

/* Whether the system clock has moved to a time that is known from elsewhere.  The masters reject the proofs of a process whose time
 * is wrong, so it may not hear them again before that. */
static bool is_corrected(const struct clock_guard *g)
{
    return (g->heard_ns != 0 && clocks_agree(g->system_ns, g->heard_ns)) ||
           (g->before_step_ns != 0 && clocks_agree(g->system_ns, g->before_step_ns));
}

void guard_follow_system_clock(struct clock_guard *g)
{
    uint64_t known_ns = g->own_ns - min_u64(g->own_ns, g->downtime_ns);
    bool is_possible = g->system_ns + CLOCK_TOLERANCE_NS >= known_ns;
    bool corrects_start = g->is_from_checkpoint || (g->downtime_ns != 0 && g->system_ns < g->own_ns);
    bool has_no_reference = (!g->is_known && !g->is_from_checkpoint) || g->is_unaided;

    if (clocks_agree(g->system_ns, g->own_ns) || has_no_reference || is_corrected(g))
        trust_system_clock(g);
    else if (corrects_start && is_possible)
        guard_resume_from(g, known_ns);
    else
        wait_out_jump(g);
    if (g->mono_ns >= g->downtime_trusted_ns)
        g->downtime_ns = 0;
}

void guard_confirm_jump(struct clock_guard *g, uint64_t other_ns)
{
    if (g->jump_ns != 0 && clocks_agree(other_ns, g->system_ns))
        trust_system_clock(g);
}
