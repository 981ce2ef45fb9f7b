/* The repair planner (master/repair/DESIGN.md).  On the leader it finds under-replicated, over-replicated and misplaced volumes,
 * and has the replica set controller create and retire replicas.  Runs on the master's loop. */
#ifndef DFS_MASTER_REPAIR_REPAIR_H
#define DFS_MASTER_REPAIR_REPAIR_H

#include <stdint.h>

#include "master/base/master_node.h"

struct data_node;
struct repair;

struct repair_deps {
    struct loop *loop;
    const struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;
    struct jobs *jobs;
    struct locations *locations;
    const struct registration_queue *registration_queue;
    struct admin_locks *locks;
    struct planned_stops *stops;
    struct controller *controller;
    struct lookups *lookups;
    struct policies *policies;
    struct journals *journals;
    /* Whether the cluster would lose something if the process of that server stopped permanently. */
    bool (*is_needed)(void *arg, const struct data_node *n);
    void *arg;
};

/* After the controller.  DFS_ENOMEM. */
int repair_new(const struct repair_deps *deps, struct repair **out);
/* When all calls to servers have ended, and before the topology is released.  NULL is allowed. */
void repair_free(struct repair *r);
/* The Raft cluster's view or state has changed; after controller_update(). */
void repair_update(struct repair *r);
/* The caller knows that the replicas which this volume lacks have never existed, so the planner need not wait for them to appear.
 * It still waits for members that are offline.  This ends the present wait only. */
void repair_skip_delay(struct repair *r, uint32_t volume_id);

#endif
