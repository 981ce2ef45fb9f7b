/* Shows the leader's verdicts (master/sets/verdict.h).  Each faulty node is one finding, and what follows from its fault is folded
 * beneath it.  These lose the advice to start a node that runs, or to fix a healthy one.  A node that has stopped is left to
 * offline_servers.h.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_FAULTY_NODES_H
#define DFS_MASTER_HEALTH_FAULTY_NODES_H

#include "master/health/cluster_findings.h"
#include "master/sets/verdict.h"

/* Whether the leader finds the node faulty, although it hears its volume server. */
bool node_is_faulty_but_heard(const struct controller *controller, const struct data_node *n);
/* If the node is faulty, writes the texts of `f` and marks it as the verdict.  Returns whether it has done so. */
bool faulty_node_describe(const struct cluster_check *check, const struct data_node *n, struct finding *f);

/* Reports the faulty nodes that are not offline, the faulty gateways, and a leader that is cut off.  Call it on the leader, after
 * the checks that can find data unreadable. */
void check_faulty_nodes(const struct cluster_check *check);
/* Moves to a faulty node the origin of each finding that it has caused.  Call it between findings_date() and findings_group(). */
void faulty_nodes_claim_findings(const struct cluster_check *check);
/* Removes from the consequences of a verdict what would mislead.  Call it after findings_group(). */
void faulty_nodes_reword_findings(const struct cluster_check *check);

#endif
