/* The inventory lists the nodes, disks, volumes and collections of the cluster: /node/ls, /disk/ls, /vol/ls and /col/ls.
 *
 * A response is one page of a list, and names the key after which the next page begins.  The master keeps nothing between two
 * requests, so a list continues on another leader.  A page is built in slices of INVENTORY_SLICE_NS, between which the loop serves
 * others.  An entry that exists all the time is listed exactly once.  Runs on the master's loop. */
#ifndef DFS_MASTER_INVENTORY_INVENTORY_H
#define DFS_MASTER_INVENTORY_INVENTORY_H

#include "net/http/http_util.h"

#define INVENTORY_SLICE_NS 150000u
/* Further requests are rejected with 503. */
#define INVENTORY_REQUESTS_MAX 64u

struct http_req;
struct inventory;
struct list_kind;
struct master_server;

extern const struct list_kind inventory_nodes, inventory_disks, inventory_volumes, inventory_collections;

/* DFS_ENOMEM. */
int inventory_new(struct master_server *m, struct inventory **out);
/* Rejects the unfinished requests; call it before the HTTP servers are freed.  NULL is allowed. */
void inventory_stop(struct inventory *inv);
/* NULL is allowed. */
void inventory_free(struct inventory *inv);
/* Responds to r with one page, at once or later.  params is borrowed until the request is closed. */
void inventory_serve(struct inventory *inv, const struct list_kind *kind, struct http_req *r, const struct http_params *params);

#endif
