/* Volumes that are being made, in the Raft log: PLAN before the first AllocateVolume, then MADE or VOID.
 *
 * A plan that its growth has given up, or that an earlier leader has left, is looked at until it is closed:
 *
 *   THE SERVERS REPORT                        THEN
 *   all replicas, or one that was written to    MADE
 *   some replicas, and all servers are up       the others are made, once; but not when the growth gave up
 *   some replicas, and a server is away         it is waited for, PLAN_PATIENCE_MS: it may have its replica
 *   anything else                             each server is told to delete its replica if that is empty, whenever it is up;
 *                                             VOID when all have answered and none reports one
 *
 * Runs on the master's loop. */
#ifndef DFS_MASTER_ASSIGN_PLANS_H
#define DFS_MASTER_ASSIGN_PLANS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "master/job.h"
#include "master/locations.h"

/* After a takeover and after each call: heartbeats tell meanwhile what came of it. */
#define PLAN_SETTLE_MS 1000u
#define PLAN_PATIENCE_MS 30000u
/* The pause doubles while a server does not do what it is told, so many times. */
#define PLAN_DOUBLINGS_MAX 6u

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
/* This master has become the leader: the open plans of the log are its own. */
void plans_take_over(struct plans *ps);
/* Whether this master leads. */
bool plans_lead(const struct plans *ps);
/* Enters directories, and takes the next step of each plan; call it each MASTER_SWEEP_MS or so. */
void plans_sweep(struct plans *ps);

/* Proposes the plan; errors and `done` as with raft_cluster_propose().  *out is the caller's until plan_made() or plan_give_up().
 */
int plan_begin(struct plans *ps, uint32_t volume_id, struct data_node *const *nodes, uint32_t count, raft_done_fn *done, void *arg,
               struct plan **out);
/* Whether this master has led ever since it took the plan on. */
bool plan_is_ours(const struct plan *p);
/* All replicas were made. */
void plan_made(struct plan *p);
/* Not all were.  untouched: a bit for each of the nodes that has certainly made none; what it has under that id is not ours. */
void plan_give_up(struct plan *p, uint32_t untouched);

#endif
