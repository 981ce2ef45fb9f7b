/* The options of a master.  master_server.h has their defaults.  Plain data. */
#ifndef DFS_MASTER_BASE_MASTER_OPTIONS_H
#define DFS_MASTER_BASE_MASTER_OPTIONS_H

#include <stdint.h>
#include <string.h>

struct text_buffer;

struct master_options {
    const char *ip;         /* what others are told */
    const char *ip_bind;    /* where we listen; "" = ip */
    uint32_t port;          /* 9333 */
    uint32_t port_grpc;     /* 0 = port + 10000 */
    uint32_t metrics_port;  /* 0 = none besides /metrics on the HTTP port */
    const char *metrics_ip; /* "" = ip_bind */
    /* Appends to what -metricsPort shows, on a worker; NULL = the master's own alone.  `dfs server` shows its volume server. */
    void (*more_metrics)(struct text_buffer *out, void *arg);
    void *more_metrics_arg;
    const char *dir;   /* state directory; made when missing */
    const char *peers; /* comma list; itself and "none" do not count */
    /* As in struct raft_options. */
    uint32_t port_raft;
    const char *key;
    uint32_t election_timeout_ms;
    uint32_t found;
    bool recover, has_new_key;
    bool introduces_key;            /* as the leader of a cluster that has none */
    const char *data_center;        /* as label_text() writes it; "" = unknown */
    const char *leader_data_center; /* the same; "" = no preference */

    uint64_t volume_size_limit_bytes;
    bool volume_preallocate;
    const char *default_replication; /* "xyz", or see master_replication_is_auto() */
    bool has_volume_server;          /* in the same process */
    bool raises_replication;         /* master/policy/auto_raise.h */
    double garbage_threshold;        /* 0 .. 1 */
    bool is_garbage_threshold_set;   /* by the operator */
    uint32_t vacuum_interval_s;      /* 0 = never by itself */
    double client_room_percent;      /* of each disk, which repair, drains and balancing leave */
    uint32_t repair_delay_ms;        /* a copy that is away is waited for so long */
    uint32_t balance_delay_ms;       /* master/repair/balancer.h */
    int min_replicas;                /* MIN_REPLICAS_OPTION(); the cluster's value is fsm.min_replicas */
    uint32_t growth;                 /* volumes in one growth; 0 = by number of copies */
    uint32_t growth_copy[4];         /* [0] one copy, [1] two, [2] three, [3] more; 0 = by demand */
    uint32_t pulse_s;                /* heartbeats; three missed = down */
    uint64_t file_size_limit_bytes;  /* /submit */
    uint32_t idle_timeout_s;
    uint32_t max_connections;
    bool disable_http;           /* -disableHttp */
    uint32_t connections_per_ip; /* net/ip_quota.h */
    const char *white_list;
    bool borrows_white_list;     /* it was given only for the volume server of this process */
    const char *ip_bind_cluster; /* of the gRPC and Raft ports; "" = ip_bind */
    const char *ip_admin;
    uint16_t port_admin; /* 0 = none */
};

static inline bool master_replication_is_auto(const char *default_replication)
{
    return default_replication[0] == '\0' || strcmp(default_replication, "auto") == 0;
}

#endif
