/* The options of the volume server.  conf/ fills them in, and volume_options_init() of volume_server.h sets the defaults. */
#ifndef DFS_VOLUME_BASE_OPTIONS_H
#define DFS_VOLUME_BASE_OPTIONS_H

#include <stdint.h>

#include "volume/engine/needle_io.h"
#include "volume/engine/store.h"

/* Defaults, for conf's help texts. */
#define VOLUME_PORT_DEFAULT 8080
#define VOLUME_MASTER_DEFAULT "127.0.0.1:9333"
#define VOLUME_PULSE_S_DEFAULT 5u
#define VOLUME_IDLE_TIMEOUT_S_DEFAULT 30u
#define VOLUME_FILE_LIMIT_BYTES_DEFAULT (256ull << 20)
#define VOLUME_PRE_STOP_S_DEFAULT 0u
#define VOLUME_IN_FLIGHT_WAIT_MS_DEFAULT 60000u
#define VOLUME_MAX_CONNECTIONS_DEFAULT 65536u
#define VOLUME_SCRUB_DAYS_DEFAULT 14
#define VOLUME_QUARANTINE_HOURS_DEFAULT 24
#define VOLUME_SLOW_MS_DEFAULT 1000u
#define VOLUME_UNDO_DAYS_DEFAULT 7
#define VOLUME_LOOPS_MAX 64u

/* What a read does when the volume is not on this server. */
enum volume_read_mode {
    VOLUME_READ_LOCAL,    /* 404 (-readMode=local, -read.redirect=false) */
    VOLUME_READ_PROXY,    /* fetch it from a server that has it (default) */
    VOLUME_READ_REDIRECT, /* 301 to one (-readMode=redirect, -read.redirect) */
};

enum volume_compress {
    VOLUME_COMPRESS_OFF,  /* bytes are stored as sent (default) */
    VOLUME_COMPRESS_AUTO, /* text-like uploads are stored as gzip when that saves a tenth, as SeaweedFS 4.x does */
};

/* Every option of the daemon.  Strings are borrowed for the server's life and never NULL after volume_options_init(). */
#define VOLUME_STATE_DIRS 4

struct text_buffer;

struct volume_options {
    /* identity and addresses */
    const char *ip;         /* -ip: the advertised address; "127.0.0.1" */
    const char *ip_bind;    /* -ip.bind: where we listen; "" = ip */
    uint16_t port;          /* -port */
    uint16_t port_public;   /* -port.public: a second, read-only listener; 0 or equal to port = none */
    uint16_t port_grpc;     /* -port.grpc; 0 = port + 10000 */
    uint16_t metrics_port;  /* -metricsPort: /metrics alone, on ip_bind; 0 = only on the main port */
    const char *metrics_ip; /* -metricsIp; "" = ip_bind */
    /* Appends the other daemons of the process to what -metricsPort shows, on a worker; may be NULL. */
    void (*more_metrics)(struct text_buffer *out, void *arg);
    void *more_metrics_arg;
    /* Whether the gateways of the process can serve their clients.  It gets more_metrics_arg, on any thread; may be NULL. */
    bool (*gateways_serve)(void *arg);
    const char *public_url; /* -publicUrl; "" = ip:port (of port_public when there is one) */
    const char *id;         /* -id: the server's name for the master; "" = none */
    const char *data_center;
    const char *rack;

    /* masters */
    const char *masters;    /* -master, -mserver: comma list of host:port[.grpcPort] */
    uint32_t pulse_s;       /* -pulseSeconds: heartbeat period */

    /* directories and index */
    const char *dirs[STORE_LOCATIONS_MAX];     /* -dir, in order, as given */
    uint32_t max_volumes[STORE_LOCATIONS_MAX]; /* -max, one each; 0 = automatic */
    char disk_types[STORE_LOCATIONS_MAX][DISK_TYPE_NAME_MAX + 1]; /* -disk, one each, canonical */
    uint32_t dir_count;
    const char *journal_dir;                   /* -journalDir, or ""; it is also the last of `dirs` */
    const char *state_dirs[VOLUME_STATE_DIRS]; /* of the master and the gateways in this process, or NULL */
    uint64_t master_device;                    /* st_dev of that master's directory, or 0 */
    const char *dir_idx;    /* -dir.idx: indexes found there are moved beside their volumes; "" = none */
    enum needle_map_kind index_kind; /* -index */
    uint32_t leveldb_cache_bytes;    /* each volume; by -index leveldb, leveldbMedium, leveldbLarge */
    unsigned offset_width;  /* -offsetBytes of new volumes: 4 or 5 */
    struct min_free min_free[STORE_LOCATIONS_MAX]; /* -minFreeSpace, one each */

    /* writing */
    enum durability durability;  /* -durability none|paced|group */
    uint64_t dirty_bytes;        /* -dirtyMB */
    int write_cache;             /* enum write_cache_mode */
    int disk_reads;              /* enum disk_latency */
    int disk_flushes;            /* likewise */
    uint64_t zero_ahead_bytes;   /* -zeroAheadMB */
    uint64_t stage_bytes;        /* -stageMB */
    uint64_t pool_bytes;         /* -poolMB */
    uint64_t file_limit_bytes;   /* -fileSizeLimitMB: largest body of an upload */
    enum volume_compress compress; /* -compress */

    /* reading */
    enum volume_read_mode read_mode;
    bool read_check_always;      /* -readCheck always */
    bool allow_stale;            /* -allowStale: the default of the request parameter of that name */

    /* maintenance */
    uint64_t vacuum_bytes_per_s;     /* -compactionMBps; 0 = no separate limit */
    uint64_t background_bytes_per_s; /* -backgroundMBps, each disk; 0 = no cap */
    double scrub_days;               /* -scrubDays; 0 = never */
    double undo_days;                /* -undoDays; 0 = nothing is kept */
    double quarantine_hours;         /* -asideHours: how long a retired replica stays in quarantine */
    bool is_quarantine_set;          /* the operator has set it, so a full disk does not shorten it */

    uint32_t slow_ms; /* -slowMs: requests that take this long are logged; 0 = none */

    /* limits */
    const char *white_list;      /* -whiteList: comma list of addresses and networks for writes and deletes; "" = all */
    const char *ip_bind_cluster; /* -ip.bind.cluster: of the gRPC port; "" = ip_bind */
    uint32_t loops;              /* -loops; 0 = min(cores, 8) */
    uint32_t max_connections;    /* -maxConnections */
    uint32_t connections_per_ip; /* -clientConnections: the per-IP quota (net/ip_quota.h) */
    uint32_t idle_timeout_s;     /* -idleTimeout: of a connection without progress */
    uint64_t upload_limit_bytes;   /* -concurrentUploadLimitMB: bodies in flight; 0 = unbounded */
    uint64_t download_limit_bytes; /* -concurrentDownloadLimitMB */
    uint32_t upload_wait_ms;       /* -inflightUploadDataTimeout: how long an upload over the limit may wait */
    uint32_t download_wait_ms;     /* -inflightDownloadDataTimeout */
    uint32_t pre_stop_s;         /* -preStopSeconds: how long the ports stay open after the last heartbeat */
};

#endif
