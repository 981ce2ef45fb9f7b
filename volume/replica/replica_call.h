/* One call from the primary of a write (the server that the client asked) to one peer (the server of another replica), and the
 * queue of undelivered rollbacks. The primary may try a write several times, and each attempt is a *round*.
 *
 * A write succeeds if the peer's size and checksum equal the local ones. A delete succeeds if the peer has the volume and no longer
 * has the file. The result is in `rc`, and the flags below say why a call failed. A *head* is a peer that passes a put on to other
 * peers in its data center (fan_out.h). This header is internal to volume/replica. Use a call only on its event loop's thread. */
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
    struct replicated_write *owner; /* the write that makes the call; NULL for a queued rollback, and on a head */
    uint32_t volume_id; /* 0 for a queued rollback, which is therefore never exempt from encryption */
    const char *tenant; /* the tenant of the client's request, or NULL */
    struct addr addr;
    char url[ADDR_TEXT_MAX];
    void (*done)(struct replica_call *call);
    const struct peer *peer;     /* NULL if the replica set is unmanaged, so that its writes name no generation */
    bool relays;                 /* the other server is to replicate the write itself */
    enum durability durability;  /* what the request's URL asks for; set only if `owner` is */
    struct replica_call *head;   /* the call to the head that passes the write on to this peer, or NULL */
    struct fan_out *passes_on;   /* on a head: the put that this call passes on */
    struct http_call *call;
    uint64_t sent_ms;
    struct watched_call watched;
    bool retried, rejected; /* rejected: the peer responded that it did nothing */
    bool in_doubt;          /* an earlier attempt got no response, and may have been executed */
    bool hangs;             /* the call timed out, although the peer has begun to receive it and responds to pings */
    int rc;
    uint64_t last_ns;
    char error[REPLICA_ERROR_MAX];
    size_t error_len;

    /* what the response says */
    bool is_dfs, takes_bare; /* the peer runs dfs; it accepts a body of raw bytes */
    bool takes_groups;       /* the peer accepts several puts in one request, a group (put_group.h) */
    bool bare, grouped;      /* the body was sent as raw bytes; in a group */
    bool gone, has_crc;      /* the file does not exist; the response had a checksum */
    bool absent;             /* the peer cannot serve the volume at present */
    bool lags;               /* the peer has not yet stored the version of the replica set that the write names */
    bool wrong_cookie, no_space;
    bool rejects_key;
    bool deletes_runs;   /* the peer accepts deletes of several keys in one request (net/delete_run.h) */
    bool is_unexplained; /* the status is 401, or a 5xx without X-Dfs-Reason; no report to the masters explains such a failure */
    bool skipped;   /* with no_space: the peer is still copying the volume, and will fetch the put later */
    bool replaced;  /* the write replaced another version there */
    bool touched;   /* one of the rounds may have changed this replica */
    bool had_other; /* the peer had another version of the file before the first round that may have changed it */
    uint32_t crc;
    uint32_t stored_on; /* with `relays`: the number of replicas that have the write, or 0 */
    char fanned_out[FAN_OUT_MAX + 1]; /* a head's results for its recipients (FAN_OUT_HEADER), or "" */
    struct number_scan size;
    struct replica_query query;

    /* for a body that is sent from the temporary file that holds the upload */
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
/* Begins to send an upload that is still arriving: adds to `early` the request that replica_call_start() would send, if the peer is
 * known to accept raw bytes. `target` has at most REPLICA_TARGET_MAX bytes. No argument is borrowed beyond the call. */
void replica_call_start_early(struct early_send *early, struct http_req *request, uint32_t volume_id, const struct peer *peer,
                              struct bytes target, struct replica_body *body);
/* Frees the call's buffer, after done(). */
void replica_call_release(struct replica_call *call);

/* Returns the parts of the call's request that do not depend on the body. A group (put_group.h) uses this to make one request for
 * several calls. The URL runs from `target` to `end`. A parameter that names the recipient may be appended there, so
 * REPLICA_RECIPIENT_MAX bytes must be free at `end`. */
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
/* Whether a put need not wait for this call: the peer has left the replica set since, and the next round can succeed without it. */
bool replica_call_is_needless(const struct replica_call *call);
/* Whether the peer may run SeaweedFS: it has responded unlike dfs, or the replica set lists it as a SeaweedFS server and it has not
 * responded as dfs. */
bool replica_call_may_be_seaweedfs(const struct replica_call *call);

#define ROLLBACK_CONFIRMS   2u
#define ROLLBACK_CONFIRM_MS 5000u
/* Queues a rollback for the peer of the call `of`: a delete if meta is NULL, or else a write of data. The arguments are copied. The
 * rollback is sent at once, and retried with backoff a limited number of times. If of->peer is NULL and the call got no response,
 * the rollback is repeated ROLLBACK_CONFIRMS times, because that call may still arrive after it. With a NULL peer, the rollback is
 * also never sent to a server that has responded to a write unlike dfs. */
void rollback_queue_add(struct rollback_queue *q, const struct replica_call *of, struct bytes target, const struct needle *meta,
                        struct bytes data);

#endif
