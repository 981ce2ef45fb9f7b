/* Whose calls this server carries out: those of its cluster's newest leader.
 *
 *   A MANDATE NAMES                         THEN
 *   our cluster, our term or a later one    it holds, and its term is ours
 *   our cluster, an older term              refused
 *   a cluster that was recovered from ours  it holds; that cluster and its term are ours from now on
 *   another cluster                         refused; but it holds, with its term, while we belong to none
 *
 * Cluster and term are kept in each folder that belongs to the cluster.  Where they cannot be written they hold until the server
 * ends: a full disk must not stop the deletions that would make room.  Any thread. */
#ifndef DFS_VOLUME_BASE_FENCE_H
#define DFS_VOLUME_BASE_FENCE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "net/cluster/fencing_token.h"

struct fence;
struct store;

/* Begins with what the folders say.  The store is borrowed for the fence's life.  DFS_ENOMEM. */
int fence_new(struct store *store, struct fence **out);
/* NULL is fine. */
void fence_free(struct fence *f);

/* A master shows its mandate.  Returns whether it holds. */
bool fence_hear(struct fence *f, const struct fencing_token *m);
/* The same for the call `what`, which is carried out next; the log names it with its term.  DFS_ESTALE, with a sentence. */
int fence_admit(struct fence *f, const struct fencing_token *m, const char *what, char *why, size_t cap);
/* A master tells all folders to keep its cluster's id and its greatest volume id.  Ignored when we belong to another cluster. */
void fence_join(struct fence *f, const char *cluster_id, uint32_t volume_id);
/* Our cluster, "" while we belong to none, and our term. */
struct fencing_token fence_known(struct fence *f);

/* Whether there is something for fence_keep() to write. */
bool fence_has_news(struct fence *f);
/* Writes it durably into the folders; failures are logged.  Blocks. */
void fence_keep(struct fence *f);
/* The same, but only if the cluster or the term is new: a volume id is not worth waiting for. */
void fence_keep_term(struct fence *f);

#endif
