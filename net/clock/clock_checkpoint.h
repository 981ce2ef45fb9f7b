/* What the guard of a master's clock (cluster_clock.h) keeps across a restart.  Any thread. */
#ifndef DFS_NET_CLOCK_CLOCK_CHECKPOINT_H
#define DFS_NET_CLOCK_CLOCK_CHECKPOINT_H

#include "net/clock/cluster_clock.h"

/* All zeros if the previous process has left none. */
struct clock_checkpoint {
    uint64_t time_ns;        /* cluster_clock_own_ns() without a downtime or a step that is not trusted yet */
    uint64_t before_step_ns; /* the Unix time without the last step ahead; 0 if there was none, like the rest */
    uint64_t step_ns;        /* the size of that step */
    uint64_t step_age_ns;    /* for how long the master has run since */
    uint64_t step_wait_ns;   /* for how much longer the expiry time omits it */
};

/* The present state.  Takes a mutex. */
struct clock_checkpoint cluster_clock_checkpoint(void);
/* Like cluster_clock_start(), but the wait for a step continues.  Accepts any values. */
void cluster_clock_resume(enum clock_role role, const struct clock_checkpoint *c);

#endif
