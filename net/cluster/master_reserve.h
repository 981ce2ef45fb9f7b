/* The file in a master's directory that keeps space for its Raft log.  A volume server on that directory counts it as dfs's own. */
#ifndef DFS_NET_CLUSTER_MASTER_RESERVE_H
#define DFS_NET_CLUSTER_MASTER_RESERVE_H

#define MASTER_RESERVE_NAME "raft/reserve"

#endif
