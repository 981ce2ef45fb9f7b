/* Servers that vacuum by themselves: what the leader tells them, on their heartbeat streams.  Runs on the master's loop. */
#ifndef DFS_MASTER_VACUUM_VACUUM_POLICY_H
#define DFS_MASTER_VACUUM_VACUUM_POLICY_H

#include <stdbool.h>

#include "net/pb/master.pb-c.h"

struct data_node;
struct master_server;

/* After each heartbeat of that server: takes its results, and tells it the policy if that is due. */
void vacuum_policy_heartbeat(struct master_server *m, struct data_node *n, const MasterPb__Heartbeat *hb);
/* Whether vacuums by the clock are begun, here and on all servers, while this master leads. */
void vacuum_policy_enable(struct master_server *m, bool yes);

#endif
