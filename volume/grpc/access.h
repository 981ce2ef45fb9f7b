/* Decides which replica a call may read or write, and which server it may connect to. These functions may block, so they are for
 * methods with their own thread. On failure they set the call's error text. */
#ifndef DFS_VOLUME_GRPC_ACCESS_H
#define DFS_VOLUME_GRPC_ACCESS_H

#include "volume/engine/store_raw.h"
#include "volume/engine/store_replica.h"
#include "volume/grpc/calls.h"

/* Returns rc, and describes it as a failure of that volume unless the call already has an error text. Any thread. */
int access_failed(struct rpc *c, uint32_t volume_id, int rc);

/* Waits briefly until the local replica is complete: it is in no managed set, or is a verified in-sync member with a lease.
 * *generation is that of the managed set, or 0. DFS_ENOVOLUME, DFS_ESTALE. */
int access_whole(struct rpc *c, uint32_t volume_id, uint32_t *generation);
/* The same, but the replica may have an open loss, because the backfills that end such a loss copy its trash. */
int access_trash(struct rpc *c, uint32_t volume_id, uint32_t *generation);
/* Whether the local replica has every acknowledged write now, without a lookup: it has a lease, or no peers. Does not block. */
bool access_is_current(struct rpc *c, uint32_t volume_id);
/* Opens a complete replica for the duration of use(), and returns its result. */
int access_read(struct rpc *c, uint32_t volume_id, int (*use)(struct rpc *c, struct raw_volume *r, void *arg), void *arg);
/* Stores a version in a complete, writable replica. Unless `overrides`, a later version wins: DFS_EEXIST, without a text. */
int access_write(struct rpc *c, uint32_t volume_id, struct replica_version *v, bool overrides);

/* Waits up to wait_ms for the master to list "host:port" for the volume. *out is the master's address for it, with the gRPC
 * port, because the server never connects to an address from a request. DFS_EINVAL, DFS_ENOTFOUND, DFS_EUNAVAILABLE. */
int access_listed(struct rpc *c, uint32_t volume_id, const char *server, uint32_t wait_ms, struct addr *out);
/* The same for a source that a request names, which must be another server. */
int access_source(struct rpc *c, uint32_t volume_id, const char *server, struct addr *out);
/* Returns how many replicas the master lists, or 0 if no master responds. */
uint32_t access_count_listed(struct rpc *c, uint32_t volume_id);

struct set_view;
/* Whether the replica is in an unmanaged set, or outside one that is complete without it, like the target of a shell's move. */
bool access_is_unmanaged(const struct set_view *set);

#endif
