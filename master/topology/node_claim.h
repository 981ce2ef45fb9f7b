/* What a volume server has said of its cluster.  It is kept because a master that does not lead cannot judge all of it yet
 * (master/heartbeat/membership.h). */
#ifndef DFS_MASTER_TOPOLOGY_NODE_CLAIM_H
#define DFS_MASTER_TOPOLOGY_NODE_CLAIM_H

#include <stdbool.h>
#include <stdint.h>

#include "net/cluster/uuid.h"

/* With room to tell a text that is too long from an id. */
#define NODE_CLAIM_ID_MAX (UUID_BYTES + 2)

struct node_claim {
    bool to_all;                        /* it keeps a stream to every master; else only to the leader */
    bool follows_other;                 /* it has a stream to a leader whose term holds, and that is not us */
    bool was_used_before;               /* it has or had volumes, or names a cluster */
    bool several_dirs;
    char cluster_id[NODE_CLAIM_ID_MAX]; /* the newest that it names; "" = none */
    char odd_id[NODE_CLAIM_ID_MAX];     /* of a directory that has nothing to do with that one; "" = none */
    uint64_t term;
    uint32_t known_volume_id;           /* that a master told it to keep */
    uint32_t max_volume_id;             /* in the names of its files */
    uint32_t unheeded_volume_id;        /* the greatest that it reported while we did not lead */
};

#endif
