/* What this master says of the group: its status to the others, and its view, in sentences, to the operator.  The log's thread. */
#ifndef DFS_MASTER_RAFT_STATUS_REPORT_H
#define DFS_MASTER_RAFT_STATUS_REPORT_H

#include "master/raft/node.h"

/* Zeroed at first. */
struct status_report {
    struct raft_view view;
    uint64_t started_s;
    uint64_t led_term; /* the last one in which a leader was seen */
    uint64_t log_ms;   /* when the trouble is next logged; 0 = there is none */
};

/* Sends each other master the status, where it is news or due. */
void status_report_send(struct node *n, const struct status_report *t);
/* Makes t->view anew and logs what is news.  Returns whether it has changed. */
bool status_report_update_view(struct node *n, struct status_report *t);

#endif
