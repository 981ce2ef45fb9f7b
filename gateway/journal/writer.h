/* Gets ids and writes needles, for one journal or for the bodies of S3 objects.  An id is written at most once: after a failure the
 * caller takes another.  The writer learns how long a write may take, and whether the store is full.
 * The client's loop.  Every operation is zeroed before its first use, and a cancel ends it without done(). */
#ifndef DFS_GATEWAY_JOURNAL_WRITER_H
#define DFS_GATEWAY_JOURNAL_WRITER_H

#include "gateway/journal/journal.h"
#include "net/http/http_workers.h"
#include "net/load/grace.h"

struct writer {
    const struct object_client *client;
    struct journal_collections collections;
    char replication[4];
    bool is_partition;  /* its data are the tables of a map, not the blocks of a disk */
    const char *tenant; /* net/load/tenant.h; borrowed.  NULL: the collection */
    const char *disk_type; /* static; NULL: the masters choose */
    const char *own_host;  /* borrowed; if set, data goes to volumes with a replica on that host where possible */
    struct stripe_plan plan; /* the last one: stream.h */

    bool has_reserve;                /* it belongs to a journal, which does not wait for missing servers to bring room */
    bool expects_servers;            /* as the masters have last told that journal */
    bool is_full;                    /* set here; requests use the reserve until the owner clears it */
    bool stays_full;                 /* likewise: it is full, and no server is expected that could end that */
    char trouble[JOURNAL_ERROR_MAX]; /* the last failure; placement_error_of() tells the causes of DFS_ENOSPC apart */

    /* private */
    uint32_t rejected_for_space; /* writes in a row */
    struct grace grace;          /* from the silences within its recent writes */
};

/* Makes later assigns for data name that derived collection, or with "" the base again. */
void writer_use_collection(struct writer *w, const char *derived);

/* One assign.  It is repeated a few times if the master names a volume that master_client_avoids(). */
struct writer_assign {
    bool is_data; /* for the data collection, not the log */
    uint32_t count;
    uint64_t data_bytes; /* what all ids together are expected to store; 0: unknown */
    struct stripe_volumes stripe; /* the caller uses these volumes in turn with the new one */
    bool is_for_stream;           /* the stripe and the primaries apply, and for data the plan */
    bool prefers_own_node;        /* whatever the plan says */
    bool avoids_reserve;
    /* Once, never inside the start.  DFS_ENOSPC: no volume is writable or can be created.  DFS_EINVAL, DFS_EDENIED, or an
     * outage. */
    void (*done)(struct writer_assign *a, int rc);

    struct master_assign result; /* reply.fid and addr */
    bool uses_reserve, is_running;

    /* private */
    struct writer *writer;
    uint32_t skipped;
    bool was_rejected; /* without the reserve */
    bool was_deferred; /* that was only until a server returns */
    bool asks_for_plan;
    char query[JOURNAL_NAME_MAX + ADDR_TEXT_MAX + 320];
};

/* Starts or cancels the assign.  The start returns 0 if done() will be called. */
int writer_assign_start(struct writer *w, struct writer_assign *a);
void writer_assign_cancel(struct writer_assign *a);
/* Starts a->result as a request for the plan of a stream.  It is not repeated, and its failure is not noted.  Returns
 * 0 if done() will be called. */
int writer_plan_start(struct writer *w, struct writer_assign *a, void (*done)(struct master_assign *result, int rc));
/* Whether it is time to replace the ids that an assign with result.omits_site got at that time of the loop. */
bool writer_should_return_to_site(const struct writer *w, uint64_t assigned_ms);

/* One durable write under a given id.  A replica in this process is the primary in place of the server that the assign has named.
 * Without one, the replicas take turns as the primary of large needles, and of those of a stream. */
struct writer_send {
    struct bytes body[1 + JOURNAL_PIECES_MAX]; /* borrowed until done() */
    uint32_t body_count;
    const uint32_t *crc; /* see struct object_request, as for the next */
    struct bytes headers;
    const char *tenant;  /* NULL: the writer's */
    uint64_t date_s;     /* the needle's modification time; 0: now */
    bool avoids_reserve;
    bool is_data; /* as in struct writer_assign */
    bool is_of_stream;
    /* Set if a checkpoint or a commit cannot do without this needle.  It may then take more of the reserve, provided that the
     * bytes which the checkpoint has yet to copy fit too. */
    bool is_required;
    uint64_t remaining_bytes;
    /* May be NULL.  Completes the bytes of the body: inside the start, or on a worker loop, under the rules of struct
     * http_offload. */
    void (*prepare)(struct writer_send *s);
    /* Once, never inside the start.  DFS_EUNAVAILABLE: nothing was sent.  After any other error the needle may be stored, or may be
     * stored later. */
    void (*done)(struct writer_send *s, int rc);

    uint32_t failures; /* of the earlier sends of this body; they lengthen the timeout */
    bool uses_reserve; /* set by the start */

    /* private */
    struct writer *writer;
    struct object_op op;
    struct http_offload offload;
    char query[96];
    bool is_cancelled;
};

/* Starts or cancels the write.  The start returns 0 if done() will be called; otherwise nothing was sent. */
[[nodiscard]] int writer_send_start(struct writer *w, struct writer_send *s, const struct fid *fid, const struct addr *server);
void writer_send_cancel(struct writer_send *s);

/* Stores a whole needle, and retries under further ids.  Each is from an assign of its own, unless the caller supplies them. */
struct writer_put {
    struct bytes needle; /* taken, unless is_borrowed: it is freed before done() and by a cancel */
    bool is_borrowed;
    const uint32_t *crc; /* these four as in struct writer_send */
    struct bytes headers;
    const char *tenant;
    uint64_t date_s;
    bool is_data;
    bool avoids_reserve;        /* and fail with DFS_ENOSPC if the store is full */
    bool fails_if_denied;       /* with DFS_EDENIED or DFS_EINVAL; otherwise these are waited out too */
    bool fails_without_servers; /* with DFS_ENOSPC, if the cluster has too few for the replication */
    uint32_t patience_ms;       /* then it ends with the last error; 0: never */
    void (*abandoned)(struct writer_put *p, const struct fid *fid); /* an attempt may have left a needle under this id */
    void (*done)(struct writer_put *p, int rc);                     /* once, never inside the start */
    void (*prepare)(struct writer_put *p); /* may be NULL; as that of struct writer_send, for `fid` */
    /* For a caller that supplies the ids.  order_id() passes an id that was never written to
     * writer_put_send(), at once or later.  is_final() judges each failed write, in place of abandoned() and the flags above. */
    void (*order_id)(struct writer_put *p);
    bool (*is_final)(struct writer_put *p, int rc);

    struct fid fid; /* of the last attempt */
    uint64_t started_ms;
    bool is_running;

    /* private */
    struct writer *writer;
    struct writer_assign assign;
    struct writer_send send;
    struct loop_timer timer;
    uint32_t failures;
};

/* Starts or cancels the put. */
void writer_put_start(struct writer *w, struct writer_put *p);
void writer_put_cancel(struct writer_put *p);
/* Continues after order_id().  May call done(). */
void writer_put_send(struct writer_put *p, const struct fid *fid, const struct addr *server);

#endif
