/* What clients and operators are told of the sets, on every master, from what it has applied.  Runs on the master's loop. */
#ifndef DFS_MASTER_SETS_LISTING_H
#define DFS_MASTER_SETS_LISTING_H

#include "master/topology/topology.h"
#include "net/text/jsonw.h"

struct controller;

/* So many sets are listed at once. */
#define LISTING_SETS_MAX 100000u

/* topology.judge; arg: the controller. */
void listing_judge(void *arg, struct topo_volume *v);
/* The document of /vol/sets, for the ids from `first` to `last`. */
void listing_json(struct controller *k, uint32_t first, uint32_t last, struct jsonw *w);

#endif
