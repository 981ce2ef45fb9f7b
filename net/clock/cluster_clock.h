/* The guard of the wall clock.  It decides what clock_wall_ns() returns, and up to which time data may expire, so that no single
 * wrong clock deletes data, ends a lock or stops the cluster.  CLOCKS.md has the rules.
 *
 * There is one guard in a process.  Until it is started, both times are the system clock.  Any thread. */
#ifndef DFS_NET_CLOCK_CLUSTER_CLOCK_H
#define DFS_NET_CLOCK_CLUSTER_CLOCK_H

#include "net/sys/system_clock.h"

/* A reading of another clock is ignored if it may have been in transit for longer. */
#define CLOCK_READING_AGE_MAX_MS 10000u

/* For data that is kept for some span, a step of the time is large if it exceeds the span divided by this. */
#define CLOCK_SPAN_PARTS 4u

enum clock_role {
    CLOCK_UNGUARDED,
    CLOCK_ALONE,    /* a master without peers, or a mirror: it needs no other clock */
    CLOCK_VOTER,    /* a master with peers */
    CLOCK_FOLLOWER, /* a volume server or a gateway in a process without a master */
};

/* What a master tells its followers, in Unix time. */
struct clock_reading {
    uint64_t time_ns;   /* 0: the master tells no time */
    uint64_t expiry_ns; /* its cluster_clock_expiry_ns() */
    bool is_agreed;     /* by a majority, and by at least two clocks */
    /* How far the possible times (possible_times.h) reach before and after time_ns. */
    uint64_t behind_ns, ahead_ns;
};

/* Restarts the guard.  checkpoint_ns: the time of the previous process's last checkpoint (clock_checkpoint.h), or 0. */
void cluster_clock_start(enum clock_role role, uint64_t checkpoint_ns);
enum clock_role cluster_clock_role(void);

/* The Unix time that has certainly been reached: at most clock_wall_ns(), and 0 while the time is unknown.  Whatever deletes data
 * or ends a lock because of its age compares with this.  Takes a mutex. */
uint64_t cluster_clock_expiry_ns(void);
uint64_t cluster_clock_expiry_s(void);
/* The cluster time and the expiry time for data that is kept for span_ns.  They omit a large step ahead for that whole span.  By
 * then, all data from before the step has expired anyway. */
uint64_t cluster_clock_time_for_ns(uint64_t span_ns);
uint64_t cluster_clock_expiry_for_ns(uint64_t span_ns);
/* The size of the step ahead that the expiry time still omits, or 0. */
uint64_t cluster_clock_omitted_step_ns(void);
/* Whether a single master still omits its downtime from the expiry time. */
bool cluster_clock_doubts_downtime(void);
/* A follower's system clock minus the masters' time when it last heard that; 0 if the two agreed, or if it has heard none. */
int64_t cluster_clock_offset_s(void);
/* The Unix time for a proof of the cluster key, and for a peer's certificate: the cluster time while a majority confirms it, and
 * otherwise the system clock.  If its machine was paused, a process could not reach the masters with its cluster time, and so
 * would never learn that it is behind. */
uint64_t cluster_clock_proof_s(void);

/* The system clock without the jumps that are not trusted yet.  This is the process's vote, so no majority influences it. */
uint64_t cluster_clock_own_ns(void);
/* What this process would tell a follower. */
struct clock_reading cluster_clock_reading(void);

struct clock_ballot {
    const uint64_t *others_ns;  /* cluster_clock_own_ns() of other processes */
    const uint64_t *systems_ns; /* their system clocks; NULL if those are the same */
    uint32_t count;
    uint32_t electorate; /* includes this process, and those that are down or tell no time */
    bool are_masters;    /* volume servers can confirm a master's time, but not replace it */
};

/* A master counts the votes.  Call it about every second. */
void cluster_clock_vote(const struct clock_ballot *b);
/* A follower has received a master's reading.  Other roles ignore it. */
void cluster_clock_hear(struct clock_reading r);

/* A reading as the value of an HTTP header. */
#define CLOCK_HEADER           "X-Dfs-Time"
#define CLOCK_READING_TEXT_MAX 96u
void clock_reading_format(struct clock_reading r, char out[CLOCK_READING_TEXT_MAX]);
/* Accepts any bytes.  False, with *out unchanged, if they are no reading. */
struct bytes;
bool clock_reading_parse(struct bytes text, struct clock_reading *out);

#endif
