/* Drains one data directory while its server's other directories work on.  As with a whole server (drain.h), the drain only marks
 * the directory in the Raft log, and the planner then moves each replica to another directory or server.  A directory is given as
 * an index into the uuids of a server that is up.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_DISK_DRAIN_H
#define DFS_MASTER_REPAIR_DISK_DRAIN_H

#include "master/repair/planner.h"

/* Copies the committed marks to the server's directories.  Returns true if one has begun to drain. */
bool disk_drain_mark(struct repair *r, struct repair_node *node);
/* Adds the volume to the tallies of the draining directories that it keeps from being removed.  Returns whether there is one. */
bool disk_drain_count(struct repair *r, const struct work_item *w, const struct condition *condition);
/* What keeps a draining directory from being removed, as of the last round; it has no volumes when nothing does. */
struct stats_server disk_drain_left(const struct repair *r, const struct repair_node *node, uint32_t dir);

/* The directory's entry in the log; NULL if it has none yet. */
const struct fsm_location *disk_drain_location(struct repair *r, const struct data_node *n, uint32_t dir);
/* Whether each of its replicas has somewhere to go.  Reports where they would go, or else only what is missing.  In a large
 * cluster, only the first volumes that must leave the server are checked. */
bool disk_drain_is_possible(struct repair *r, struct repair_node *node, uint32_t dir, const struct reporter *reporter);
/* Proposes to set or clear the mark; errors and `done` as with raft_cluster_propose(). */
int disk_drain_set(struct repair *r, const struct fsm_location *location, bool on, raft_done_fn *done, void *arg);
/* Reports the progress of an active drain; returns whether the directory may be removed.  The planner must be ready. */
bool disk_drain_say(const struct repair *r, const struct repair_node *node, uint32_t dir, const struct reporter *reporter);

#endif
