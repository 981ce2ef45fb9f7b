/* The limits that the leader sends to the volume servers in its heartbeat responses: one for each collection that has a ttl, or has
 * reached its quota.  Runs on the master's loop. */
#ifndef DFS_MASTER_POLICY_LIMITS_H
#define DFS_MASTER_POLICY_LIMITS_H

#include "net/pb/master.pb-c.h"

struct policies;

/* Zeroed, it is empty, as it always is on a follower. */
struct policy_limits {
    MasterPb__CollectionLimit **all; /* one allocation, with the messages and their names */
    size_t count;
    uint32_t digest; /* changes when the servers must be told; the usage alone does not change it */
};

/* Makes the list follow the policies and the usage.  If out of memory it keeps the old list until the next call. */
void policy_limits_update(struct policies *policies, struct policy_limits *l);
/* It is zeroed again. */
void policy_limits_release(struct policy_limits *l);

#endif
