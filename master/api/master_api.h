/* What the HTTP routes and the gRPC calls of the master share.  Belongs to the master's loop. */
#ifndef DFS_MASTER_API_MASTER_API_H
#define DFS_MASTER_API_MASTER_API_H

#include <sys/queue.h>

#include "master/base/master_node.h"
#include "net/grpc/grpc.h"
#include "net/health/own_daemons.h"
#include "net/http/http_server.h"

/* The owner sets the first group of fields, and zeroes the rest. */
struct master_api {
    struct loop *loop;
    struct work_pool *names;
    struct http_client *client;
    struct gate *gate;
    const struct text_buffer *announcement; /* its header line: master/heartbeat/announcement.h */
    struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;
    struct sequencer *sequencer;
    struct relay *relay;
    struct jobs *jobs;
    struct locations *locations;
    struct admin_locks *locks;
    struct planned_stops *stops;
    struct machines *machines;
    struct emptied_volumes *emptied;
    struct grower *grower;
    struct controller *controller;
    struct lookups *lookups;
    struct policies *policies;
    struct assigner *assigner;
    struct vacuums *vacuums;
    struct journals *journals;
    struct repair *repair;
    struct coding *coding;
    struct adoption *adoption;
    struct collection_deleter *deleter;
    struct stop_checker *stop_checker;
    struct inventory *inventory;
    struct monitor *monitor;

    struct http_server *http, *http_admin;
    struct id_blocks *id_blocks; /* of a follower: api/follower_ids.h */
    struct chunk_pool *chunks;   /* bodies of /submit */
    uint64_t submit_bytes;       /* admitted and not yet answered */
    LIST_HEAD(, subscriber) subscribers;
    uint32_t subscriber_count;
    struct location_news *news; /* for them, not sent yet; NULL without subscribers */
    bool is_planning_stop;      /* a planned stop is on its way into the log */
    struct {
        struct port_check *check; /* or NULL; the owner frees it */
        char server[ADDR_TEXT_MAX];
        enum own_daemon gateway;
    } reach; /* the connection that reach_http.c is trying */
};

/* The argument of its servers is the master_api. */
extern const struct http_handler master_http_handler;
/* The argument of their server is a struct grpc_receivers. */
extern const struct grpc_method master_grpc_methods[];
extern const uint32_t master_grpc_method_count;

#endif
