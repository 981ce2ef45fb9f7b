/* What the leader does about the members: it takes new ones in, has them vote so that the number of voters is odd, drops those that
 * have lost their folders, and carries out an operator's orders.  One change at a time.  The log's thread. */
#ifndef DFS_MASTER_GROUP_LEADING_H
#define DFS_MASTER_GROUP_LEADING_H

#include "master/group/node.h"

enum order_kind { ORDER_TRANSFER, ORDER_REMOVE, ORDER_ADD };

/* group.h says what each does. */
struct order {
    enum order_kind kind;
    char address[ADDR_TEXT_MAX];
    uint64_t began_ms; /* 0 = not yet */
    uint64_t term;     /* in which it began */
    uint64_t heir_id;  /* not 0: the leader hands over to this member */
    bool acted;        /* Raft was told; what is left is to wait */
};

/* The next change that is due, if this master leads. */
void leading_step(struct node *n);
/* Carries an order on, in place of leading_step(), as long as this returns DFS_EAGAIN.  Other failures come with a sentence. */
int leading_obey(struct node *n, struct order *o, char why[GROUP_TEXT_MAX]);

#endif
