/* The inventory lists the nodes, disks, volumes and collections of the cluster: /node/ls, /disk/ls, /vol/ls and /col/ls.
 *
 * A response is one page of a list, and names the key after which the next page begins.  The master keeps nothing between two
 * requests, so a list continues on another leader.  A page is built in slices of INVENTORY_SLICE_NS, between which the loop serves
 * others.  An entry that exists all the time is listed exactly once.  Runs on the master's loop. */
#ifndef DFS_MASTER_INVENTORY_INVENTORY_H
#define DFS_MASTER_INVENTORY_INVENTORY_H

#include <sys/queue.h>

#include "master/inventory/list_page.h"
#include "net/http/http_util.h"

#define INVENTORY_SLICE_NS 150000u
/* Further requests are rejected with 503. */
#define INVENTORY_REQUESTS_MAX 64u

struct http_req;
struct list_kind;

extern const struct list_kind inventory_nodes, inventory_disks, inventory_volumes, inventory_collections;

/* The owner sets the first group of fields, and zeroes the rest. */
struct inventory {
    struct loop *loop;
    const struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;
    struct sequencer *sequencer;
    struct locations *locations;
    struct controller *controller;
    struct lookups *lookups;
    struct policies *policies;
    struct repair *repair;
    struct coding *coding;
    const struct key_reports *key_reports;
    /* The findings of the cluster, valid for the current step of the loop. */
    const struct findings *(*findings)(void *arg);
    void *arg;

    struct loop_timer timer;
    STAILQ_HEAD(, list_request) queue;
    uint32_t count;
};

/* Call it when `inv` has its parts. */
void inventory_init(struct inventory *inv);
/* Rejects the unfinished requests; call it before the HTTP servers are freed. */
void inventory_stop(struct inventory *inv);
void inventory_release(struct inventory *inv);
/* Responds to r with one page, at once or later.  params is borrowed until the request is closed. */
void inventory_serve(struct inventory *inv, const struct list_kind *kind, struct http_req *r, const struct http_params *params);

#endif
