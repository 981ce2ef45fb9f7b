/* How many replicas are copied at a time.  The leader plans by these limits, and the volume servers have the
 * threads for them. */
#ifndef DFS_NET_CLUSTER_TRANSFER_LIMITS_H
#define DFS_NET_CLUSTER_TRANSFER_LIMITS_H

/* Into one disk, and out of one.  The second transfer keeps the disk busy while the first waits or is replaced. */
#define DISK_TRANSFERS_MAX   2u
/* Into one server, and out of one.  Each takes a thread and some MiB at both ends. */
#define SERVER_TRANSFERS_MAX 32u
/* A server rebuilds one shard on each disk while the next one waits, and so many in all. */
#define SERVER_REBUILDS_MAX  (SERVER_TRANSFERS_MAX / DISK_TRANSFERS_MAX)

#endif
