/* Serves the heartbeat streams of the volume servers, and keeps the topology up to date with them.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEARTBEAT_HEARTBEAT_H
#define DFS_MASTER_HEARTBEAT_HEARTBEAT_H

#include "master/base/master_node.h"
#include "master/heartbeat/allowlist_spread.h"
#include "master/heartbeat/announcement.h"
#include "net/grpc/grpc.h"

struct data_node;
struct json_t;
struct traffic;

/* The owner sets the first group of fields, and zeroes the rest. */
struct heartbeats {
    struct loop *loop;
    struct work_pool *names;
    struct http_client *client;
    struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;
    struct gate *gate;
    struct sequencer *sequencer;
    struct locations *locations;
    struct registration_queue *registration_queue;
    struct emptied_volumes *emptied;
    struct controller *controller;
    struct min_replicas_setting *min_replicas;
    struct lookups *lookups;
    struct policies *policies;
    struct assigner *assigner;
    struct vacuums *vacuums;
    struct journals *journals;
    struct adoption *adoption;
    /* A server has come up, gone down, or changed its data directories. */
    void (*on_change)(void *arg);
    /* A server has reported the highest key that it stores. */
    void (*on_key)(void *arg, const struct data_node *n, uint64_t key);
    /* A server has sent its health report, which is NULL if it is no JSON.  `served` is its traffic since the previous one. */
    void (*on_report)(void *arg, const struct data_node *n, const struct json_t *report, const struct traffic *served);
    void *arg;

    uint64_t swept_ms;       /* when the sweep last ran, or the master started */
    uint32_t told_volume_id; /* the greatest volume id that servers were told to keep */
    uint32_t greeted;        /* heartbeat_response_digest() of what they were told */
    uint64_t led_ms;         /* when the sweep last found this master leading */
    struct announcement announcement;
    struct allowlist_spread allowlist;
};

/* Of SendHeartbeat. */
extern const struct grpc_call_ops heartbeat_ops;
/* Takes the servers down whose heartbeats are missing.  Call it every MASTER_SWEEP_MS. */
void heartbeat_sweep(struct heartbeats *heartbeats);
/* Greets all servers again if the leader, the term or the masters have changed. */
void heartbeat_tell_news(struct heartbeats *heartbeats);
/* This master has begun to lead: judges what it could not judge before. */
void heartbeat_take_over(struct heartbeats *heartbeats);

#endif
