/* Decides which replicas clients are told of, and writes /vol/sets.  Every master does this from its committed state.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_SETS_LISTING_H
#define DFS_MASTER_SETS_LISTING_H

#include "master/topology/topology.h"
#include "net/text/jsonw.h"

struct controller;

/* The maximum number of sets in one response. */
#define LISTING_SETS_MAX 100000u

/* topology.replication; arg: the controller. */
bool listing_replication(void *arg, const struct topo_volume *v, struct replica_placement *out);
/* topology.judge; arg: the controller. */
void listing_judge(void *arg, struct topo_volume *v);
/* The document of /vol/sets, for the ids from `first` to `last`. */
void listing_json(struct controller *controller, uint32_t first, uint32_t last, struct jsonw *w);

#endif
