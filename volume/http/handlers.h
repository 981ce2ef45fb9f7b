/* What the handlers of reads, writes and deletes share: the data path, its loops, and helpers for requests and responses.
 *
 * Every request runs on the loop of its connection.  What hangs on r->user begins with a struct vs_request, which says who
 * takes the body and who cleans up.  A read that is answered at once leaves r->user empty: the hot path allocates nothing. */
#ifndef DFS_VOLUME_HTTP_HANDLERS_H
#define DFS_VOLUME_HTTP_HANDLERS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include "needle/fid.h"
#include "net/auth/gate.h"
#include "net/client/peer_health.h"
#include "net/http/cluster_key.h"
#include "net/http/http_client.h"
#include "net/http/http_server.h"
#include "net/http/http_util.h"
#include "net/metrics.h"
#include "net/sys/work.h"
#include "volume/base/node.h"
#include "volume/base/replica_suspects.h"
#include "volume/base/stamps.h"
#include "volume/base/volume_lookup.h"
#include "volume/engine/needle_io.h"
#include "volume/http/in_flight.h"
#include "volume/http/phases.h"
#include "volume/http/server_metrics.h"

#define VS_PATH_MAX 4096u
/* "ask" in a form, "bytes" around bare bytes, and "group" around a group of puts: see volume/replica/replica_body.h. */
#define REPLICA_HEADER "X-Dfs-Replica"
/* Its value in responses.  A server that accepts no groups says "bytes". */
#define REPLICA_OFFER "bytes, groups"

struct read_op;
struct answer_share;
struct collection_limits;
struct text_length;

/* One listening port. */
struct vs_port {
    struct data_path *data;
    enum gate_port kind;
    struct http_server *http;
    struct gate *gate;
};

/* More than the replicas that one server has.  Two whose hashes take the same place cost a form each time, nothing else. */
#define PEER_SOFTWARE_SLOTS 256u

/* Volumes whose ids are equal modulo this share an entry of data_path.gathering. */
#define GATHERING_SLOTS 64u

/* What belongs to one HTTP loop; its thread only. */
struct vs_loop {
    struct data_path *data;
    struct loop *loop;
    /* One for each kind of call, because calls that wait for each other must not stand in one line. */
    struct http_client *client;  /* replica writes and undos: others wait for them, they for nobody */
    struct http_client *deletes; /* of chunks, and relayed writes: the other server calls its replicas before it answers */
    struct http_client *relays;  /* proxied reads and chunks: as slow as our clients read */
    struct shard_reader *shards;
    struct volume_lookup *lookup;
    struct id_source *ids; /* for uploads without an id */
    struct read_op *spare_reads; /* kept for the next requests */
    uint32_t spare_read_count;
    struct postponed_read *postponed; /* reads that wait for a leader */
    struct loop_timer postponed_timer;
    char *text;                                  /* little text, inflated: for one step */
    struct text_length *text_lengths;            /* of larger ones that were inflated here: gunzip.c */
    struct answer_share *slow_first, *slow_last; /* answers whose clients have a piece to take */
    struct rollback_queue *rollbacks;
    struct peer_watch *watch;
    struct put_queues *put_queues;
    struct put_groups *put_groups;
    uint32_t early_sends; /* uploads that are being sent to the peers while they arrive */
    struct peer_health peers; /* the servers to which it proxies reads */
    struct replica_suspects suspects;
    struct rejecter {
        uint32_t volume_id;                      /* whose last put or delete was rejected; 0 if the entry is unused */
        const struct peer *peer;                 /* the member that rejected it; NULL for this server */
    } rejecters[2][256];                         /* indexed by is_delete, and by the volume id modulo the length */
    uint64_t peer_software[PEER_SOFTWARE_SLOTS]; /* replica_call.c: hashes of their addresses */
    bool started;
};

/* What the requests of all loops share.  volume_server.c fills it in before the loops run. */
struct data_path {
    /* borrowed from the server */
    const struct volume_node *node;
    struct store *store;
    struct sets *sets;
    struct stamps *stamps;
    struct cluster_key *cluster_key;
    struct collection_limits *limits;
    struct legacy_source *legacy_source;
    const struct vs_port *main_port;

    struct vs_loop *loops; /* o.loops of them, then as many low-priority ones for clients over their connection quota */
    uint32_t loop_count;
    /* The pools are NULL while the server is being freed. */
    struct work_pool *pool;      /* compresses, resolves names, renders status pages */
    struct work_pool *inflaters; /* low priority: work that a few bytes from a client can prolong for seconds */
    struct work_pool *images;    /* waits for the processes that scale images */

    struct fid_turns *turns;
    _Atomic(struct vs_loop *) gathering[GATHERING_SLOTS]; /* the loop that collects a volume's small puts (put_queue.h), or NULL */
    struct in_flight uploads, downloads;
    struct in_flight image_slots;  /* images that are being fetched and scaled; each counts as one */
    struct in_flight image_memory; /* granted to the processes that scale them */
    _Atomic uint64_t answer_bytes; /* shares taken: answer_share.h */
    struct server_metrics metrics;
    struct request_results *results; /* client_results.h */
    struct slow_requests slow;
};

static inline struct vs_port *vs_port_of(const struct http_req *r)
{
    return r->server_arg;
}
static inline struct data_path *vs_of(const struct http_req *r)
{
    return vs_port_of(r)->data;
}
static inline struct vs_loop *vs_loop_of(const struct http_req *r)
{
    return &vs_of(r)->loops[loop_index(r->loop)];
}

/* ---- requests (handlers.c) ---- */
struct vs_request {
    int (*on_body)(struct http_req *r, struct bytes in, size_t *taken);
    void (*on_end)(struct http_req *r);
    void (*on_close)(struct http_req *r);
};

/* Path without escapes, in the request's memory.  On failure the request has been answered. */
int vs_path(struct http_req *r, struct bytes *path);
/* Query parameters (NULL when there is no query), in the request's memory.  On failure the request has been answered. */
int vs_params(struct http_req *r, struct http_params **params);
/* Copies into the request's memory, with a closing zero; BYTES_NONE when that is used up. */
struct bytes vs_keep(struct http_req *r, struct bytes b);

/* The ETag of data: its CRC in quotes, without a closing zero. */
#define VS_ETAG_BYTES 10u
void vs_etag(uint32_t crc, char out[VS_ETAG_BYTES]);

/* Replies with the headers that every answer has (CORS).  vs_reply_begin is http_reply_begin with those. */
void vs_reply_begin(struct http_req *r, int status);
void vs_reply_empty(struct http_req *r, int status);
void vs_reply_json(struct http_req *r, int status, struct bytes json);
void vs_reply_error(struct http_req *r, int status, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* The same with an X-Dfs-Reason, so that a client can tell "look up again" from "gone". */
void vs_reply_refused(struct http_req *r, int status, const char *reason, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
/* What a failed write is answered with: status, reason, text, and for a full disk the path and the bytes free.  last_ns: the newest
 * version time of the needle, for a first server that asks; 0 = not told. */
void vs_reply_write_failed(struct http_req *r, uint32_t volume_id, int rc, uint64_t last_ns);
/* The same as data, for those who answer otherwise (gRPC, batches).  The first counts the failure, and returns the status. */
int vs_write_refusal(struct data_path *s, uint32_t volume_id, int rc, const char **reason, char *text, size_t cap);
int vs_write_status(int rc, const char **reason);
void vs_write_failed_text(struct data_path *s, uint32_t volume_id, int rc, char *out, size_t cap);

#endif
