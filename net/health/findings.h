/* A list of findings: problems, each with the steps that fix it.  A volume server builds the list about itself (volume/health),
 * and a master builds the list about the cluster (master/health).  `dfs status`, `dfs cluster status`, the web pages, the
 * metrics and /readyz only present findings, so they agree.  Pure; any thread. */
#ifndef DFS_NET_HEALTH_FINDINGS_H
#define DFS_NET_HEALTH_FINDINGS_H

#include <stdint.h>

#include "needle/label.h"
#include "net/addr.h"
#include "net/health/fs_summary.h"
#include "net/health/s3_summary.h"
#include "net/health/traffic.h"
#include "net/health/vdisk_summary.h"
#include "net/text/reporter.h"

#define FINDINGS_MAX 32u
#define FINDING_TEXT_MAX 1536u /* a sentence and the longest command fit */
/* A list with older information than this is reported as out of date. */
#define FINDINGS_OLD_S 15u

/* Also the exit status of `dfs status`. */
enum severity { SEVERITY_FINE, SEVERITY_AT_RISK, SEVERITY_UNREADABLE };

/* Causes come before their effects: among findings of equal severity, the earlier kind is listed first. */
#define FINDING_KINDS_EACH(X)                                                                                                      \
    X(NO_LEADER, "no_leader", "the masters have no leader")                                                                        \
    X(NO_MASTER, "no_master", "no master is reachable")                                                                            \
    X(DOMAIN_DOWN, "domain_down", "a whole rack or data center is down")                                                           \
    X(SERVER_DOWN, "server_down", "a volume server is down")                                                                       \
    X(UNREACHABLE, "unreachable", "a volume server is unreachable from another server")                                            \
    X(DISK_FAILED, "disk_failed", "a disk hangs or returns errors")                                                                \
    X(DIRECTORY_MISSING, "folder_gone", "a data directory is missing")                                                             \
    X(BROKEN, "broken", "the files of a volume are damaged")                                                                       \
    X(UNREADABLE, "unreadable", "a volume has no current replica")                                                                 \
    X(CORRUPT, "corrupt", "a record is corrupt")                                                                                   \
    X(STALE, "behind", "a replica is stale")                                                                                       \
    X(UNDER_REPLICATED, "few_copies", "blobs are under-replicated")                                                                \
    X(FEW_SHARDS, "few_shards", "coded volumes have missing shards")                                                               \
    X(DEGRADED, "degraded", "under-replicated volumes accept writes")                                                              \
    X(DISK_FULL, "disk_full", "a disk is full")                                                                                    \
    X(READ_ONLY, "read_only", "a volume accepts no writes")                                                                        \
    X(NO_WRITES, "no_writes", "new blobs are rejected")                                                                            \
    X(VDISK_REBUILD, "vdisk_rebuild", "the list of disks and partitions must be rebuilt")                                          \
    X(VDISK_WAITING, "vdisk_waiting", "a virtual disk is stalled")                                                                 \
    X(VDISK_LEASE, "vdisk_lease", "the lease of a virtual disk has ended")                                                         \
    X(S3_UNSERVED, "s3_unserved", "an S3 partition has no holder")                                                                 \
    X(S3_WAITING, "s3_waiting", "an S3 partition is stalled")                                                                      \
    X(FS_LOST, "fs_lost", "the partition of a file system is lost")                                                                \
    X(FS_UNSERVED, "fs_unserved", "no gateway holds a file system")                                                                \
    X(FS_WAITING, "fs_waiting", "a file system is stalled")                                                                        \
    X(MIRROR, "mirror", "a mirror lags or needs an operator")                                                                      \
    X(MASTERS, "masters", "a master is down or degraded")                                                                          \
    X(JOURNAL_DIR, "journal_dir", "journals do not use the SSDs as intended")                                                      \
    X(SLOW, "slow", "a disk is slow")                                                                                              \
    X(SPACE, "space", "disk space is running out")                                                                                 \
    X(INDEX_FULL, "index_full", "the index of a partition is nearly full")                                                         \
    X(OLD_GATEWAY, "old_gateway", "a gateway is too old for the cluster")                                                          \
    X(CERTIFICATE, "certificate", "a certificate expires soon")                                                                    \
    X(SECURITY, "security", "the security settings have a weakness")                                                               \
    X(S3_PROVISION, "s3_provision", "a declared S3 key, bucket or right is not in effect")                                         \
    X(S3_BINDING, "s3_binding", "a bucket is bound to files that it cannot serve")                                                 \
    X(WEAK_REPLICATION, "weak_replication", "existing data has too low a replication")                                             \
    X(PLACEMENT, "placement", "a replica is misplaced")                                                                            \
    X(CONVERSION, "conversion", "volumes do not follow the policy of their collection yet")                                        \
    X(POLICY, "policy", "a collection lacks its policy, or the disks that it names")                                               \
    X(UNKNOWN_SHARDS, "unknown_shards", "shards belong to no volume")                                                              \
    X(QUOTA, "quota", "a collection has reached its quota")                                                                        \
    X(EXPIRY, "expiry", "expired volumes cannot be deleted")                                                                       \
    X(SCRUB_LATE, "scrub_late", "the scrub has fallen behind its period")                                                          \
    X(S3_SWEEP, "s3_sweep", "the sweep of the S3 trash is overdue")                                                                \
    X(S3_QUOTA, "s3_quota", "a bucket has reached its quota")                                                                      \
    X(S3_POLICY, "s3_policy", "the policy of a bucket is invalid")                                                                 \
    X(S3_EVENTS, "s3_events", "the events of a bucket do not reach their target")                                                  \
    X(FS_SWEEP, "fs_sweep", "the sweep of a file system's trash is overdue")                                                       \
    X(FS_QUOTA, "fs_quota", "a file system has nearly used its quota")                                                             \
    X(RATE_LIMIT, "rate_limit", "a tenant waits for its rate limit")                                                               \
    X(SNAPSHOT_MISSED, "snapshot_missed", "a snapshot plan has missed a snapshot")                                                 \
    X(SNAPSHOT_SPACE, "snapshot_space", "the snapshots of a plan keep space that is running out")                                  \
    X(FAILING_REQUESTS, "failing_requests", "a server fails most of its requests")                                                 \
    X(SITE_LOSS, "site_loss", "the cluster depends on one data center")                                                            \
    X(VERSIONS, "versions", "the nodes run different versions")                                                                    \
    X(UNKNOWN, "unknown", "the state is not fully known yet")                                                                      \
    X(OTHER, "other", "something needs an operator")

#define FINDING_ENUM(id, name, words) FINDING_##id,
enum finding_kind { FINDING_KINDS_EACH(FINDING_ENUM) FINDING_KINDS };

/* The faults of a server that explain other findings (events.h). */
enum fault {
    FAULT_DOWN = 1 << 0,
    FAULT_CLOCK = 1 << 1,
    FAULT_SLOW = 1 << 2,
    FAULT_EXCLUDED = 1 << 3, /* from writes */
    FAULT_DISK = 1 << 4,     /* it has failed or is missing */
    FAULT_FULL = 1 << 5,
    FAULT_REPLICAS = 1 << 6, /* some of its replicas are out of service */
    FAULT_DOMAIN = 1 << 7,   /* its whole rack or data center is down */
    FAULT_NODE = 1 << 8,     /* it runs, but the leader has found it faulty */
    FAULT_STATE = 1 << 9,    /* the disk that has failed or is full also has the state of its master */
    FAULT_EXPIRED = 1 << 10, /* its certificate */
};

/* The texts are complete sentences without markup, and may contain any bytes of a path.  A command ends its line. */
struct finding {
    enum finding_kind kind;
    enum severity severity;        /* SEVERITY_FINE: a note */
    uint64_t since_s;              /* wall clock */
    char server[ADDR_TEXT_MAX];    /* "host:port" that it is about; or "" */
    const char *dir;                /* on a volume server: the `dir` of the directory concerned; or NULL */
    char what[FINDING_TEXT_MAX];
    char doing[FINDING_TEXT_MAX];  /* what dfs does about it, and how long that takes; or "" */
    char advice[FINDING_TEXT_MAX]; /* what to do or to type; or "" */
    bool is_faulty_node;           /* it is the leader's verdict on `server`, and so comes first in its severity */
    bool affects_clients;          /* a note: it comes before other notes, and begins a summary without problems */
    char peer[ADDR_TEXT_MAX];      /* the first "host:port" that `server` cannot reach; or "" */
    uint32_t disk;                 /* 1 + the number of the server's directory that it is about; or 0 */

    /* A check may set these for findings_group(). */
    unsigned faults, follows;   /* enum fault: those that it reports, and those that would explain it */
    char origin[ADDR_TEXT_MAX]; /* the "host:port" or host that has these faults, if that is not `server`; or "" */

    uint32_t event;      /* a cause and its consequences have the same number; 0: it stands alone */
    bool is_consequence; /* it is shown beneath its cause */
};

/* Findings suggest no vacuum for less.  Journals always leave a few dead records. */
#define CAPACITY_GARBAGE_MIN_BYTES ((uint64_t)1 << 20)

#define CAPACITY_TYPES_MAX 8u

/* The disks of one type that take new data.  A device with directories of several types counts for each. */
struct type_capacity {
    char name[DISK_TYPE_NAME_MAX + 1];
    uint64_t available_bytes;
    uint64_t capacity_bytes; /* what would be available if they were empty */
};

/* The space of one or more file systems (docs/monitoring.md, "Space"). */
struct capacity {
    uint64_t total_bytes;
    uint64_t available_bytes; /* for new data: space_available(); in JSON "FreeBytes" */
    uint64_t bytes_per_day;   /* the rate at which available_bytes falls; 0: it does not, or is not known yet */
    uint64_t free_bytes;      /* as df reports it, plus unwritten_bytes */
    uint64_t unwritten_bytes; /* preallocated for volumes; in JSON "PreallocatedBytes" */
    uint64_t reserved_bytes;  /* the part of the free space and the trash that new data cannot use */
    uint64_t trash_bytes;
    uint64_t garbage_bytes;   /* of deleted files, which a vacuum frees */
    uint32_t devices_crc;     /* of one server: the same for those of a host that use the same file systems; or 0 */
    bool has_shared_devices;  /* of a cluster: some servers do */
    uint64_t room_bytes;      /* for files of the default collection, counting one replica; valid with `replicas` */
    uint16_t replicas;        /* of the default replication; 0 except for a whole cluster */
    bool awaits_servers;      /* there are enough servers for `replicas` only with those that are offline */
    uint32_t type_count;      /* 0 except for a whole cluster with several disk types */
    struct type_capacity types[CAPACITY_TYPES_MAX];
};

/* Zeroed, it is empty.  Too large for a stack. */
struct findings {
    uint64_t made_s;                    /* wall clock: the time of its oldest information */
    uint64_t sent_s;                    /* in a parsed list: the sender's wall clock; 0: not sent */
    enum severity verdict;              /* the highest severity */
    char summary[2 * FINDING_TEXT_MAX]; /* the first line of the report */
    struct capacity capacity;
    struct traffic traffic;             /* in a parsed list: that of the sending volume server, since its start */
    char min_replicas[16];              /* the cluster's -minReplicas, once it has had two volume servers; else "" */
    struct vdisk_summary vdisks;        /* only in the list of a cluster */
    struct s3_summary s3;               /* the same */
    struct fs_summary fs;               /* the same */
    uint32_t of_kind[FINDING_KINDS];    /* counts no notes, but counts findings that were left out */
    uint32_t faulty_nodes;              /* the findings with is_faulty_node, also those that were left out */
    uint32_t count, left_out;
    struct finding list[FINDINGS_MAX];  /* the most severe first */
};

/* "fine", "at risk", "unreadable"; "server_down".  Static. */
const char *severity_name(enum severity severity);
const char *finding_kind_name(enum finding_kind kind);

/* The list of a server that has not run its first check; its verdict is not "fine". */
void findings_init(struct findings *all, const char *server, uint64_t now_s);
/* Empties the list without touching all of its memory. */
void findings_clear(struct findings *all, uint64_t now_s);
/* Copies only the part that is in use. */
void findings_copy(struct findings *to, const struct findings *from);
/* A finding without texts or time; server may be "". */
struct finding finding_of(enum finding_kind kind, enum severity severity, const char *server);
/* Appends a sentence to a text of FINDING_TEXT_MAX bytes.  The first is shortened to fit, as by sentence_trim(); later ones that
 * do not fit are dropped. */
void finding_say(char *text, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Appends a sentence to f->advice.  One that does not fit is added to `all` as a note, so that it is not lost. */
void finding_advise(struct findings *all, struct finding *f, const char *sentence);
/* A reporter that appends to such a text. */
struct reporter finding_reporter(char *text, uint64_t now_s);
/* Inserts a copy in order.  A full list drops one of its least severe findings, if possible of a kind that it has several of. */
void findings_add(struct findings *all, const struct finding *f);
/* The first of that kind and server, or NULL. */
const struct finding *findings_find(const struct findings *all, enum finding_kind kind, const char *server);
/* Findings without a time get the one that they have in `before`, or else now_s. */
void findings_date(struct findings *all, const struct findings *before, uint64_t now_s);
/* Sets the summary to the first finding that is no consequence, if it is a problem or affects clients, followed by `overview`. */
void findings_summarize(struct findings *all, const char *overview);
/* Reports the texts of all findings, one line per call. */
void findings_report(const struct findings *all, const struct reporter *reporter);
/* Whether a finding has appeared or disappeared; changes in the texts do not count. */
bool findings_differ(const struct findings *a, const struct findings *b);
/* Seconds since made_s. */
uint64_t findings_age_s(const struct findings *all, uint64_t now_s);

/* The bytes of a file system that new data can use.  The trash counts, because it is emptied when its space is needed.  A full
 * disk has none, even above its reserve, until it accepts writes again. */
uint64_t space_available(uint64_t free_bytes, uint64_t trash_bytes, uint64_t reserve_bytes, bool is_full);
/* Adds every size and rate of `c` to `sum`. */
void capacity_add(struct capacity *sum, const struct capacity *c);
/* Days until the space is used up at the current rate; infinite if usage is not growing. */
double capacity_days_left(const struct capacity *c);
/* "1.2 TiB of 4.0 TiB are available for new data: 1.3 TiB are free, ...", and how long that lasts.  Returns out. */
const char *capacity_describe(const struct capacity *c, uint64_t now_s, char out[FINDING_TEXT_MAX]);

#endif
