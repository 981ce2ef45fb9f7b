/* Drains a volume server.  A drain only marks the server's directories in the Raft log.  A replica in such a directory does not
 * count for any placement, so the planner creates another one and then retires it.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_DRAIN_H
#define DFS_MASTER_REPAIR_DRAIN_H

#include "master/repair/planner.h"

/* Volumes times servers that the check of a drain looks at: some milliseconds. */
#define DRAIN_TRIAL_LOOKS_MAX 100000u

/* Copies the committed marks to the servers' state, so that draining servers get no new data. */
void drain_mark(struct repair *r);
/* What is still to be moved off the server, as of the last round. */
struct stats_server drain_left(const struct repair *r, const struct repair_node *node);
/* Whether the volume can be placed without that server; if not, reports what is missing.  Reserves the space for the trial. */
bool drain_finds_target(struct repair *r, const struct data_node *n, const struct condition *condition,
                        const struct reporter *reporter);

/* Proposes to set or clear the mark of its server's drain on one directory.  Errors as with raft_cluster_propose(). */
int drain_set_directory(struct repair *r, const struct fsm_location *location, bool on);

/* The rest needs a planner that is ready.  url is "host:port". */

/* Whether the server's directories are marked as draining.  DFS_ENOTFOUND: the log has no such server. */
int drain_is_on(struct repair *r, const char *url, bool *out);
/* Whether each of its replicas can be placed elsewhere; if not, reports what is missing.  For a large server in a large cluster
 * only the totals and the first volumes are checked. */
bool drain_is_possible(struct repair *r, const char *url, const struct reporter *reporter);
/* Proposes to set or clear the mark on a known server's directories; errors and `done` as with raft_cluster_propose(). */
int drain_set(struct repair *r, const char *url, bool on, raft_done_fn *done, void *arg);
/* Call it when a cancellation has been committed.  The server then takes data again without waiting for a round. */
void drain_note_cancelled(struct repair *r, const char *url);
/* How many of the server's directories are being drained one by one (disk_drain.h). */
uint32_t drain_count_disks(struct repair *r, const char *url);
/* Reports what a possible drain would move. */
void drain_say_dry_run(struct repair *r, const char *url, const struct reporter *reporter);
/* Reports the progress of an active drain; returns whether the server is empty. */
bool drain_say(struct repair *r, const char *url, const struct reporter *reporter);
/* Begins a simulated drain, which repair_nodes_end_trial() ends.  The gateways free their dead bytes when a drain waits
 * for room, so it assumes that they have.  Returns the share of those bytes. */
double drain_begin_trial(struct repair *r);
/* planner_look() for such a trial. */
bool drain_look(struct repair *r, uint32_t volume_id, double dead_share, struct condition *out);

#endif
