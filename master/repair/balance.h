/* Balances the servers of each data center by fullness: the bytes of a server's replicas, divided by those plus its free space.
 * Then it balances the file systems of each server in the same way, separately for each disk type.
 * A move never makes a placement worse, and never leaves its target fuller than its source was.
 *
 * The moves are kept in the work queue, so a balance ends with its leader.  Runs on the master's loop; except for a
 * dry run, the planner must be ready. */
#ifndef DFS_MASTER_REPAIR_BALANCE_H
#define DFS_MASTER_REPAIR_BALANCE_H

#include "master/repair/planner.h"

/* Two servers or disks are balanced when the emptier one is at least this share as full as the other. */
#define BALANCE_EVEN_SHARE 0.9
/* A move closes at most this share of the difference, so the target stays emptier than the source was and nothing moves back. */
#define BALANCE_STEP_SHARE 0.75

#define BALANCE_MOVES_MAX 200u

struct balance_plan {
    struct balance_move {
        uint32_t volume_id;
        uint64_t bytes;
        struct data_node *from, *to;
        uint32_t from_dir, to_dir; /* indexes into their uuids */
    } moves[BALANCE_MOVES_MAX];
    uint32_t count;
    bool cut_short;                  /* more may be needed after these */
    const struct data_node *unready; /* a server that is up and could not take part yet, or NULL */
};

/* Changes nothing; its work is bounded. */
void balance_plan(struct repair *r, struct balance_plan *out);
/* Reports the moves and their total. */
void balance_describe(const struct balance_plan *p, const struct reporter *s);
/* Hands the moves to the planner. */
void balance_apply(struct repair *r, const struct balance_plan *p);
/* Drops the moves, and abandons their unfinished backfills.  A running move within a server finishes. */
void balance_cancel(struct repair *r);
/* Whether a new plan would see where all replicas are: none is on its way, and every server has reported. */
bool balance_may_resume(struct repair *r);
/* Reports the progress of the balance, or how it has ended. */
void balance_say(const struct repair *r, const struct reporter *s);
/* After each round: when all moves are made, it plans the next ones or ends the balance. */
void balance_go_on(struct repair *r);

#endif
