/* The longest planned stop that the leader accepts.  The command checks it too, so that it can say what to do instead. */
#ifndef DFS_NET_CLUSTER_PLANNED_STOP_LIMIT_H
#define DFS_NET_CLUSTER_PLANNED_STOP_LIMIT_H

#define PLANNED_STOP_MAX_S 86400u

#endif
