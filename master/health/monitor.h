/* What the findings, the status documents, the metrics and the status page are made from.  Belongs to the master's loop. */
#ifndef DFS_MASTER_HEALTH_MONITOR_H
#define DFS_MASTER_HEALTH_MONITOR_H

#include "master/base/master_node.h"

/* The owner sets the first group of fields, and zeroes the rest. */
struct monitor {
    struct loop *loop;
    struct http_client *client;
    struct gate *gate;
    const struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;
    struct sequencer *sequencer;
    struct relay *relay;
    struct jobs *jobs;
    struct locations *locations;
    const struct registration_queue *registration_queue;
    struct admin_locks *locks;
    struct planned_stops *stops;
    struct machines *machines;
    struct grower *grower;
    struct controller *controller;
    struct leader_check *leader_check;
    struct min_replicas_setting *min_replicas;
    struct lookups *lookups;
    struct policies *policies;
    struct assigner *assigner;
    struct vacuums *vacuums;
    struct journals *journals;
    struct repair *repair;
    struct coding *coding;
    struct heartbeats *heartbeats;
    struct inventory *inventory;
    struct key_reports *key_reports;

    struct health *health;
    struct master_page *page;
    struct work_pool *metrics_pool; /* NULL without options.more_metrics; apart, so that it ends before the HTTP servers */
};

#endif
