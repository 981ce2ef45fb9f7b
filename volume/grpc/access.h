/* Which copy a call may read or write, and which server it may turn to.  For methods with a thread of their own: all of it may
 * wait.  A failure has its text in the call. */
#ifndef DFS_VOLUME_GRPC_ACCESS_H
#define DFS_VOLUME_GRPC_ACCESS_H

#include "volume/engine/store_raw.h"
#include "volume/engine/store_replica.h"
#include "volume/grpc/calls.h"

/* Passes rc on, and words it as a failure of that volume unless the call has a text.  Any thread. */
int access_failed(struct rpc *c, uint32_t volume_id, int rc);

/* Waits a little for the copy here to be whole: in no strict set, or a full member that was checked and has its lease.
 * *generation is that of the strict set, else 0.  DFS_ENOVOLUME, DFS_ESTALE. */
int access_whole(struct rpc *c, uint32_t volume_id, uint32_t *generation);
/* Opens a whole copy for the time of use(), and returns what that does. */
int access_read(struct rpc *c, uint32_t volume_id, int (*use)(struct rpc *c, struct raw_volume *r, void *arg), void *arg);
/* Stores a version in a whole copy that takes writes.  Without `overrides` the later one stays: DFS_EEXIST, with no text. */
int access_write(struct rpc *c, uint32_t volume_id, struct replica_version *v, bool overrides);

/* Waits so long for the master to list "host:port" for the volume.  *out is the address that the master gives, gRPC port included:
 * nothing of a request is ever dialled.  DFS_EINVAL, DFS_ENOTFOUND, DFS_EUNAVAILABLE. */
int access_listed(struct rpc *c, uint32_t volume_id, const char *server, uint32_t wait_ms, struct addr *out);
/* The same for a source that a request names, which must be another server. */
int access_source(struct rpc *c, uint32_t volume_id, const char *server, struct addr *out);
/* How many copies the master lists; 0 when none answers. */
uint32_t access_count_listed(struct rpc *c, uint32_t volume_id);

struct set_view;
/* Whether the copy is in a loose set, or beside one that is whole without it, as the target of the shell's move is. */
bool access_is_legacy(const struct set_view *set);

#endif
