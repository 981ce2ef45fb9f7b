/* A dead version becomes a new one, by the way that every write takes.  For calls of dfs_pb.Attic with a thread of their own. */
#ifndef DFS_VOLUME_UNDELETE_RESTORE_H
#define DFS_VOLUME_UNDELETE_RESTORE_H

#include "needle/needle.h"
#include "volume/base/rpc.h"

/* Reads the version that the request names into memory, verifies it, and returns what use() does.  DFS_ECORRUPT. */
int restore_read(struct rpc *c, int (*use)(struct rpc *c, const struct needle *n, struct bytes data));
/* Writes it to all copies, and answers.  DFS_ESTALE: the live version is not the one that the request expects. */
int restore_write(struct rpc *c, const struct needle *n, struct bytes data);

#endif
