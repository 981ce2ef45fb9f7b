/* What the leader does about the members: it takes new ones in, has them vote so that the number of voters is odd, drops those that
 * have lost their folders, and carries out an operator's orders.  One change at a time.  The log's thread. */
#ifndef DFS_MASTER_RAFT_RECONFIG_H
#define DFS_MASTER_RAFT_RECONFIG_H

#include "master/raft/node.h"

enum reconfig_kind { RECONFIG_TRANSFER, RECONFIG_REMOVE, RECONFIG_ADD };

/* group.h says what each does. */
struct reconfig {
    enum reconfig_kind kind;
    char address[ADDR_TEXT_MAX];
    uint64_t began_ms; /* 0 = not yet */
    uint64_t term;     /* in which it began */
    uint64_t successor_id; /* not 0: the leader hands over to this member */
    bool acted;        /* Raft was told; what is left is to wait */
};

/* The next change that is due, if this master leads. */
void reconfig_step(struct node *n);
/* Carries an order on, in place of reconfig_step(), as long as this returns DFS_EAGAIN.  Other failures come with a sentence. */
int reconfig_execute(struct node *n, struct reconfig *o, char why[RAFT_TEXT_MAX]);

#endif
