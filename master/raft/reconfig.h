/* Membership changes, made by the leader one at a time.  It admits new masters, promotes standbys so that the number of voters
 * is odd, removes members that have lost their state, and executes admin requests.  Runs on the Raft thread. */
#ifndef DFS_MASTER_RAFT_RECONFIG_H
#define DFS_MASTER_RAFT_RECONFIG_H

#include "master/raft/node.h"

enum reconfig_kind { RECONFIG_TRANSFER, RECONFIG_REMOVE, RECONFIG_ADD };

/* An admin request; raft_cluster.h describes the kinds. */
struct reconfig {
    enum reconfig_kind kind;
    char address[ADDR_TEXT_MAX];
    uint64_t began_ms; /* 0 = not yet */
    uint64_t term;     /* in which it began */
    uint64_t successor_id; /* nonzero: leadership is being transferred to this member */
    bool acted;            /* submitted to Raft; only waiting remains */
};

/* Whether this master leads, and its last change of the members or the feature version is applied. */
bool reconfig_may_change(const struct node *n);
/* Whether another member could vote or lead now.  Only the leader knows. */
bool reconfig_is_fit(const struct node *n, const struct member *m);
/* Makes the next change that is due, if this master is the leader. */
void reconfig_step(struct node *n);
/* Advances a request.  Call it instead of reconfig_step() while it returns DFS_EAGAIN.  Other errors fill in `why`. */
int reconfig_execute(struct node *n, struct reconfig *o, char why[RAFT_TEXT_MAX]);

#endif
