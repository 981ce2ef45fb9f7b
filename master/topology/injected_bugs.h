/* Known bugs of the master that the tests inject, to show that their checker detects each one. */
#ifndef DFS_MASTER_TOPOLOGY_INJECTED_BUGS_H
#define DFS_MASTER_TOPOLOGY_INJECTED_BUGS_H

#include "needle/injected.h"

enum master_bug_kind {
    MASTER_BUG_DOMAIN_IGNORED,   /* every failure domain is taken to be the host */
    MASTER_BUG_RETIRES_USED_SET, /* an old shard set is retired whatever the replicas report */
    MASTER_BUG_NO_VERDICTS, /* the leader neither blames nor excludes a node */
};

#endif
