/* The data directories that online servers know of, but do not serve: those that are missing, and those that -dir no longer names.
 * While there is one, the cluster's findings suggest no command that gives up what the masters cannot find.  The master's loop. */
#ifndef DFS_MASTER_HEALTH_ABSENT_DIRS_H
#define DFS_MASTER_HEALTH_ABSENT_DIRS_H

#include "master/health/cluster_findings.h"

/* If the server at `url` reports directories that -dir no longer names, adds a finding about them.  Returns whether it does. */
bool report_unlisted_dirs(const struct cluster_check *check, const char *url, enum severity severity);
/* Returns whether the advice of f may go on to a command that gives up data.  Otherwise it appends the step that comes first. */
bool may_advise_giving_up(const struct cluster_check *check, struct finding *f);

#endif
