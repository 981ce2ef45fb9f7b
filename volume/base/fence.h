/* Fencing: this server executes only the calls of the newest leader of its cluster.
 *
 *   THE FENCING TOKEN NAMES                 THE TOKEN IS
 *   our cluster, our term or a later one    valid, and the server adopts its term
 *   our cluster, an older term              rejected
 *   a cluster that was recovered from ours  valid, and the server adopts that cluster and its term
 *   another cluster                         rejected; but valid, with its term, while the server belongs to no cluster
 *
 * The cluster id and term are stored in each directory that belongs to the cluster.  If they cannot be written they still apply,
 * because a full disk must not block the deletions that would free space, and the write is repeated later.  Any thread. */
#ifndef DFS_VOLUME_BASE_FENCE_H
#define DFS_VOLUME_BASE_FENCE_H

#include <stddef.h>
#include <stdint.h>

#include "net/cluster/fencing_token.h"

struct fence;
struct store;

/* Starts from the state stored in the directories. The store is borrowed until fence_free(). DFS_ENOMEM. */
int fence_new(struct store *store, struct fence **out);
/* NULL is allowed. */
void fence_free(struct fence *f);

/* Processes a master's fencing token, and returns whether it is valid. */
bool fence_hear(struct fence *f, const struct fencing_token *m);
/* The same for the call `what`, which is about to be executed, and is logged with its term. DFS_ESTALE, with a message in why. */
int fence_admit(struct fence *f, const struct fencing_token *m, const char *what, char *why, size_t cap);
/* Makes all directories record a master's cluster id, greatest volume id and number of directories, for which 0 keeps what
 * each has. Ignored if the server belongs to another cluster. */
void fence_join(struct fence *f, const char *cluster_id, uint32_t volume_id, uint32_t directories);
/* Returns the server's cluster id ("" if it belongs to none) and term. */
struct fencing_token fence_known(struct fence *f);

/* Whether fence_keep() has anything to write.  A failed write is due again after a pause of up to a minute. */
bool fence_is_dirty(struct fence *f);
/* Writes the state durably to the directories, and logs failures. Blocks. */
void fence_keep(struct fence *f);
/* The same, but only if the cluster or the term has changed since the last attempt. A new volume id is not worth waiting for,
 * and a failing disk must not delay every call. */
void fence_keep_term(struct fence *f);
/* Records the cluster and the term in a directory that was added to the store.  Blocks. */
void fence_add_dir(struct fence *f);

#endif
