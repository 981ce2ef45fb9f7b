/* The calls that create a replica of a new volume and roll it back.  Errors and `done` as with data_node_call().
 * Runs on the master's loop. */
#ifndef DFS_MASTER_GROWTH_REPLICA_CALLS_H
#define DFS_MASTER_GROWTH_REPLICA_CALLS_H

#include <stdint.h>

#include "master/topology/data_node.h"
#include "master/topology/volume_layout.h"

#define REPLICA_CALL_TIMEOUT_MS 30000u

/* disk_type is not DISK_TYPE_ANY.  preallocate_bytes 0: as the server was told in response to its heartbeats. */
int replica_call_allocate(struct data_node *n, struct loop *loop, uint32_t volume_id, const struct volume_layout *l,
                          uint8_t disk_type, uint64_t preallocate_bytes, grpc_unary_cb *done, void *arg);
/* Deletes the replica, unless it holds a file. */
int replica_call_rollback(struct data_node *n, struct loop *loop, uint32_t volume_id, grpc_unary_cb *done, void *arg);
/* Deletes the replica, whatever it holds. */
int replica_call_delete(struct data_node *n, struct loop *loop, uint32_t volume_id, grpc_unary_cb *done, void *arg);
/* Whether that status means there was no response: the call may have been executed, or may still be. */
bool replica_call_is_lost(enum grpc_status status);

#endif
