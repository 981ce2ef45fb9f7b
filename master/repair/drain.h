/* Draining a volume server.  Its directories are marked in the log, and that is all: a replica in such a directory counts for no
 * placement, so the planner makes another one and then retires it.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_DRAIN_H
#define DFS_MASTER_REPAIR_DRAIN_H

#include "master/repair/planner.h"

/* Marks depots and servers as the log has it, so that those get no new data. */
void drain_mark(struct repair *r);
/* What the server has to hand over still, by the last count. */
struct stats_server drain_left(const struct repair_node *d);

/* The rest is for a planner that is ready.  url: "host:port". */

/* Whether the log has the server's directories as being drained.  DFS_ENOTFOUND: it knows no such server. */
int drain_is_on(struct repair *r, const char *url, bool *out);
/* Whether each of its replicas finds another place; else it says what is missing.  Of a large server in a large cluster only the
 * sums and the first volumes are tried. */
bool drain_is_possible(struct repair *r, const char *url, const struct reporter *s);
/* Proposes it for the directories of a server that the log knows; errors and `done` as with raft_cluster_propose(). */
int drain_set(struct repair *r, const char *url, bool on, raft_done_fn *done, void *arg);
/* Says how far a drain that is on has come; returns whether the server may be stopped. */
bool drain_say(struct repair *r, const char *url, const struct reporter *s);

#endif
