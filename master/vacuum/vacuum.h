/* The vacuums that the master drives (master/DESIGN.md, "Vacuum").  Runs on the master's loop. */
#ifndef DFS_MASTER_VACUUM_VACUUM_H
#define DFS_MASTER_VACUUM_VACUUM_H

#include "master/base/master_node.h"
#include "master/vacuum/vacuum_tally.h"

struct job_waiter;

/* What the last vacuums did, for /dir/status. */
#define VACUUM_RESULTS_KEPT 32u
struct vacuum_history {
    struct vacuum_result {
        uint32_t volume_id;
        double garbage;
        uint64_t before_bytes, after_bytes;
        char outcome[VACUUM_WHY_BYTES];
    } results[VACUUM_RESULTS_KEPT]; /* of all runs: the newest has taken the place of the oldest */
    uint32_t result_count;
    uint64_t started_s, looked_at, vacuumed; /* of the last run */
    bool any_failing;                        /* false: no volume has a vacuum_backoff */
    struct vacuum_tallies tallies;
};

/* The owner sets the first group of fields, and zeroes the rest. */
struct vacuums {
    struct loop *loop;
    const struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;
    struct jobs *jobs;
    struct grower *grower;

    struct vacuum_history history;
    bool is_disabled; /* vacuum_policy_enable() */
};

/* Looks at every volume (or one, or those of a collection when it is not NULL) and vacuums what is over the threshold; w->fn is
 * called when all is done, with 0, or DFS_ECANCELLED when the master ends before, DFS_ESTALE when it leads no more; never inside.
 * While a run is under way the next one waits for it: what was passed already is looked at again.  w NULL: by the clock; nothing
 * when a run is under way.  only_blobs leaves the gateways' collections out.  Only on the leader.
 * DFS_ECANCELLED when the master is stopping, DFS_EINVAL, DFS_ENOMEM. */
int vacuum_start(struct vacuums *vacuums, double threshold, uint32_t only_volume, const char *collection, bool only_blobs,
                 struct job_waiter *w);
/* The same with the threshold of a new tally, in which the run counts until it marks the tally as done or unused. */
int vacuum_start_tallied(struct vacuums *vacuums, uint32_t only_volume, const char *collection, struct vacuum_tally *tally);
/* The last run and the volumes whose vacuum fails, for /dir/status: a JSON value. */
void vacuum_status(struct vacuums *vacuums, struct jsonw *w);

#endif
