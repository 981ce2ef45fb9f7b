/* The handlers that the table of gRPC methods names.  Runs on the master's loop. */
#ifndef DFS_MASTER_API_MASTER_GRPC_H
#define DFS_MASTER_API_MASTER_GRPC_H

#include "master/api/grpc_serve.h"

/* ---- ping.c ---- */
extern const struct grpc_call_ops ping_ops, echo_ops;

/* ---- master_grpc_admin.c ---- */
extern const struct grpc_call_ops list_cluster_nodes_ops, statistics_ops, collection_list_ops, collection_delete_ops,
    collection_statistics_ops, volume_list_ops, volume_grow_ops, vacuum_volume_ops, disable_vacuum_ops, enable_vacuum_ops,
    mark_readonly_ops;

/* ---- master_grpc_locks.c ---- */
extern const struct grpc_call_ops lease_token_ops, release_token_ops, lock_status_ops;

/* ---- master_grpc_raft.c ---- */
extern const struct grpc_call_ops raft_list_ops, raft_add_ops, raft_remove_ops, raft_transfer_ops;

#endif
