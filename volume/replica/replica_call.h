/* One call from the primary of a write to one peer replica, and the queue of undelivered rollbacks.
 *
 * A write succeeds if the peer's size and checksum equal the local ones. A delete succeeds if the peer has the volume and no longer
 * has the file. The result is in `rc`, and the flags below say why a call failed. Internal to volume/replica. Loop thread. */
#ifndef DFS_VOLUME_REPLICA_REPLICA_CALL_H
#define DFS_VOLUME_REPLICA_REPLICA_CALL_H

#include "volume/replica/group_format.h"
#include "volume/replica/peer_watch.h"
#include "volume/replica/replica_body.h"
#include "volume/replica/replica_query.h"
#include "volume/replica/replicate.h"
#include "volume/replica/stage_send.h"

#define REPLICA_ERROR_MAX 256u

struct fan_out;

struct replica_call {
    struct replicated_write *owner; /* NULL for a queued rollback, and at a head (fan_out.h) */
    uint32_t volume_id; /* 0 for a queued rollback, which is therefore never exempt from encryption */
    const char *tenant; /* or NULL */
    struct addr addr;
    char url[ADDR_TEXT_MAX];
    void (*done)(struct replica_call *call);
    const struct peer *peer;     /* NULL in an unmanaged set */
    bool relays;                 /* the other server is to replicate the write itself */
    enum durability durability;  /* that the target asks for; set only with an owner */
    struct replica_call *head;   /* the call that is carrying this one's write (fan_out.h), or NULL */
    struct fan_out *passes_on;   /* at a head: the put that this call passes on */
    struct http_call *call;
    uint64_t sent_ms;
    struct watched_call watched;
    bool retried, rejected; /* rejected: the peer responded that it did nothing */
    bool in_doubt;          /* an earlier attempt got no response, and may have been executed */
    bool hangs;             /* it has timed out, although the peer has begun to receive it and responds to pings */
    int rc;
    uint64_t last_ns;
    char error[REPLICA_ERROR_MAX];
    size_t error_len;

    /* what the response says */
    bool is_dfs, takes_bare; /* a dfs server; one that accepts raw bytes */
    bool takes_groups;       /* put_group.h */
    bool bare, grouped;      /* the body was sent as raw bytes; in a group */
    bool gone, has_crc;      /* the file does not exist; the response had a checksum */
    bool absent;             /* the peer cannot serve the volume at present */
    bool lags;               /* the peer has not stored the named generation yet */
    bool wrong_cookie, no_space;
    bool rejects_key;
    bool deletes_runs;   /* net/delete_run.h */
    bool is_unexplained; /* the status is an error of the peer, or denies access, and no report to the leader gives the reason */
    bool skipped;   /* with no_space: it is being backfilled, and will fetch the put later */
    bool replaced;  /* the write replaced another version there */
    bool touched;   /* one of the rounds may have changed this replica */
    bool had_other; /* it had another version before the first such round */
    uint32_t crc;
    uint32_t stored_on; /* of a forwarded write: the number of replicas that have it, or 0 */
    char fanned_out[FAN_OUT_MAX + 1]; /* the value of FAN_OUT_HEADER, or "" */
    struct number_scan size;
    struct replica_query query;

    /* a body that is sent from its staging file */
    struct stage_send feed;
    bool ended; /* the call ended while the file was being read */
    int end_rc, end_status;

    /* for a second try on a fresh connection */
    struct vs_loop *l;
    enum http_method method;
    char target[REPLICA_TARGET_MAX];
    size_t target_len;
    struct replica_body *body; /* NULL for a delete */
    uint32_t deadline_ms;
};

/* Prepares a call to the server at that location, for the request's tenant. The request outlives the call, or is NULL. */
void replica_call_init(struct replica_call *call, const struct http_req *request, uint32_t volume_id,
                       const struct volume_location *at);
/* Sends the request. If this returns 0, done() is called once, asynchronously. The body, which is NULL for a delete, must stay
 * valid until then. deadline_ms limits the time without progress. */
int replica_call_start(struct replica_call *call, struct vs_loop *l, enum http_method method, struct bytes target,
                       struct replica_body *body, uint32_t deadline_ms, void (*done)(struct replica_call *call));
/* Adds to `early` the request that replica_call_start() would send for that write, if the peer is known to accept raw bytes. The
 * target has at most REPLICA_TARGET_MAX bytes, and nothing is borrowed. */
void replica_call_start_early(struct early_send *early, struct http_req *request, uint32_t volume_id, const struct peer *peer,
                              struct bytes target, struct replica_body *body);
/* Frees the call's buffer, after done(). */
void replica_call_release(struct replica_call *call);

/* Returns the parts of the call's request that do not depend on the body. A group (put_group.h) uses this to make one request for
 * several calls. The recipient is appended to the target at `end`, where REPLICA_RECIPIENT_MAX bytes must be free. */
struct http_call_request replica_call_request(const struct replica_call *call, const char *target, char *end);
/* These pass the events of a group's request on to one of its calls. The call's own result overrides the response's headers. */
void replica_call_note_progress(struct replica_call *call, uint32_t spent_ms);
void replica_call_note_head(struct replica_call *call, const struct http_head *head);
void replica_call_note_body(struct replica_call *call, struct bytes in);
void replica_call_note_result(struct replica_call *call, const struct group_result *result);
/* One of these two ends the call. was_heard: the peer has begun to receive the request, and responds to pings. */
void replica_call_end(struct replica_call *call, int rc, int status, bool was_heard);
void replica_call_end_unsent(struct replica_call *call, int rc);

/* Whether the peer is certain to have changed nothing in any round. */
bool replica_call_did_nothing(const struct replica_call *call);
/* Whether the peer has left the set since a put was sent to it, and the next round can succeed without it. */
bool replica_call_is_needless(const struct replica_call *call);
/* Whether the peer has responded as other software, or the set lists it as legacy and it has not responded as dfs. */
bool replica_call_may_be_seaweedfs(const struct replica_call *call);

#define ROLLBACK_CONFIRMS   2u
#define ROLLBACK_CONFIRM_MS 5000u
/* Queues a rollback: a delete if meta is NULL, or else a write of data. The arguments are copied. It is sent at once, and
 * retried with backoff until the peer responds. In an unmanaged set, the rollback of a call that got no response is repeated
 * twice, because that call may still arrive after it. It is never sent to a server that has responded to a write as other
 * software. */
void rollback_queue_add(struct rollback_queue *q, const struct replica_call *of, struct bytes target, const struct needle *meta,
                        struct bytes data);

#endif
