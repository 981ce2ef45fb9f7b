/* Restores a deleted version as a new one, through the normal write path. For dfs_pb.Attic calls that have their own thread. */
#ifndef DFS_VOLUME_UNDELETE_RESTORE_H
#define DFS_VOLUME_UNDELETE_RESTORE_H

#include "needle/needle.h"
#include "volume/base/rpc.h"

/* Reads the requested version into memory, verifies it, and returns the result of use(). DFS_ECORRUPT. */
int restore_read(struct rpc *c, int (*use)(struct rpc *c, const struct needle *n, struct bytes data));
/* Writes it to all replicas, and responds. DFS_ESTALE: the live version is not the one that the request expects. */
int restore_write(struct rpc *c, const struct needle *n, struct bytes data);

#endif
