/* The limits of a partition's index that the gateways enforce and the masters explain (gateway/map/capacity.h). */
#ifndef DFS_NET_CLUSTER_INDEX_LIMITS_H
#define DFS_NET_CLUSTER_INDEX_LIMITS_H

/* From this percentage of the capacity on, the deletes of a large tenant bypass the trash. */
#define LARGE_TRASH_PERCENT 115u

#endif
