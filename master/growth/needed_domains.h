/* Each replica needs another server, rack or data center.  If one of these domains has about as much room as its peers
 * can match, every volume without it leaves a part of that room unusable.  Runs on the master's loop. */
#ifndef DFS_MASTER_GROWTH_NEEDED_DOMAINS_H
#define DFS_MASTER_GROWTH_NEEDED_DOMAINS_H

#include "master/topology/topology.h"

/* Among more domains than this, none counts as needed. */
#define NEEDED_DOMAINS_MAX 32u

/* Zeroed, it includes no server. */
struct needed_domains {
    struct replica_placement placement;
    uint32_t count;
    const struct data_node *members[NEEDED_DOMAINS_MAX]; /* one server of each */
};

/* Finds the domains that should have a replica of a new volume with that main server.  They are those of the widest
 * level that `rp` uses: data centers, the racks of the main data center, or the servers of the main rack.
 * Walks all servers.  The result is valid until the topology changes. */
void needed_domains_find(struct needed_domains *out, const struct topology *t, struct replica_placement rp, uint8_t disk_type,
                         const struct data_node *main_server);
/* Whether the server is in one of them. */
bool needed_domains_include(const struct needed_domains *d, const struct data_node *n);

#endif
