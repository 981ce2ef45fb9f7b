/* Records volume creation in the Raft log: PLAN before the first AllocateVolume, then MADE or VOID.
 *
 * A plan that its growth has abandoned, or that an earlier leader has left open, is checked until it is closed:
 *
 *   THE SERVERS REPORT                         THEN
 *   all replicas, or one that was written to   MADE
 *   some replicas, and all servers are up      the others are created, once; but not if the growth abandoned the plan
 *   some replicas, and a server is offline     wait for it, since it may have its replica and an earlier leader may have assigned
 *                                              ids; but only PLAN_PATIENCE_MS if another server lacks its replica
 *   anything else                              each server is told, whenever it is up, to delete its replica if that is empty;
 *                                              VOID when all have responded and none reports one
 *
 * Heartbeats can make a volume writable while its plan is open.  It is MADE if this leader has assigned one of its ids, or if it
 * has a managed replica set.  Once this leader has begun a rollback, it assigns no id in the volume, and only a write ends the
 * rollback.
 *
 * Runs on the master's loop. */
#ifndef DFS_MASTER_GROWTH_PLANS_H
#define DFS_MASTER_GROWTH_PLANS_H

#include <stdint.h>
#include <sys/queue.h>

#include "master/base/job.h"
#include "master/base/locations.h"

/* The wait after a change of leader and after each call, during which heartbeats report the outcome. */
#define PLAN_SETTLE_MS 1000u
#define PLAN_PATIENCE_MS 30000u
/* While a server fails to comply, the wait doubles. */
#define PLAN_SETTLE      ((struct backoff){.first_ms = PLAN_SETTLE_MS, .limit_ms = 64000})

struct plan;

struct plans {
    struct loop *loop;
    struct jobs *jobs;
    struct locations locations;
    LIST_HEAD(, plan) open;
};

/* All is borrowed. */
void plans_init(struct plans *ps, struct raft_cluster *raft, struct jobs *jobs);
/* After raft_cluster_stop(), when all calls to servers have ended.  Zeroed memory is allowed. */
void plans_release(struct plans *ps);
/* This master has become the leader, and takes over the open plans. */
void plans_take_over(struct plans *ps);
/* Whether this master leads. */
bool plans_lead(const struct plans *ps);
/* Registers directories, and takes the next step of each plan; call it about every MASTER_SWEEP_MS. */
void plans_sweep(struct plans *ps);

/* Proposes the plan; errors and `done` as with raft_cluster_propose().  *out is the caller's until plan_made() or plan_give_up().
 */
int plan_begin(struct plans *ps, uint32_t volume_id, struct data_node *const *nodes, uint32_t count, raft_done_fn *done, void *arg,
               struct plan **out);
/* All replicas were made. */
void plan_made(struct plan *p);
/* Abandons the plan.  untouched has a bit for each node that certainly created nothing; whatever it has under that id is not
 * ours.  Returns whether the caller is to tell the other nodes at once to roll back. */
bool plan_give_up(struct plan *p, uint32_t untouched);

/* Call it before an id of the volume is assigned; after 0, the volume is never rolled back.  DFS_EBUSY: it is being rolled back,
 * and is no longer writable.  DFS_ENOMEM. */
int plans_admit_id(struct plans *ps, struct topo_volume *v);

#endif
