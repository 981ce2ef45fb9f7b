/* What is noted of each volume server: what it has found of itself, and what would go with it.  Belongs to the master's loop. */
#ifndef DFS_MASTER_HEALTH_NODE_HEALTH_H
#define DFS_MASTER_HEALTH_NODE_HEALTH_H

#include "master/health/probes.h"
#include "master/topology/data_node.h"
#include "net/health/findings.h"

/* Files that have no copy on another server. */
struct sole_files {
    uint64_t files;
    uint64_t by_choice; /* of them: their replication is 000 */
    uint32_t volume_id; /* of some of them */
};

struct node_health {
    struct sole_files sole, counting; /* when it was last counted while up; in the count under way */
    uint64_t down_s;                  /* wall clock; 0 while it is heard */
    bool clock_off;                   /* at its last checkup */
    struct node_probe probe;
    uint64_t told_ms;                 /* when its last checkup came */
    uint64_t told_up_ms;              /* all below is of the stream that began then */
    uint32_t peer_list;               /* whose probes the checkup covers; 0: the server does not probe */
    struct capacity capacity;
    uint32_t count;
    struct finding list[];
};

/* Finds or makes; NULL without memory.  Good until node_health_take(). */
struct node_health *node_health_of(struct data_node *n);
/* Whether a checkup has come on the server's current heartbeat stream. */
bool node_health_is_current(const struct data_node *n);
/* Keeps the checkup of a heartbeat, if it is one. */
void node_health_take(struct data_node *n, struct bytes json, uint32_t peer_list, const struct loop *loop);

#endif
