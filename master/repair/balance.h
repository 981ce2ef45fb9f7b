/* Balances the servers of each data center by fullness: the bytes of a server's replicas, divided by those plus its free space.
 * A move never makes a placement worse, and never leaves its target fuller than its source was.
 *
 * The moves are kept in the work queue, so a balance ends with its leader.  Runs on the master's loop; the planner must be
 * ready. */
#ifndef DFS_MASTER_REPAIR_BALANCE_H
#define DFS_MASTER_REPAIR_BALANCE_H

#include "master/repair/planner.h"

#define BALANCE_MOVES_MAX 200u

struct balance_plan {
    struct balance_move {
        uint32_t volume_id;
        uint64_t bytes;
        struct data_node *from, *to;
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
/* Drops the moves, and abandons their unfinished backfills. */
void balance_cancel(struct repair *r);
/* After each round: when all moves are made, it plans the next ones or ends the balance. */
void balance_go_on(struct repair *r);

#endif
