/* The state behind cluster_clock.h, and the rules of CLOCKS.md as functions of it.  They read no clock.  Private to this directory;
 * cluster_clock.c calls them under its lock. */
#ifndef DFS_NET_CLOCK_CLOCK_GUARD_H
#define DFS_NET_CLOCK_CLOCK_GUARD_H

#include "needle/bytes.h"
#include "net/clock/clock_checkpoint.h"

/* Expiry waits for so long at most.  A downtime is usually real, and a step is not. */
#define STEP_WAIT_MAX_NS     (86400 * NS_PER_S)
#define DOWNTIME_WAIT_MAX_NS (3600 * NS_PER_S)
/* A shorter downtime is trusted at once.  This includes the age of the checkpoint. */
#define DOWNTIME_MIN_NS      (300 * NS_PER_S)

/* Unix times; zeros if it is empty. */
struct time_span {
    uint64_t earliest_ns, latest_ns;
};

/* Unix times are as of mono_ns. */
struct clock_guard {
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
};

/* For how long a change that skips so much time is not trusted. */
static inline uint64_t guard_wait_ns(uint64_t skipped_ns, uint64_t max_ns)
{
    return clock_interval_ms(min_u64(skipped_ns, max_ns) / NS_PER_MS) * NS_PER_MS;
}

static inline uint64_t guard_anchor_ns(const struct clock_guard *g)
{
    return g->agreed_ns != 0 ? g->agreed_ns : g->own_ns;
}

/* The cluster time. */
static inline uint64_t guard_time_ns(const struct clock_guard *g)
{
    return clocks_agree(g->system_ns, guard_anchor_ns(g)) ? g->system_ns : guard_anchor_ns(g);
}

/* Whether a majority has recently confirmed the cluster time. */
static inline bool guard_is_confirmed(const struct clock_guard *g)
{
    return g->agreed_ns != 0 && g->mono_ns - g->confirmed_ns <= CLOCK_READING_AGE_MAX_MS * NS_PER_MS;
}

/* ---- clock_own_time.c ---- */

/* Takes the system clock's time, although only known_ns is certain to have been reached. */
void guard_resume_from(struct clock_guard *g, uint64_t known_ns);
/* Updates the own time after g->system_ns has been read. */
void guard_follow_system_clock(struct clock_guard *g);
/* A second clock that has not jumped shows that a jump of the system clock was a correction. */
void guard_confirm_jump(struct clock_guard *g, uint64_t other_ns);

/* ---- clock_doubt.c ---- */

/* Whether a majority excludes the system clock from the possible times. */
bool guard_is_outvoted(const struct clock_guard *g);
/* Adds a time to the span, unless it is 0 or agrees with the cluster time. */
void guard_widen(const struct clock_guard *g, struct time_span *span, uint64_t ns);
/* The cluster time is possible, and so is every clock that is not outvoted. */
struct time_span guard_possible_span(const struct clock_guard *g);
/* Whether the system clock has just jumped ahead, so that the votes against it may be older than the jump. */
bool guard_awaits_vote(const struct clock_guard *g, struct time_span possible);
/* Call this after every change of the earliest possible time. */
void guard_watch_for_jump_back(struct clock_guard *g, uint64_t earliest_ns);

/* ---- clock_expiry.c ---- */

/* Call this after every change of the cluster time. */
void guard_watch_for_step(struct clock_guard *g);
/* Whether the expiry time omits the last step ahead. */
bool guard_omits_step(const struct clock_guard *g);
/* Whether it omits the downtime of a majority, which may have booted with its clocks ahead. */
bool guard_omits_agreed_downtime(const struct clock_guard *g);
/* The results of cluster_clock_expiry_ns(), cluster_clock_time_for_ns() and cluster_clock_checkpoint(). */
uint64_t guard_expiry_ns(const struct clock_guard *g);
uint64_t guard_time_for_ns(const struct clock_guard *g, uint64_t span_ns);
struct clock_checkpoint guard_checkpoint(const struct clock_guard *g);

/* ---- clock_votes.c ---- */

/* For a master.  It accepts any times. */
void guard_take_ballot(struct clock_guard *g, const struct clock_ballot *b);
/* For a follower.  It accepts any times. */
void guard_take_reading(struct clock_guard *g, struct clock_reading r);

#endif
