/* The messages of the masters' route /journal.  A request is a form and a response is a JSON object; dfs-http(7) lists their
 * fields.  A field that is missing is zero, and one that is unknown is ignored.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_JOURNAL_MESSAGE_H
#define DFS_NET_CLUSTER_JOURNAL_MESSAGE_H

#include <stdint.h>

#include "net/cluster/collection_room.h"
#include "net/cluster/derived_collection.h"
#include "net/cluster/disk_keys.h"
#include "net/cluster/journal_register.h"
#include "net/text/jsonw.h"
#include "net/text/text_buffer.h"

#define JOURNAL_ROUTE             "/journal"
#define REGISTER_ERROR_MAX        640u
#define REGISTER_EXCLUDED_MAX     1024u
#define REGISTER_GATEWAYS_MAX     2048u
#define REGISTER_KEYS_PAGE_MAX    64u
#define REGISTER_PAGE_MAX         64u
#define REGISTER_ROOMS_MAX        16u
/* Numbers other than ids are below this, so that JSON can carry them and an increment cannot overflow. */
#define JOURNAL_NUMBER_END        (1ull << 62)
/* No response is longer than these, without and with a page of registers or keys. */
#define JOURNAL_RESPONSE_MAX      32768u
#define JOURNAL_PAGE_RESPONSE_MAX (JOURNAL_RESPONSE_MAX + REGISTER_PAGE_MAX * 5888u)

struct http_params;

/* Beside each call: the fields that it reads, and its own errors.  All may also fail with DFS_ETIMEOUT or DFS_EUNAVAILABLE (the
 * outcome is unknown), DFS_EINVAL, DFS_EDENIED, DFS_EUNSUPPORTED (a volume server runs SeaweedFS), and DFS_ELOADING (the registers
 * must be rebuilt). */
enum register_op {
    REGISTER_ENABLE,   /* chooses the collections of journals, unless that has been done.  If
                        * reg.kind is that of a partition, also chooses the content collection of its service */
    REGISTER_GET,      /* reg.id, or reg.name if that is 0.  Also returns the holder's last report.  DFS_ENOTFOUND */
    REGISTER_LIST,     /* reg.id: fills `page` with the registers that have a higher id.  Works before REGISTER_ENABLE */
    REGISTER_CREATE,   /* reg: id, name, kind, root, usage.  DFS_EEXIST: another id has the name.  DFS_ETOOBIG: too many journals.
                        * DFS_ESTALE: the id was removed, or journals are not enabled */
    REGISTER_TAKE,     /* reg: id, the epoch to replace, holder, address, lease_ms; force, attachment, gateway.  DFS_EBUSY: the
                        * lease has not ended, see lease_left_ms.  DFS_ESTALE: the epoch has changed.  DFS_EDENIED: by the
                        * attachment.  DFS_ENOTFOUND */
    REGISTER_RENEW,    /* reg: id, epoch, holder; report.  Fills `requests`.  DFS_ESTALE: deposed.  DFS_EBUSY: a TAKE is pending */
    REGISTER_COMMIT,   /* reg: id, epoch, holder, the version to replace, root, usage; release, drop_name.  DFS_ESTALE: deposed */
    REGISTER_REMOVE,   /* reg: id, epoch, holder, version.  An id without a register is fenced against CREATE.  DFS_ESTALE */
    REGISTER_REQUEST,  /* reg.id, requests[0].  DFS_ENOTFOUND */
    REGISTER_ATTACH,   /* reg: id, the attachment.serial to replace, for a claim also epoch and holder; attachment, gateway.  A
                        * repeated call gets DFS_ESTALE.  DFS_EDENIED, DFS_EBUSY: by the rules.  DFS_ENOTFOUND */
    REGISTER_ANNOUNCE, /* gateway: it is running.  With force it has just started, and its disks are reserved for it.
                        * reg.address: its TCP port.  Returns keys_version */
    REGISTER_REBUILD_BEGIN, /* collections, which may be "" and count only if journals are not enabled.  Rejects all other calls but
                             * GET and LIST from now on.  DFS_EBUSY until every lease has ended, see lease_left_ms; with force,
                             * only the leases that the registers show count */
    REGISTER_REBUILD_PUT,   /* reg: all of it; replaces a register with that id.  collections.s3 or .fs: from the root of a
                             * partition.  DFS_EEXIST, DFS_ETOOBIG, DFS_ESTALE */
    REGISTER_REBUILD_END,   /* drops the registers that were not put, and accepts calls again.  DFS_ESTALE: begin again */
    REGISTER_RENAME, /* a COMMIT that also sets reg.name.  With the id 0, it only looks for the name.
                      * DFS_EEXIST, DFS_ESTALE */
    REGISTER_LIMIT,  /* reg: id, limit; keeps_rate, keeps_iops.  DFS_ENOTFOUND */
    REGISTER_RECLAIM, /* wanted_bytes: for a few seconds, volume servers free so much garbage for file systems, or for
                       * `collection` if that is derived from theirs */
    REGISTER_CHOOSE,  /* reg.kind, collection: whether a user may name that collection for the data of such journals.  Works before
                       * REGISTER_ENABLE.  DFS_ENOTFOUND: the error lists the valid names */
    REGISTER_PLAN,    /* reg.id: does nothing; see net/previous_release.h */
    /* These three also work before REGISTER_ENABLE, and during a rebuild. */
    REGISTER_ADD_KEY,    /* key.  DFS_ETOOBIG: too many keys */
    REGISTER_REMOVE_KEY, /* key.id.  It is no error if there is no such key */
    REGISTER_LIST_KEYS,  /* key.id, keys_version.  Returns keys_version and nbd_gateways, and unless that version is the caller's, a
                          * page of the keys that have a higher id */
};

/* What the masters say with every response. */
struct journal_collections {
    char log[JOURNAL_NAME_MAX];  /* roots and small records; "" before REGISTER_ENABLE */
    char data[JOURNAL_NAME_MAX]; /* blobs and large records */
    char s3[JOURNAL_NAME_MAX];   /* the content of S3 objects; "" until the first partition is created */
    char fs[JOURNAL_NAME_MAX];   /* the content of files in file systems; likewise */
};

/* The member of `c` that names the content collection for partitions of that kind. */
#define JOURNAL_CONTENT_COLLECTION(c, kind) ((kind) == JOURNAL_KIND_FS ? (c).fs : (c).s3)

/* The free space of the cluster, as of the last heartbeats.  Zero if the masters know of no disk. */
struct journal_space {
    uint64_t room_bytes;          /* these three repeat `data` */
    uint64_t capacity_bytes;
    uint64_t smallest_disk_bytes; /* the size of the smallest file system, which has the smallest reserve */
    bool has_journal_dirs;        /* holders should ask for DISK_TYPE_JOURNAL_NAME for their small records */
    bool is_stop_over;            /* holders need not pause any longer after has_journal_dirs was false */
    bool expects_servers;         /* volume servers are missing, and may bring room when they return */

    struct collection_room log, data, s3, fs;
    struct collection_room earlier;           /* of the scarcest earlier collection of the register's disk */
};

/* Any request may name further collections.  The response repeats them with their room. */
struct named_rooms {
    struct named_room {
        char collection[JOURNAL_NAME_MAX];
        struct collection_room room;
    } list[REGISTER_ROOMS_MAX];
    uint32_t count;
};

/* A request or a response.  In every text, a decoder replaces the bytes that are not printable ASCII with '?'; in a name it
 * rejects them. */
struct journal_message {
    struct journal_register reg;
    struct journal_report report;
    struct journal_request requests[JOURNAL_REQUESTS_MAX]; /* a request has one at most */
    uint32_t request_count;
    struct journal_collections collections;
    struct named_rooms rooms;
    uint64_t keys_version; /* as in struct disk_keys */

    /* Only in requests. */
    enum register_op op;
    bool force, release, drop_name, is_poll, keeps_rate, keeps_iops;
    enum attachment_event attachment;
    struct gateway_name gateway;
    uint64_t wanted_bytes;
    char collection[JOURNAL_NAME_MAX];
    struct disk_key key;

    /* Only in responses. */
    int rc; /* 0, or one of the codes that the masters return above; never DFS_ETIMEOUT */
    char error[REGISTER_ERROR_MAX];
    uint64_t lease_left_ms;
    struct journal_space space;
    struct journal_register *page; /* REGISTER_PAGE_MAX entries of the caller, or NULL */
    uint32_t page_count;
    /* After a RENEW or a TAKE of a partition: the addresses of the service's gateways that the leader has excluded, separated by
     * commas.  If the call was rejected for that reason, with DFS_EBUSY, the caller is among them and `error` has the evidence. */
    char excluded_gateways[REGISTER_EXCLUDED_MAX];
    /* After any RENEW: the URLs of the faulty volume servers that get no new data, likewise. */
    char excluded_servers[REGISTER_EXCLUDED_MAX];
    uint64_t id_recall;                       /* after any RENEW: see excluded_servers_note_recall() */
    char nbd_gateways[REGISTER_GATEWAYS_MAX]; /* the TCP ports of the running NBD gateways that know keys, likewise */
    struct disk_key *keys; /* a page, or NULL.  For a decoder it is REGISTER_KEYS_PAGE_MAX entries of the caller */
    uint32_t key_count;
};

/* Appends the form; out->failed reports failure. */
void journal_request_encode(const struct journal_message *m, struct text_buffer *out);
/* Replaces *out.  DFS_EINVAL, with the reason in out->error. */
int journal_request_decode(const struct http_params *form, struct journal_message *out);

/* Writes one JSON object; jsonw_done() reports failure. */
void journal_response_encode(const struct journal_message *m, struct jsonw *w);
/* Replaces all of *out but `page` and `keys`.  DFS_EPROTO: this is not such a response. */
int journal_response_decode(struct bytes json, struct journal_message *out);
/* The word for a response's rc in X-Dfs-Reason; a static string. */
const char *journal_result_word(int rc);

#endif
