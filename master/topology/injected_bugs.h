/* Known bugs of the master that the tests inject, to show that their checker detects each one. Nothing in `dfs` enables one: only a
 * test build does, before main(). */
#ifndef DFS_MASTER_TOPOLOGY_INJECTED_BUGS_H
#define DFS_MASTER_TOPOLOGY_INJECTED_BUGS_H

enum master_bug_kind {
    MASTER_BUG_NONE,
    MASTER_BUG_DOMAIN_IGNORED,   /* every failure domain is taken to be the host */
    MASTER_BUG_RETIRES_USED_SET, /* an old shard set is retired whatever the replicas report */
};

extern enum master_bug_kind master_bug;

#endif
