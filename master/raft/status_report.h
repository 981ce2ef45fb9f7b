/* Reports the state of the Raft cluster: to the other masters as a peer_status, and to the operator as a raft_view.
 * Runs on the Raft thread. */
#ifndef DFS_MASTER_RAFT_STATUS_REPORT_H
#define DFS_MASTER_RAFT_STATUS_REPORT_H

#include "master/raft/node.h"

/* Zeroed at first. */
struct status_report {
    struct raft_view view;
    uint64_t started_s;
    uint64_t led_term; /* the last term in which a leader was seen */
    uint64_t log_ms;   /* when the trouble is next logged; 0 = there is none */
};

/* Sends the status to each other master for which it has changed or is due. */
void status_report_send(struct node *n, const struct status_report *t);
/* Rebuilds t->view and logs what is new.  Returns whether it has changed. */
bool status_report_update_view(struct node *n, struct status_report *t);

#endif
