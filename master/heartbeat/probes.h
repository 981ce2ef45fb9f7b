/* The leader's probes of the paths that a write needs and that heartbeats do not exercise.  It pings each volume server at its gRPC
 * port, with a sample write token, requests /healthz at its HTTP port, and tells each server which peers to probe in turn
 * (volume/health/peers.h).  Belongs to the master's loop.
 *
 * A leader is *blocked* if the gRPC ports of most servers do not respond to it, although their HTTP ports do, and no other master
 * says the same of itself.  It can then create no volumes, so it hands over and reports a fault of its own
 * (master/sets/leader_check.h). Only its own pings can show the end of that fault, so it goes on with them as a follower. */
#ifndef DFS_MASTER_HEARTBEAT_PROBES_H
#define DFS_MASTER_HEARTBEAT_PROBES_H

#include "master/topology/data_node.h"
#include "needle/replica_placement.h"

struct heartbeats;

/* Zeroed, it is ready for use. */
struct probes {
    uint64_t epoch;                   /* incremented when a server joins or leaves, or the leader changes */
    struct replica_placement pairs;   /* a digit is nonzero if a replication in use has replicas at that distance */
    uint32_t cursor;                  /* into the topology's nodes */
    uint32_t left;                    /* servers that the current run has yet to visit */
    char blocked_from[ADDR_TEXT_MAX]; /* if this master is blocked, one of those gRPC addresses; or else "" */
};

/* Updates blocked_from, and begins a run over a bounded number of servers. */
void probes_begin_run(const struct heartbeats *heartbeats, struct probes *p);
/* Starts the due probes of the run's next few servers.  Returns whether more remain.  Only on the leader, or on a
 * master that is blocked. */
bool probes_step(struct heartbeats *heartbeats, struct probes *p);
/* Whether all probes of the server, which is up and has a node_health, have a result for the current epoch. */
bool probes_are_current(const struct probes *p, const struct data_node *n);

#endif
