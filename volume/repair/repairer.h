/* Keeps the replicas of managed sets equal: verifies a replica after it is opened, runs the comparison rounds, and backfills
 * new, stale or moved replicas. It reads from and reports to sets.h. Its threads start with the server's first replica set. */
#ifndef DFS_VOLUME_REPAIR_REPAIRER_H
#define DFS_VOLUME_REPAIR_REPAIRER_H

struct jsonw;
struct repairer;
struct text_buffer;

/* All of it is borrowed until repairer_free(). */
struct repair_deps {
    const struct volume_node *node;
    struct loop *control;
    struct store *store;
    struct sets *sets;
    struct budget *budget;
    struct stamps *stamps;
    struct scrub *scrub;
    struct grpc_caller *caller;
};

/* Call it after sets_new() and before the loops run. DFS_ENOMEM. */
int repairer_new(const struct repair_deps *deps, struct repairer **out);
/* Ends its work and its threads, while the control loop still runs.  Blocks.  NULL is allowed. */
void repairer_stop(struct repairer *repairer);
/* After the loops have ended and the sets are freed.  NULL is allowed. */
void repairer_free(struct repairer *repairer);
/* Adds its tasks to an open array, as tasks_status() does.  Any thread. */
void repairer_status(struct repairer *repairer, struct jsonw *w);
/* Appends the dfs_volume_mend_* metrics.  Any thread. */
void repairer_metrics(const struct repairer *repairer, struct text_buffer *out);

#endif
