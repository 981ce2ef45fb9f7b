/* Findings about disks and partitions that a gateway or a command could not open, or whose root the leader has not found.
 * Only on the leader; the master's loop. */
#ifndef DFS_MASTER_HEALTH_OPEN_FINDINGS_H
#define DFS_MASTER_HEALTH_OPEN_FINDINGS_H

#include "master/health/cluster_findings.h"
#include "net/cluster/journal_register.h"

/* Adds a finding for each cause that keeps journals of that kind from being opened; `waiting_kind` is for a cause that may pass.
 * Returns whether there is such a journal. */
bool check_open_failures(const struct cluster_check *check, enum journal_kind kind, enum finding_kind waiting_kind);

#endif
