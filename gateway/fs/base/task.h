/* The tasks that a mount with a key sends to a gateway.  A request is the length of a Task of net/pb/fs.proto (2 bytes), that
 * message, and its data.  Pure; any thread. */
#ifndef DFS_GATEWAY_FS_BASE_TASK_H
#define DFS_GATEWAY_FS_BASE_TASK_H

#include "gateway/service/arena.h"
#include "net/cluster/journal_register.h"
#include "net/pb/fs.pb-c.h"

#define FS_PROOF_SECRET_BYTES 16u
#define FS_TASK_HEAD_BYTES    96u /* of a task that names no snapshot, without its data */
#define FS_TASK_HEAD_MAX      (FS_TASK_HEAD_BYTES + JOURNAL_NAME_MAX)
#define FS_ROUTE_RELAYS_MAX   16u

/* A keyed hash of the needle's id and size.  The key has its secret. */
uint64_t fs_needle_proof(const Fs__Key *key, const Fs__Needle *needle);

/* Returns the part of the request before the data, as a view of `out`, which must be large enough. */
struct bytes fs_task_encode(const Fs__Task *task, char *out, size_t cap);
/* The same for a request that is in `out` already, to which it adds the fields that are set in `more`. */
struct bytes fs_task_extend(const Fs__Task *more, char *out, size_t cap);
/* Decodes a request, and checks all its fields against the key, which has its secret.  *out is in the arena, and *data is a view of
 * the request.  DFS_EPROTO, DFS_EREADONLY, DFS_ENOMEM.  DFS_EINVAL: the needle has a wrong proof, or lacks those bytes. */
int fs_task_decode(struct arena *a, const Fs__Key *key, struct bytes request, Fs__Task **out, struct bytes *data);

#endif
