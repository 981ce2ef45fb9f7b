/* Says what a problem of the cluster means for clients.  It is derived from the kinds of the findings, so `dfs status` needs
 * nothing else from the report.  Pure; any thread. */
#ifndef DFS_NET_HEALTH_IMPACT_H
#define DFS_NET_HEALTH_IMPACT_H

#include "net/health/findings.h"

/* Describes the impact of `cause`, which is in the list, and of its consequences.  Returns out, which is "" for a note, and if the
 * impact is not known. */
const char *findings_impact(const struct findings *all, const struct finding *cause, char out[FINDING_TEXT_MAX]);

#endif
