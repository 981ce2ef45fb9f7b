/* What a volume server has reported about its cluster.  It is stored because a follower cannot check all of it until it becomes
 * the leader (master/heartbeat/membership.h). */
#ifndef DFS_MASTER_TOPOLOGY_NODE_CLAIM_H
#define DFS_MASTER_TOPOLOGY_NODE_CLAIM_H

#include <stdint.h>

#include "net/cluster/uuid.h"

/* One byte longer than an id, so that an overlong string is recognized. */
#define NODE_CLAIM_ID_MAX (UUID_BYTES + 2)

struct node_claim {
    bool to_all;                        /* it keeps a stream to every master; else only to the leader */
    bool follows_other;                 /* it has a stream to another leader with a valid term */
    bool was_used_before;               /* it has or had volumes, or names a cluster */
    bool several_dirs;
    bool is_keyless;                    /* what it says of the masters' state is not believed */
    char cluster_id[NODE_CLAIM_ID_MAX]; /* the newest that it names; "" = none */
    char odd_id[NODE_CLAIM_ID_MAX];     /* of a directory from an unrelated cluster; "" = none */
    uint64_t term;
    uint32_t known_volume_id;           /* the one that a master told it to store */
    uint32_t known_directories;         /* the number of the cluster's directories that a master told it to store */
    uint32_t writable_dirs;             /* its directories that can store that number */
    uint32_t counted_dirs;              /* those that have stored one */
    uint32_t max_volume_id;             /* in the names of its files */
    uint32_t unheeded_volume_id;        /* the highest that it reported while we were not the leader */
};

#endif
