/* The whole master.  Only the files of this directory see it, and wiring.c gives each part the others that it uses.  Belongs to
 * the master's loop. */
#ifndef DFS_MASTER_MASTER_H
#define DFS_MASTER_MASTER_H

#include "master/admin/collection_delete.h"
#include "master/admin/stop_check.h"
#include "master/adoption/adoption.h"
#include "master/api/master_api.h"
#include "master/assign/assign.h"
#include "master/base/admin_lock.h"
#include "master/base/emptied_volumes.h"
#include "master/base/grpc_receivers.h"
#include "master/base/key_reports.h"
#include "master/base/planned_stops.h"
#include "master/base/registration_queue.h"
#include "master/health/monitor.h"
#include "master/heartbeat/heartbeat.h"
#include "master/inventory/inventory.h"
#include "master/journals/journals.h"
#include "master/lookup/lookup.h"
#include "master/machines/machines.h"
#include "master/master_server.h"
#include "master/policy/policy.h"
#include "master/sets/min_replicas_setting.h"
#include "master/vacuum/vacuum.h"
#include "net/auth/gate.h"

struct master_server {
    /* The parts, in the order of their directories. */
    struct loop *loop;
    struct work_pool *names; /* looks names up */
    struct http_client *client;
    struct gate gate;
    struct topology topology;
    struct raft_cluster *raft;
    struct master_node self;
    struct sequencer *sequencer;
    struct relay *relay;
    struct jobs jobs;
    struct registration_queue registration_queue;
    struct admin_locks locks;
    struct planned_stops stops;
    struct machines machines;
    struct emptied_volumes emptied;
    struct grower grower;
    struct controller *controller;
    struct leader_check *leader_check;
    struct min_replicas_setting min_replicas;
    struct lookups lookups;
    struct policies policies;
    struct assigner assigner;
    struct vacuums vacuums;
    struct journals journals;
    struct repair *repair;
    struct coding *coding;
    struct adoption adoption;
    struct collection_deleter deleter;
    struct stop_checker stop_checker;
    struct heartbeats heartbeats;
    struct inventory inventory;
    struct key_reports key_reports;
    struct monitor monitor;
    struct master_api api;
    bool is_connected; /* the embedded parts have their pointers to the others */

    struct http_server *http_metrics;
    struct grpc_server *grpc;
    struct grpc_receivers receivers;

    struct loop_timer sweep;
    struct loop_timer vacuum_timer;
    struct loop_timer drain_timer;
    struct loop_timer hand_over_timer;
    void (*drain_done)(void *arg);
    void *drain_arg;
    uint64_t drain_until_ms;
};

/* Creates the controller and the planners, and gives each embedded part the others that it uses.  Call it once, when the Raft
 * cluster, the relay and the client exist.  DFS_ENOMEM. */
int wiring_connect(struct master_server *m);
/* Acts on a change of leader.  Called once at start, and as on_change of raft_cluster_open(); arg is the master. */
void leadership_update(void *arg);

#endif
