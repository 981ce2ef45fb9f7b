/* The master daemon: lifecycle, options, routes.
 *
 * One loop thread owns the topology: no lock.  HTTP and gRPC are served on it; what must reach the disk goes through the
 * masters' log (raft/raft_cluster.h) and is posted back.  Between master and volume server everything is gRPC, also when both live
 * in one process.
 *
 * Used by cli only. */
#ifndef DFS_MASTER_MASTER_SERVER_H
#define DFS_MASTER_MASTER_SERVER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct loop;
struct master_server;
struct text_buffer;

struct master_options {
    const char *ip;      /* what others are told */
    const char *ip_bind; /* where we listen; "" = ip */
    uint32_t port;       /* 9333 */
    uint32_t port_grpc;  /* 0 = port + 10000 */
    uint32_t metrics_port; /* 0 = none besides /metrics on the HTTP port */
    const char *metrics_ip; /* "" = ip_bind */
    /* Appends to what -metricsPort shows, on a worker; NULL = the master's own alone.  `dfs server` shows its volume server. */
    void (*more_metrics)(struct text_buffer *out, void *arg);
    void *more_metrics_arg;
    const char *dir;     /* state folder; made when missing */
    const char *peers;   /* comma list; itself and "none" do not count */
    /* As in struct raft_options. */
    uint32_t port_raft;
    const char *key;
    uint32_t election_timeout_ms;
    uint32_t found;
    bool recover;
    const char *data_center;        /* as label_text() writes it; "" = unknown */
    const char *leader_data_center; /* the same; "" = no preference */

    uint64_t volume_size_limit_bytes;
    bool volume_preallocate;
    const char *default_replication; /* "xyz" */
    bool raises_replication;         /* master/policy/auto_raise.h */
    double garbage_threshold;        /* 0 .. 1 */
    bool is_garbage_threshold_set;   /* by the operator */
    uint32_t vacuum_interval_s;      /* 0 = never by itself */
    double client_room_percent; /* of each disk, which repair, drains and balancing leave */
    uint32_t repair_delay_ms; /* a copy that is away is waited for so long */
    uint32_t balance_delay_ms;       /* master/repair/balancer.h */
    int min_replicas;                /* MIN_REPLICAS_OPTION(); the cluster's value is fsm.min_replicas */
    uint32_t growth;                 /* volumes in one growth; 0 = by number of copies */
    uint32_t growth_copy[4];         /* [0] one copy, [1] two, [2] three, [3] more; 0 = by demand */
    uint32_t pulse_s;                /* heartbeats; three missed = down */
    uint64_t file_size_limit_bytes;  /* /submit */
    uint32_t idle_timeout_s;
    uint32_t max_connections;
    bool disable_http; /* -disableHttp */
    uint32_t connections_per_ip; /* net/ip_quota.h */
    const char *white_list;
    const char *ip_bind_cluster; /* of the gRPC and Raft ports; "" = ip_bind */
    const char *ip_admin;
    uint16_t port_admin; /* 0 = none */
};

/* Defaults; no pointer is left NULL. */
void master_options_init(struct master_options *o);

/* Whether a group can work with these options; may look names up.  DFS_EINVAL, with a line in `why`. */
int master_peers_check(const struct master_options *o, char *why, size_t cap);

/* Reads (or makes) the state, binds both ports.  o is copied, its strings are borrowed for the server's life.  The HTTP and gRPC
 * servers run on `loop`, which the caller runs.  On failure one log line says what and why: DFS_EBUSY address in use,
 * DFS_EINVAL, DFS_EIO, ... */
int master_server_new(struct loop *loop, const struct master_options *o, struct master_server **out);

/* Takes those options that can change while it runs; o is borrowed for the call.  Any thread, before a stop begins. */
void master_server_tune(struct master_server *m, const struct master_options *o);

/* The first step of a stop, once: a leader has another master take over, and goes on serving as a follower.  `done` is called on
 * the loop, never inside, and within a second whatever came of it. */
void master_server_hand_over(struct master_server *m, void (*done)(void *arg), void *arg);

/* Refuse new work, end running requests; `done` is called on the loop when all is out (at the latest after timeout_ms). */
void master_server_drain(struct master_server *s, uint32_t timeout_ms, void (*done)(void *arg), void *arg);

/* After the loop has ended. */
void master_server_free(struct master_server *s);

#endif
