/* What this master says of the group: its status to the others, and its view, in sentences, to the operator.  The log's thread. */
#ifndef DFS_MASTER_GROUP_TELLING_H
#define DFS_MASTER_GROUP_TELLING_H

#include "master/group/node.h"

/* Zeroed at first. */
struct telling {
    struct group_view view;
    uint64_t started_s;
    uint64_t led_term; /* the last one in which a leader was seen */
    uint64_t log_ms;   /* when the trouble is next logged; 0 = there is none */
};

/* Sends each other master the status, where it is news or due. */
void telling_peers(struct node *n, const struct telling *t);
/* Makes t->view anew and logs what is news.  Returns whether it has changed. */
bool telling_view(struct node *n, struct telling *t);

#endif
