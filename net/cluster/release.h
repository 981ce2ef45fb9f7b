/* How a holder judges the release that a mount or a command has sent.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_RELEASE_H
#define DFS_NET_CLUSTER_RELEASE_H

#include "net/cluster/node_version.h"
#include "net/previous_release.h"

/* The rejected program prints this. */
#define RELEASE_REJECTION "this program is too old for the cluster, which needs dfs " PREVIOUS_RELEASE " or later: upgrade it"

/* True for "", which releases up to 0.8.0 send.  The calls that gateways make for themselves name no release either. */
static inline bool release_is_too_old(const char *release)
{
    struct node_version version = node_version_reported(release, "");

    return node_version_is_too_old(&version);
}

#endif
