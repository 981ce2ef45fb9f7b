/* Decides when the cluster is balanced, and carries out plans (balance.h) until none is left.
 *
 * A *run* begins at an operator's request, or by itself if the cluster has been uneven for -balanceDelay.  The Raft
 * log holds only that there is one (fsm_balance.h), and each leader plans for itself.  Runs on the master's loop;
 * except for the functions that report, the planner must be ready. */
#ifndef DFS_MASTER_REPAIR_BALANCER_H
#define DFS_MASTER_REPAIR_BALANCER_H

#include "master/repair/balance.h"

/* Takes over the run in the log, at the start of a leader epoch. */
void balancer_init(struct repair *r);
/* After each round: starts, pauses, continues or ends the run, and keeps the log up to date. */
void balancer_go_on(struct repair *r);

/* Starts a run with that plan, unless there is nothing to move.  With NULL, it plans by itself, and a run that is in
 * progress now counts as requested. */
void balancer_request(struct repair *r, const struct balance_plan *plan);
/* Ends the run, and abandons the unfinished backfills of its moves.  A running move within a server finishes. */
void balancer_cancel(struct repair *r);
/* Proposes the state of the run.  Only a caller that must know when it is committed needs this.  As for
 * raft_cluster_propose(). */
int balancer_save(struct repair *r, raft_done_fn *done, void *arg);
/* Call it when a new mode has been committed.  The planner need not be ready. */
void balancer_note_mode(struct repair *r);

/* Whether a run is in progress, even if it is paused. */
bool balancer_is_running(const struct repair *r);
/* Whether more replicas may move without any further event. */
bool balancer_is_active(const struct repair *r);
/* Whether the planner is to keep that move of a balance. */
bool balancer_keeps(const struct repair *r, const struct planned_move *m);
/* Whether the leader starts a run by itself. */
bool balancer_is_automatic(const struct repair *r);
/* Reports the progress of the run, or how it has ended. */
void balancer_say_run(const struct repair *r, const struct reporter *reporter);
/* Reports whether balancing is automatic, and how many volumes are pinned. */
void balancer_say_mode(const struct repair *r, const struct reporter *reporter);

#endif
