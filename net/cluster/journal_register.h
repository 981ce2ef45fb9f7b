/* A journal's register: the part of a journal that the masters keep in their Raft log.  It names the one process that may append,
 * and the needle that holds everything else (the root).  Masters and gateways share these types.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_JOURNAL_REGISTER_H
#define DFS_NET_CLUSTER_JOURNAL_REGISTER_H

#include <stdint.h>
#include <string.h>

#include "needle/fid.h"
#include "net/addr.h"
#include "net/cluster/node_version.h"
#include "net/cluster/plan_summary.h"
#include "net/load/rate_limit.h"

#define JOURNAL_NAME_MAX 128u /* of a journal or a pin, with the NUL */
#define JOURNAL_WAIT_TEXT_MAX 256u
#define JOURNAL_WAIT_FULL "the cluster is full" /* the masters recognize this start of the text, so it must not change */
#define JOURNAL_REQUESTS_MAX 8u /* in the response to one renewal */
#define TOOL_ADDRESS_PREFIX   "dfs " /* begins the address of a holder that is a command and not a gateway */
#define JOURNAL_LEASE_MIN_MS 2000u
#define JOURNAL_LEASE_MAX_MS 300000u

/* The values are stored. */
enum journal_kind {
    JOURNAL_KIND_DISK = 1,
    JOURNAL_KIND_MAP = 2, /* a partition of S3 */
    JOURNAL_KIND_FS = 3,  /* a partition of the service `fs`: the list of file systems, or one of them */
};

/* Whether the journal holds a map, whose rows name needles in the content collection of its service. */
static inline bool journal_kind_is_map(enum journal_kind kind)
{
    return kind == JOURNAL_KIND_MAP || kind == JOURNAL_KIND_FS;
}

/* What a journal's holder last reported.  Sizes count one replica. */
struct journal_usage {
    uint64_t size_bytes;   /* the size that clients see */
    uint64_t live_bytes;   /* data that clients can read */
    uint64_t stored_bytes; /* the journal's own needles that its checkpoint and tail use */
    uint64_t pinned_bytes; /* needles that only pins keep */
    uint32_t pins;
};

/* What the pins of a journal keep from being freed.  The dead blocks of a disk count, because its cleaner gains nothing there. */
static inline uint64_t journal_kept_bytes(enum journal_kind kind, const struct journal_usage *usage)
{
    bool has_dead_blocks = kind == JOURNAL_KIND_DISK && usage->pins != 0 && usage->stored_bytes > usage->live_bytes;

    return usage->pinned_bytes + (has_dead_blocks ? usage->stored_bytes - usage->live_bytes : 0);
}

#define GATEWAY_NAME_MAX      128u
#define GATEWAY_ANNOUNCE_MS   3000u
#define ATTACHMENT_FENCES_MAX 6u

/* An NBD gateway, across its restarts.  The text is "" if there is none.  A client that names itself takes the place of its
 * gateway in an attachment, with an id of its own, and its host as the text. */
struct gateway_name {
    uint64_t id; /* random, and kept in its directory; 0 for a gateway that is too old to have one */
    char text[GATEWAY_NAME_MAX];
    uint64_t connection; /* of a client, which numbers them in rising order; 0 for a gateway */
    bool can_move;       /* the client knows several gateways */
};

static inline bool name_is_client(const struct gateway_name *g)
{
    return g->connection != 0;
}

/* A direct client has a key but no relay, so its gateway names it.  All its connections have this number, and nothing tells its
 * reconnect from a first connection. */
#define DIRECT_CLIENT_CONNECTION ((UINT64_C(1) << 62) - 1)

static inline bool name_is_direct_client(const struct gateway_name *g)
{
    return g->connection == DIRECT_CLIENT_CONNECTION;
}

/* A gateway or a direct client from which a disk was taken.  Its guest may still run, and has outdated caches. */
struct attachment_fence {
    struct gateway_name gateway;
    uint32_t disk_name_crc; /* of the name under which that guest asks for the disk */
    bool is_only_for_id;    /* the gateway that took the disk has the same text, or this is a client */
    bool ends_with_clients; /* after a migration: the gateway lifts the fence when its clients have disconnected by themselves */
};

/* Whose guest may use a disk.  Unlike a lease, it does not expire.  attachment.h has the rules. */
struct attachment {
    uint64_t serial; /* the number of changes; 0: no attachment was ever recorded */
    struct gateway_name gateway;
    bool is_released;                                      /* an operator has declared that its guest has ended */
    struct gateway_name target;                            /* of a migration; a client has no id until it arrives */
    bool is_admitted, has_arrived;                         /* a guest of the target is expected; one has connected */
    struct attachment_fence fences[ATTACHMENT_FENCES_MAX]; /* the newest first */
};

/* The values are sent. */
enum attachment_event {
    /* These are part of a TAKE. */
    ATTACHMENT_KEEP,    /* a tool borrows the journal */
    ATTACHMENT_OPEN,    /* the gateway has a new client; another gateway that is attached is fenced */
    ATTACHMENT_RESUME,  /* the gateway continues for the clients that it has; it must have a role */
    ATTACHMENT_EXCLUDE, /* a tool will destroy data; no gateway may be attached */
    ATTACHMENT_REVOKE,  /* a tool fences the gateways that have a role */
    /* These are calls of their own. */
    ATTACHMENT_CLAIM,   /* the holder has a client again, or is a target and wants to write */
    ATTACHMENT_DETACH,  /* the gateway's clients have disconnected by themselves */
    ATTACHMENT_ADMIT,   /* an operator names the target, and lifts its fence */
    ATTACHMENT_CANCEL,  /* an operator withdraws that */
    ATTACHMENT_RELEASE, /* an operator declares that the guest has ended */
    ATTACHMENT_RETURN,  /* the gateway undoes its takeover, which was the last event, because it has had only probes */
    /* For a client that names itself, these two are part of a TAKE.  Masters that do not know such clients reject them. */
    ATTACHMENT_CONNECT,   /* its first connection; no guest of a gateway may have the disk */
    ATTACHMENT_RECONNECT, /* a later one; the disk must still be attached to it */
};

struct journal_register {
    uint64_t id;                 /* random, and never reused */
    char name[JOURNAL_NAME_MAX]; /* "" once the journal is removed and only its pins remain */
    enum journal_kind kind;
    uint64_t epoch;
    uint64_t holder;             /* 0: released */
    char address[ADDR_TEXT_MAX]; /* of the holder, for people */
    uint32_t lease_ms;
    uint64_t version;            /* the number of commits */
    struct fid root;
    struct journal_usage usage;  /* as of the last commit, or of the last renewal that the leader received */
    struct attachment attachment; /* only of a disk */
    struct rate_limit limit;      /* likewise */
    /* The derived collection that the root of a disk names, or "". */
    char collection[JOURNAL_NAME_MAX];
    char earlier_collections[JOURNAL_NAME_MAX]; /* likewise; see earlier_collections.h */
    struct plan_summary plans;                  /* as in the root */
};

/* Whether its disk names a derived collection, or has data from before a change. */
static inline bool register_has_collections(const struct journal_register *r)
{
    return r->collection[0] != '\0' || r->earlier_collections[0] != '\0';
}

/* Copies both texts from a root or from another register. */
static inline void register_set_collections(struct journal_register *r, const char collection[JOURNAL_NAME_MAX],
                                            const char earlier[JOURNAL_NAME_MAX])
{
    memcpy(r->collection, collection, sizeof r->collection);
    memcpy(r->earlier_collections, earlier, sizeof r->earlier_collections);
}

/* What a tool asks of a holder.  Requests are not logged and may be lost or repeated, so each is idempotent: the tool repeats it
 * until the committed root shows the effect. */
enum journal_request_kind {
    JOURNAL_REQUEST_PIN = 1,  /* name: pin a checkpoint that covers all acknowledged records */
    JOURNAL_REQUEST_COPY_PIN, /* name, source: a second pin of the same checkpoint */
    JOURNAL_REQUEST_UNPIN,    /* name */
    JOURNAL_REQUEST_RESIZE,   /* value: bytes.  With a name, the connections that know a smaller size are closed */
    JOURNAL_REQUEST_RELEASE,  /* honoured if the journal has no clients */
    JOURNAL_REQUEST_COLLECTION, /* name: the derived collection of a disk's new data, or "" for the base */
    JOURNAL_REQUEST_PLAN,       /* name: a snapshot plan as text, or "none"; value: its scope */
    JOURNAL_REQUEST_USE,        /* name: a plan's snapshot that a client has open, and that the plan must keep for now */
    JOURNAL_REQUEST_SUCCESSOR,  /* value: 1 if another client may take the place of a disk's writer, else 0; the report shows it */
    JOURNAL_REQUEST_CHECKPOINT, /* value: the number that the root's checkpoint is to reach */
    JOURNAL_REQUEST_PURGE,      /* value: a committed checkpoint, whose needles are to be rewritten without their deleted data */
};

struct journal_request {
    enum journal_request_kind kind;
    char name[JOURNAL_NAME_MAX];
    char source[JOURNAL_NAME_MAX];
    uint64_t value;
};

/* The sums over the buckets of an S3 partition.  Objects include old versions, and their bytes also include open uploads. */
struct s3_totals {
    uint64_t buckets, objects, bytes, trash_objects, trash_bytes;
    uint64_t old_objects;             /* the part of `objects` that is noncurrent versions and delete markers */
    uint64_t old_bytes, upload_bytes; /* the parts of `bytes` that noncurrent versions and open uploads take */
    uint64_t lock_bytes;              /* of the objects and versions in buckets with object lock, retained or not */
    uint64_t full_buckets; /* have used at least S3_FULL_PERCENT of their quota */
    char full_bucket[64];  /* the name of one of those, or "" */
    char upload_bucket[64]; /* the bucket whose open uploads take the most */
    uint64_t upload_bucket_bytes;
};
#define S3_FULL_PERCENT 95u
#define S3_ENDPOINT_MAX (ADDR_TEXT_MAX + sizeof "https://")
#define S3_UNPROVISIONED_MAX 384u

struct s3_bucket_usage {
    char name[64];
    uint64_t objects, bytes, trash_bytes; /* as in s3_totals, but only the current objects */
    bool is_deleted;                      /* it has only trash */
    uint64_t quota_bytes;                 /* 0: there is no quota */
    char collection[JOURNAL_NAME_MAX];    /* of the class STANDARD; "" for the base */
};

#define S3_BUCKETS_LISTED_MAX 8u

/* The largest buckets of a partition, in no order. */
struct s3_largest_buckets {
    uint32_t listed;
    struct s3_bucket_usage list[S3_BUCKETS_LISTED_MAX];
};

/* The buckets whose stored policy PutBucketPolicy would now reject. */
struct s3_invalid_policies {
    uint64_t count;
    char bucket[64]; /* the name of one of them, or "" */
};

/* Why a bucket that is bound to files serves nothing.  The values are sent to the masters. */
enum s3_binding_fault {
    S3_BINDING_WORKS,
    S3_BINDING_INCOMPLETE,
    S3_BINDING_SUBVOLUME_REMOVED, /* an undo can restore these two */
    S3_BINDING_FILE_SYSTEM_REMOVED,
    S3_BINDING_REPLACED, /* the files are removed, and others have their name */
    S3_BINDING_DELETED,
    S3_BINDING_NO_GATEWAY, /* the cluster has never had one for file systems */
    S3_BINDING_SUSPENDED,  /* by a restore */
};

/* The buckets of a partition that have such a fault.  All members but the first describe one of them. */
struct s3_broken_bindings {
    uint32_t count;
    uint32_t fault;        /* an enum s3_binding_fault */
    uint64_t undo_since_s; /* the Unix time of the removal, if an undo needs it to choose the right files; otherwise 0 */
    char bucket[64];
    char files[200]; /* NAME or NAME/DIR */
};

/* The events of one bucket for one target. */
struct s3_queue {
    char bucket[64], target[65];
    char error[95];          /* why the last attempt has failed; "" if it has not */
    uint64_t length, lag_ms; /* the lag is the age of the oldest event that the target has not rejected */
    uint64_t rejected;       /* of those in the queue; they are sent again later */
    uint64_t lost;           /* ever */
    uint64_t unreported;     /* losses of which the target has not been told */
};

#define S3_QUEUES_LISTED_MAX 8u

struct s3_queues {
    uint32_t count, listed;
    struct s3_queue total;                      /* of all; it has the longest lag, and no texts */
    struct s3_queue list[S3_QUEUES_LISTED_MAX]; /* those that most need attention */
};

#define REPORTED_GATEWAYS_MAX 256u

/* What the partitions of all services report.  A disk sets only is_freeing. */
struct partition_report {
    uint32_t partitions, gateways; /* of the whole service, as the holder knows them */
    uint64_t overdue_ms;           /* how far the sweep of the trash is behind; 0: less than an hour */
    bool is_freeing;               /* the sweep is deleting rows that name needles, or a purge is rewriting tables or segments */
    uint32_t unreadable_tables;    /* of the map, as far as the holder has tried to read them */
    uint32_t index_percent;        /* of the map's capacity; from 100 on, new names are rejected */
    /* The addresses of other gateways, with commas between them, as far as they fit. */
    char too_old_gateways[REPORTED_GATEWAYS_MAX];
};

/* Zero unless the kind is JOURNAL_KIND_MAP. */
struct s3_report {
    char endpoint[S3_ENDPOINT_MAX]; /* "http://host:port" or "https://host:port": the holder's S3 port */
    bool is_counted;                /* `totals` is known */
    struct s3_totals totals;
    struct s3_largest_buckets largest;
    struct s3_invalid_policies invalid_policies;
    struct s3_broken_bindings broken_bindings;
    struct s3_queues queues;
    char unprovisioned[S3_UNPROVISIONED_MAX]; /* "the key 'app': why", if the holder cannot apply one of its declarations */
};

#define FS_FULL_PERCENT 95u

/* The pins that the users of a file system have made.  Claims are read-only, and clones are unfinished. */
struct fs_pin_counts {
    uint32_t snapshots, claims, clones;
};

/* Zero unless the kind is JOURNAL_KIND_FS. */
struct fs_report {
    bool is_counted;             /* the holder has read the state of the partition, so the fields down to `mounts` are known */
    bool is_removed;             /* its file system has been removed; the rows may still be being deleted */
    char name[JOURNAL_NAME_MAX]; /* of its file system; "" if it has none, as in partition 0 */
    uint64_t bytes, files;       /* what the quotas count */
    uint64_t quota_bytes, quota_files; /* 0: there is no quota */
    uint64_t trash_bytes, trash_files;
    uint64_t subvolumes, full_subvolumes; /* the latter have FS_FULL_PERCENT of a quota */
    uint32_t mounts;
    uint32_t lost_partition; /* one above 0 that has existed and has no register, as far as the holder knows; or 0 */
    struct fs_pin_counts pins;
    char collection[JOURNAL_NAME_MAX]; /* the derived one that gets its new data, or "" */
};

struct subvolume_usage {
    char name[129];
    uint64_t bytes, files, quota_bytes, quota_files; /* as in fs_report */
    char collection[JOURNAL_NAME_MAX];               /* the same */
};

#define SUBVOLUMES_LISTED_MAX 16u

/* The subvolumes of a file system that have used most of a quota, and then the largest, in that order. */
struct fullest_subvolumes {
    uint32_t listed;
    struct subvolume_usage list[SUBVOLUMES_LISTED_MAX];
};

/* What a holder sends with each renewal, for the status.  The leader keeps it in memory. */
struct journal_report {
    char release[NODE_VERSION_WORD_MAX]; /* of the sender; "" up to release 0.8.0 */
    struct journal_usage usage;
    uint32_t clients;
    uint64_t waiting_ms;                 /* how long the oldest stalled request has waited; 0: none is stalled */
    char waiting[JOURNAL_WAIT_TEXT_MAX]; /* why, in one sentence */
    /* Only of a disk: its writer, why another client cannot write, and whether one may take over.  The texts may be "". */
    char writer[JOURNAL_NAME_MAX], second_writer[JOURNAL_WAIT_TEXT_MAX];
    bool admits_successor;
    bool has_mirror_pin;                 /* a `dfs backup -every` has pinned the journal */
    struct partition_report common;
    bool is_on_ssd;                      /* its small records go to journal directories */
    bool has_left_ssd;                   /* they should, but that has failed or the cluster is nearly full */
    uint32_t awaited_volume;             /* from which its takeover waits for a record, or 0 */
    uint64_t purge_checkpoint;           /* the highest of a JOURNAL_REQUEST_PURGE that this holder has accepted, or 0 */
    struct s3_report s3;
    struct fs_report fs;
    struct fullest_subvolumes subvolumes;
};

#endif
