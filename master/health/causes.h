/* Links the findings of different checks that have one cause, and leaves the advice to that cause.  faulty_nodes.h does the same
 * for verdicts.  Runs on the leader's loop. */
#ifndef DFS_MASTER_HEALTH_CAUSES_H
#define DFS_MASTER_HEALTH_CAUSES_H

#include "master/health/cluster_findings.h"

/* Call it between findings_date() and findings_group(). */
void causes_claim_findings(const struct cluster_check *check);
/* Removes from the consequences the advice that would compete with that of their cause.  Call it after findings_group(). */
void causes_reword_findings(struct findings *all);

#endif
