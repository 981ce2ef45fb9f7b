/* Makes one event of all disks that are full or filling up, because the same data fills them.  Its cause is the finding about the
 * first of these disks, which also says who takes the space and how much can be freed.  Runs on the leader's loop. */
#ifndef DFS_MASTER_HEALTH_SPACE_SHORTAGE_H
#define DFS_MASTER_HEALTH_SPACE_SHORTAGE_H

#include "master/health/cluster_findings.h"

/* Call it after all checks, and before findings_group(). */
void space_shortage_fold(const struct cluster_check *check);

#endif
