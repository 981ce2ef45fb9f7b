/* Decides which replicas clients are told of, and writes /vol/sets.  Every master does this from its committed state.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_SETS_LISTING_H
#define DFS_MASTER_SETS_LISTING_H

#include "master/raft/fsm_sets.h"
#include "master/topology/topology.h"
#include "net/text/jsonw.h"

struct controller;

/* The maximum number of sets in one response. */
#define LISTING_SETS_MAX 100000u

/* topology.judge; arg: the controller. */
void listing_judge(void *arg, struct topo_volume *v);
/* Whether the volume's replica set accepts puts now, and through which servers.  Stores the indexes into v->replicas of the
 * in-sync members whose servers are neither stopping nor unresponsive, and returns their number, or 0 if the set accepts no put.
 * v->degraded tells whether a put then reaches fewer replicas than usual.  Reasons that do not concern the set, such as a full
 * volume, are left to volume_layout_why_not().  Only the leader's result is complete. */
uint32_t listing_write_targets(const struct topo_volume *v, uint32_t out[FSM_MEMBERS_MAX]);
/* The document of /vol/sets, for the ids from `first` to `last`. */
void listing_json(struct controller *k, uint32_t first, uint32_t last, struct jsonw *w);

#endif
