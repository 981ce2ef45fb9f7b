/* The holder of shards: it serves them to other servers, rebuilds and moves them for the leader, and scrubs and repairs them.
 * DESIGN.md has the protocol. */
#ifndef DFS_VOLUME_HOLDER_HOLDER_H
#define DFS_VOLUME_HOLDER_HOLDER_H

#include "volume/engine/shards/store_shards.h"

#define HOLDER_PATH "/shards/"

struct holder;
struct http_req;

/* All of it is borrowed until holder_free(). */
struct holder_deps {
    const struct volume_node *node;
    struct store *store;
};

/* DFS_ENOMEM, DFS_ENOTHREAD. */
int holder_new(const struct holder_deps *deps, struct holder **out);
/* Waits for the requests that are using a disk.  Call it after the loops have ended, and before store_stop().  NULL is allowed. */
void holder_stop(struct holder *h);
/* NULL is allowed. */
void holder_free(struct holder *h);

/* Serves a request whose decoded path begins with HOLDER_PATH.  The request's loop. */
void holder_request(struct holder *h, struct http_req *r, struct bytes path);

#endif
