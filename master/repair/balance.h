/* Plans moves that balance the servers of each data center by fullness: the bytes of a server's replicas, divided by
 * those plus its free space.  Then it treats the file systems of each server in the same way, separately for each
 * disk type.
 * A move never makes a placement worse, and never leaves its target fuller than its source was.
 *
 * A plan moves at most one replica of a volume; balancer.h carries plans out until none is left.  Runs on the master's
 * loop. */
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
    uint64_t bytes;                  /* of all moves */
    double least_share;              /* of a target's fullness in that of its source; 1 without a move */
    uint32_t looks;                  /* volumes and servers that were examined */
    bool cut_short;                  /* it has reached a limit, and more may be needed after these */
    bool may_continue;               /* a volume was skipped because it has a move already */
    const struct data_node *unready; /* a server that is up and could not take part yet, or NULL */
    const struct data_node *returning; /* a server with a disk whose drain has just been cancelled, or NULL */
};

/* Changes nothing; its work is bounded.  An automatic plan has no target that is slow or has failed lately. */
void balance_plan(struct repair *r, bool is_automatic, struct balance_plan *out);
/* Reports the moves and their total. */
void balance_describe(const struct balance_plan *p, const struct reporter *reporter);
/* A server that is up and cannot take part yet, or NULL. */
const struct data_node *balance_find_newcomer(struct repair *r);

#endif
