/* The version that a master or a volume server runs.  Masters report it to one another in their status (master/raft/peer_status.h),
 * and volume servers in their full heartbeats.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_NODE_VERSION_H
#define DFS_NET_CLUSTER_NODE_VERSION_H

#define NODE_VERSION_WORD_MAX 32u /* with the NUL */

/* Both strings are printable UTF-8, padded with zeros.  A zeroed struct means that the node is not known to run dfs: it is a volume
 * server of SeaweedFS, or it has not reported yet. */
struct node_version {
    char release[NODE_VERSION_WORD_MAX]; /* "0.2.0" */
    char commit[NODE_VERSION_WORD_MAX];  /* as `dfs version` prints it; "" for release 0.1.0 */
};

struct node_version_text {
    char text[2 * NODE_VERSION_WORD_MAX + 8];
};

/* The version of this program. */
struct node_version node_version_own(void);
/* The version of a dfs node that has sent these strings, which may hold any bytes.  Release 0.1.0 sends empty ones. */
struct node_version node_version_reported(const char *release, const char *commit);
/* Whether it is a release of dfs before the previous one, which must not run in this cluster. */
bool node_version_is_too_old(const struct node_version *v);
bool node_version_equal(const struct node_version *a, const struct node_version *b);
/* "dfs 0.2.0 (1a2b3c4d5e)", "dfs 0.1.0", or "SeaweedFS" for a zeroed struct. */
struct node_version_text node_version_describe(const struct node_version *v);

#endif
