/* One volume server as the master sees it: where it is, what it holds, how it is reached.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_TOPOLOGY_DATA_NODE_H
#define DFS_MASTER_TOPOLOGY_DATA_NODE_H

#include <stdint.h>
#include <sys/queue.h>

#include "master/topology/disk_types.h"
#include "master/topology/node_claim.h"
#include "master/topology/rejected_replica.h"
#include "net/addr.h"
#include "net/cluster/collection_role.h"
#include "net/cluster/id_table.h"
#include "net/cluster/node_version.h"
#include "net/grpc/grpc.h"
#include "net/http/cluster_key.h"

struct topo_volume;

#define TOPOLOGY_NAME_MAX    LABEL_MAX
#define DATA_NODE_UUIDS_MAX 64
#define DATA_NODE_UUID_BYTES 36

/* After a failed allocation a server is left alone for this long, and twice as long after each further one, up to the maximum: an
 * unreachable server must not use up volume ids for ever. */
#define DATA_NODE_BACKOFF_MS 2000u
#define DATA_NODE_BACKOFF_MAX_MS 60000u
/* Free slots of each server that are kept for collections without a volume: a growth that can wait leaves them alone.  Half of all
 * slots where a server has fewer than twice as many. */
#define DATA_NODE_SLOTS_KEPT 4u
/* A server that has left an AllocateVolume unanswered for so long is silent: the volume is made elsewhere where that is
 * possible. */
#define DATA_NODE_SILENT_MS 750u

#define DATA_NODE_REJECTION_MAX 512
/* A rejected server retries every few seconds; one that has not done so for this long is gone. */
#define DATA_NODE_REJECTION_MS  60000u

/* Whether its directories carry our cluster id.  In a conflict, a member's volumes are preferred. */
enum node_membership {
    MEMBERSHIP_UNKNOWN, /* a SeaweedFS server, or one that has not listed its volumes yet */
    MEMBERSHIP_PENDING, /* not all of them name ours yet */
    MEMBERSHIP_MEMBER,  /* all of them name ours */
};

/* Gets the fencing token for the master's calls.  DFS_ESTALE: it is not the leader. */
typedef int data_node_token_fn(const void *arg, struct fencing_token *out);

struct node_uuid {
    bool placeholder; /* no directory has this uuid: it stands for one that the server has released */
    char text[DATA_NODE_UUID_BYTES + 1];
    struct data_node *node;
    uint64_t room_bytes; /* for a new replica; reported by servers that support sets */
    uint64_t newest_ns;  /* of its newest write; 0 = not reported */
    uint64_t weight_bytes; /* the sum of replica_weight() */
    uint64_t requested_bytes, requested_ms; /* room_request() */
    bool request_keeps_undo;
    uint8_t disk_type;
    bool draining; /* it takes no new data, and its replicas are moved away: master/repair/disk_drain.h */
};

/* Sums over some of a server's disks. */
struct node_disks {
    uint64_t max_volumes, volume_count, pending_volumes;
    uint64_t total_bytes, free_bytes, stored_bytes, weight_bytes;
};

/* See master/vacuum/vacuum_policy.h. */
struct node_vacuum {
    bool itself;
    uint64_t leader_epoch, told_ms; /* these four as of the last policy that was made for it */
    uint32_t volume_count, digest;
};

/* It was rejected for a directory that another server has, and that one was asked for a full heartbeat: duplicates.h. */
struct node_contest {
    uint32_t owner;    /* that server's number; 0 = none */
    uint32_t heartbeat_seq; /* that server's, at the time */
    uint64_t asked_ms;
};

struct data_node {
    struct addr addr;              /* as it names itself; grpc_port filled in */
    char url[ADDR_TEXT_MAX];       /* "host:port" */
    char public_url[ADDR_TEXT_MAX];
    char id[ADDR_TEXT_MAX];        /* its own name, or url */
    char data_center[TOPOLOGY_NAME_MAX + 1];
    char rack[TOPOLOGY_NAME_MAX + 1];
    struct node_version version;   /* as of its last registration */
    struct node_uuid *uuids; /* of its directories: topology_set_uuids() */
    uint32_t uuid_count;
    struct disk_report *disks; /* see disk_report.h; or NULL */
    uint32_t disk_count;
    uint32_t number;               /* from 1, in the order in which the topology has met them */

    bool up;                       /* topology_node_up(), topology_node_down() */
    bool away;                     /* it was up, and is down */
    uint64_t last_heartbeat_ms;
    LIST_HEAD(, volume_due) dues;  /* of the volumes whose first replica it has */
    uint64_t decayed_ms;           /* when those were last halved */
    uint32_t heartbeat_seq;        /* counts full heartbeats, to mark what the last one listed */
    uint32_t digest;               /* the sum of its replicas' */
    bool wants_list;               /* its volumes are to be judged again, though none may have changed */
    uint32_t far_volume_id;        /* the least of its ids that the sequencer has not reached; 0 = none */
    uint64_t up_ms;                /* since when */
    uint64_t started_ms;           /* when its process started, by the same clock; 0 = unknown, or before that clock began */
    uint64_t uptime_ms;            /* of its process at up_ms; 0 = unknown */
    bool loading;                  /* it has not listed all its volumes yet: topology_set_loading() */
    bool named_all;                /* it has sent a list, and is not loading */
    char *unnamed;                 /* loading: the collections of those, each with its NUL; NULL: any */
    uint32_t unnamed_count;
    uint64_t load_requests_s;      /* the second in which it was last told of a volume that a client waits for */
    uint32_t load_requests;        /* in that second */
    char no_room[400];             /* why directories take no new volumes though they have slots; "" = they do */
    bool has_failed_disk;          /* its last health report names a disk that has failed or is stalled */
    bool has_journal_dir_fault;    /* the last health report of this stream says that -journalDir is full or out of service */
    bool maintenance;              /* it takes no new data: neither ids nor volumes */
    const char *avoided;           /* the same for another reason, a static text: silent, stopping, drained; or NULL */
    bool is_journal_dir_exempt;    /* from that, because only its other disks are slow */
    bool is_slow;                  /* it gets new data only if no other can: master/sets/slow_servers.h */
    bool was_primary;              /* an assign has named it in the current round of turns */
    uint64_t streams_until_ms;     /* a gateway on its node counts as writing a stream: master/assign/spread.h */
    bool attends; /* it has reported on its open Attend stream, which only the leader serves */
    bool keeps_sets;               /* it runs dfs, and is not keyless (master/heartbeat/admission.h) */
    bool has_key;                  /* its last stream has proved the cluster key */
    bool ignores_allowlist;        /* it runs 0.9.0 or earlier, and so admits everybody unless it has a list of its own */
    bool can_encrypt;              /* it has the cluster key, and a release that uses it for TLS */
    struct session *session;       /* master/sets; or NULL */
    bool draining;                 /* it takes no new data, and its replicas are moved away: master/repair/drain.h */
    struct repair_node *repair_node; /* what master/repair notes of it, and owns; or NULL */
    struct node_health *health;    /* what master/health notes of it, freed with it; or NULL */
    struct legacy_holdings *legacy_shards; /* legacy_shards.h; or NULL */
    void *legacy_names;            /* a search tree of the collections that those name */
    bool adopts_shards;            /* it has listed all of those, and serves dfs_pb.Adoption */
    uint64_t max_volumes;
    uint64_t ec_slots;             /* volumes' worth of erasure-coded shards */
    uint64_t disk_total_bytes, disk_free_bytes;
    uint64_t stored_bytes;         /* the sum of replica_disk_bytes() */
    uint64_t weight_bytes;         /* the sum of replica_weight() */
    uint64_t pending_volumes;      /* allocations under way */
    struct topo_volume **volumes;
    uint32_t volume_count, volume_cap;
    /* The share of each disk type in the sums above; what remains is hdd's, whose entry is not read.  See data_node_disks().
     * The slots, size and free space of DISK_TYPE_JOURNAL are not in those sums. */
    struct node_disks by_type[DISK_TYPES_MAX];
    uint8_t last_type; /* the greatest index in use, apart from DISK_TYPE_JOURNAL */

    struct id_table former_replicas; /* master/heartbeat/shrunken_volumes.h */
    struct node_claim claim;
    struct node_contest contest;
    struct node_vacuum vacuum;
    uint32_t location; /* of its first directory in the log (master/base/locations.h); 0 = not looked up */
    enum node_membership membership;
    bool told_cluster; /* it was told to store the cluster id, and these two: */
    uint32_t told_volume_id, told_directories;
    struct rejected_replicas rejected;
    bool was_rejected; /* one of its replicas ever was; it is then in topology.rejected */
    struct data_node *next_rejected;
    char rejection[DATA_NODE_REJECTION_MAX]; /* why the whole server was rejected when it last asked; "" = it was not */
    uint64_t rejected_ms;

    struct addr reach;             /* addr with its numeric addresses, once reachable: see node_reach.h */
    bool reachable, looking_up;
    uint64_t lookup_again_ms;      /* when its name is next looked up; 0 = not scheduled */
    bool lookup_failed;            /* the last one did, and that was logged */
    struct grpc_channel *channel;  /* made on first use */
    data_node_token_fn *fencing_token; /* NULL: calls carry none */
    const void *token_arg;
    char issued_key[CLUSTER_KEY_BYTES + 1]; /* the cluster key last sent to it; calls carry it */
    bool closed;                   /* the master is ending: no new channel */
    bool ping_fails;               /* the leader cannot call it: master/heartbeat/probes.h */
    uint64_t backoff_until_ms;
    uint32_t backoffs;                             /* since an allocation last worked */
    char last_error[ADDR_TEXT_MAX + 128];          /* of the last failed allocation */
    uint32_t unanswered;           /* AllocateVolume calls under way */
    uint64_t heard_ms;             /* its last response, or the start of the first such call */
    /* scratch state of the current placement */
    uint32_t load;                 /* volumes here of the layout that grows */
    bool barred;                   /* as the main server: its rack cannot have the other replicas */
    struct grpc_call *stream;      /* its heartbeats, NULL when down */
    struct data_node *next, *prev;
};

/* A node that is down and holds nothing; addr is copied.  DFS_ENOMEM. */
int data_node_new(const struct addr *addr, struct data_node **out);
void data_node_free(struct data_node *n);

/* Closes its channel permanently: no new calls. */
void data_node_close(struct data_node *n);

/* Whether its last registration was rejected, and it is still retrying. */
bool data_node_is_rejected(const struct data_node *n, uint64_t now_ms);
/* Whether it is up, and nothing keeps new data from it. */
bool data_node_takes_data(const struct data_node *n);
/* Whether `avoided` applies to its disks of that type. */
bool data_node_is_avoided(const struct data_node *n, uint8_t disk_type);
/* data_node_takes_data() for its disks of that type. */
bool data_node_takes_data_on(const struct data_node *n, uint8_t disk_type);
/* Its disks of one type, or all of them with DISK_TYPE_ANY. */
struct node_disks data_node_disks(const struct data_node *n, uint8_t disk_type);
/* The entry of by_type that changes together with the server's sums.  Not for DISK_TYPE_ANY. */
struct node_disks *data_node_share(struct data_node *n, uint8_t disk_type);
/* Slots for new volumes, on all disks or on those of one type; 0 when it takes no data. */
uint64_t data_node_free_slots(const struct data_node *n);
uint64_t data_node_free_slots_on(const struct data_node *n, uint8_t disk_type);
/* Those of them that are kept for collections without a volume to write to. */
uint64_t data_node_kept_slots(const struct data_node *n, uint8_t disk_type);
/* The type for a new replica, never DISK_TYPE_ANY: `wanted` if that has a free slot, else the one with the most. */
uint8_t data_node_pick_disk_type(const struct data_node *n, uint8_t wanted);

/* The server is opening volumes of these collections, and has not listed them yet; count 0: of any.  Names are copied. */
void data_node_set_unnamed(struct data_node *n, char *const *collections, size_t count);
/* Whether it may still report a volume of this collection. */
bool data_node_may_name(const struct data_node *n, const char *collection);

/* Begins to load the fields that walks over all servers read.  NULL is allowed. */
static inline __attribute__((always_inline)) void data_node_prefetch(const struct data_node *n)
{
    if (n == NULL)
        return;
    __builtin_prefetch(&n->uuids);
    __builtin_prefetch(&n->up);
    __builtin_prefetch(&n->named_all);
    __builtin_prefetch(&n->maintenance);
    __builtin_prefetch(&n->health);
    __builtin_prefetch(&n->ping_fails);
}

/* Whether it is up and runs dfs, but has registered without the cluster key. */
static inline bool data_node_lacks_key(const struct data_node *n)
{
    return n->up && n->claim.is_keyless && n->version.release[0] != '\0';
}

#define JOIN_SERVER_ADVICE "To join a server, run `dfs token new storage` on a node, and restart the server with -join TOKEN."

/* Whether it protects the volumes of a collection with that role. */
static inline bool data_node_supports(const struct data_node *n, enum collection_role role)
{
    return role == COLLECTION_USER || n->keeps_sets;
}

/* The channel to it, dialled on first use.  DFS_ECANCELLED once closed, DFS_EUNAVAILABLE while its name is looked up. */
int data_node_channel(struct data_node *n, struct loop *loop, struct grpc_channel **out);
/* The same for leader-only calls, which must be started at once and carry the fencing token.  DFS_ESTALE: not the leader. */
int data_node_leader_channel(struct data_node *n, struct loop *loop, struct grpc_channel **out);
/* grpc_unary() over that. */
int data_node_call(struct data_node *n, struct loop *loop, const char *path, const ProtobufCMessage *request,
                   const ProtobufCMessageDescriptor *response_type, uint32_t deadline_ms, grpc_unary_cb *done, void *arg);
/* Ends its calls with GRPC_CANCELLED; the next call reconnects. */
void data_node_hang_up(struct data_node *n);

/* The set of volumes it holds, kept by topology.c together with the volume's own list.  DFS_ENOMEM. */
int data_node_add_volume(struct data_node *n, struct topo_volume *v);
void data_node_remove_volume(struct data_node *n, struct topo_volume *v);

/* An AllocateVolume was sent; its response has arrived, successful or not. */
void data_node_allocation_sent(struct data_node *n, uint64_t now_ms);
void data_node_allocation_answered(struct data_node *n, uint64_t now_ms);
/* How long such calls have been without any response; 0 = none is open. */
uint64_t data_node_silence_ms(const struct data_node *n, uint64_t now_ms);

/* How an AllocateVolume went: a failure makes growth leave the node alone for a while (why is copied, for the error's
 * text), a success ends that.  Several that fail together are one failure. */
void data_node_allocation_failed(struct data_node *n, uint64_t now_ms, const char *why);
void data_node_allocation_worked(struct data_node *n);

#endif
