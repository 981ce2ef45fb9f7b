/* The replica placement rules (replication "xyz"), for new volumes and for repairs and moves.
 *
 * An exact placement has 1 + z servers in one rack, the main one; y servers in other racks of that data center, each in its own;
 * and x servers in other data centers, each in its own.  Of two exact placements, the one on more hosts is better.
 *
 * Pure functions of the servers' data center, rack and host; any thread. */
#ifndef DFS_MASTER_TOPOLOGY_PLACEMENT_H
#define DFS_MASTER_TOPOLOGY_PLACEMENT_H

#include <stdint.h>

#include "master/topology/data_node.h"
#include "needle/replica_placement.h"
#include "net/cluster/code_policy.h"

#define PLACEMENT_REPLICAS_MAX 28u /* 1 + 9 + 9 + 9 */
/* placement_best() tries at most this many racks as the main one, which limits the work for an impossible placement. */
#define PLACEMENT_RACKS_MAX 64u

/* Servers that are an exact placement, or a part of one. */
struct placement {
    struct data_node *nodes[PLACEMENT_REPLICAS_MAX];
    uint32_t count;
    uint32_t hosts; /* different ones */
    uint32_t kept;  /* servers that have a replica already */
};

/* The other kind of rule, for the replicas of a coded volume: `count` servers that span at least `domains` failure domains. */
struct spread {
    uint8_t count, domains;
    enum failure_domain domain;
};

/* Racks of one name in two data centers are two racks. */
bool placement_same_data_center(const struct data_node *a, const struct data_node *b);
bool placement_same_rack(const struct data_node *a, const struct data_node *b);
bool placement_same_domain(enum failure_domain domain, const struct data_node *a, const struct data_node *b);
/* How many of the servers are in the domain of n, and how many different domains they are in. */
uint32_t placement_count_in_domain(enum failure_domain domain, struct data_node *const *nodes, uint32_t count,
                                   const struct data_node *n);
uint32_t placement_domains(enum failure_domain domain, struct data_node *const *nodes, uint32_t count);
/* Whether n is one of the servers; whether it runs on the host of one of them. */
bool placement_has(struct data_node *const *nodes, uint32_t count, const struct data_node *n);
bool placement_has_host(struct data_node *const *nodes, uint32_t count, const struct data_node *n);
/* How many different hosts they run on. */
uint32_t placement_hosts(struct data_node *const *nodes, uint32_t count);

/* Whether n may join the servers, which are a part of an exact placement whose main rack is that of `anchor`. */
bool placement_admits(struct replica_placement rp, const struct data_node *anchor, struct data_node *const *nodes, uint32_t count,
                      const struct data_node *n);

/* The best placement among `nodes`, of which the first `members` have a replica: most replicas, then most hosts, then most
 * members, then the earliest servers.  Its non-members get new replicas, and the members outside it are retired.  If one host is
 * in several racks, the result is only a local optimum: no swap of one server gives more hosts, though a swap of two might. */
struct placement placement_best(struct replica_placement rp, struct data_node *const *nodes, uint32_t count, uint32_t members);
/* The same for a spread. */
struct placement placement_best_spread(struct spread spread, struct data_node *const *nodes, uint32_t count, uint32_t members);
/* Whether a has more replicas than b, or as many on more hosts. */
bool placement_safer(const struct placement *a, const struct placement *b);

#endif
