/* The cluster client: writes, reads and deletes objects, with failover and retries.  Start here when a program is to use a cluster.
 *
 * A client belongs to one loop.  Every function here is called on that loop's thread, and every callback runs there.
 *
 *   client = (struct object_client){.loop = loop, .timeout_ms = 10000, .retries = 1};
 *   object_client_open(&client, "10.0.0.1:9333,10.0.0.2:9333", false, NULL, error);
 *
 * The caller owns each operation, zeroes it once, and may reuse it:
 *
 *   op->req = (struct object_request){.kind = OBJECT_WRITE, .body = &content, .body_count = 1, .done = on_written};
 *   object_start(&client, op);      on_written(op, 0): the object is stored under op->fid
 *   op->req = (struct object_request){.kind = OBJECT_READ, .fid = op->fid, .take = on_bytes, .done = on_read};
 *   object_start(&client, op);      on_bytes(op, 0, ...) for each piece, then on_read(op, 0)
 *
 * A program that may block needs no loop: see sync_client.h.
 *
 * A write succeeds when a server responds with 2xx.  A read succeeds when all bytes have arrived and match the announced checksum.
 *
 * Retries:
 * - A write that is rejected (5xx, 429) or gets no response goes to another volume, under a new id.  If the master has no writable
 *   volume, the assign is repeated.  If only the response was lost, the content stays under the abandoned id, unreferenced.
 * - A write without an id (`submit`) that a server rejects or redirects is repeated at once with an assign, whatever `retries`
 *   says.  If it gets no response, it counts as an attempt like any other, and op->fid is zero.
 * - Other operations try each replica, the near ones first (peer_health.h), and wait for a Retry-After of the last one.  If all
 *   fail, the volume is looked up again, unless that has just been done, and the next round begins.
 * - A replica whose server has recently timed out is tried last, unless `retries` is 0.
 * - A response that is marked as stale is not accepted.  The other replicas are tried, whatever `retries` says; if none is up to
 *   date, the read fails unless the request has `allow_stale`.
 * - With several masters, a failure that looks like the loss of a server (no response, a missing or stale replica) is retried for
 *   up to MASTER_OUTAGE_MS, whatever `retries` says.
 * - An error in the request itself is final: any other 4xx, or a checksum that does not match what was sent.
 * - A read with a retry policy goes on until it has a definite outcome: see struct object_retry. */
#ifndef DFS_NET_CLIENT_OBJECT_CLIENT_H
#define DFS_NET_CLIENT_OBJECT_CLIENT_H

#include <stddef.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "needle/fid.h"
#include "net/addr.h"
#include "net/client/call_reason.h"
#include "net/client/id_pool.h"
#include "net/client/master_client.h"
#include "net/client/peer_health.h"
#include "net/client/read_batch.h"
#include "net/client/submit_servers.h"
#include "net/http/http_client.h"
#include "net/sys/loop.h"

#define OBJECT_ERROR_MAX 640u
#define OBJECT_QUERY_MAX 192u
#define OBJECT_ETAG_MAX 48u
#define OBJECT_READ_HEADERS_MAX 128u
/* A larger write always makes an assign, which costs little beside it.  A rejection would waste more than it could save. */
#define OBJECT_SUBMIT_BYTES_MAX (2u << 20)
#define OBJECT_SUBMIT_QUERY_MAX 512u /* of assign_query */
#define OBJECT_SIZE_UNKNOWN UINT64_MAX
#define OBJECT_PAUSE_FIRST_MS 100u /* before a retry; doubled each time */
#define OBJECT_PAUSE_MAX_MS 2000u
#define OBJECT_OUTAGE_PAUSE_MS 200u

/* It must outlive its operations. */
struct object_client {
    struct loop *loop;
    uint32_t timeout_ms; /* for which a request to a server may go without progress */
    /* The number of further ids for a write, and of further rounds over all replicas.  With 0, which suits a benchmark, one server
     * is asked once; operations other than writes still wait for a Retry-After. */
    uint32_t retries;
    bool reassigns; /* with retries 0: a write that a server rejects still gets a second id */
    /* Set by object_client_open().  A server that knows the topology instead sets `http` to a client of its own, leaves `masters`
     * NULL, and gives every request a `locate` hook, or an `addr` and no retries. */
    struct http_client *http;
    struct master_client *masters;
};

/* masters: a comma-separated list of host:port, borrowed until the client is closed; NULL for none.  connections: NULL for the
 * defaults of http_client_options_init(); its loop is set here.  Blocks while it resolves the masters' names; all later name
 * resolution is done off the loop.  Returns 0, or a code with one line in `error` and nothing to close. */
int object_client_open(struct object_client *c, const char *masters, bool use_public_url,
                       const struct http_client_options *connections, char error[OBJECT_ERROR_MAX]);
/* Also allowed after the loop has ended, and for a client that was never opened.  Cancel all operations first.  Not allowed
 * inside a callback of this client. */
void object_client_close(struct object_client *c);

enum object_kind {
    OBJECT_WRITE,     /* under a new id */
    OBJECT_OVERWRITE, /* under a given id, and never under another */
    OBJECT_READ,
    OBJECT_DELETE,
    OBJECT_HEAD,      /* a read of size, ETag and headers only */
};

/* What a read does when a response breaks off. */
enum object_resume {
    OBJECT_RESTART,           /* it starts again at its first byte */
    OBJECT_RESUME_OR_RESTART, /* it asks for the rest, and starts again if the object has changed */
    OBJECT_RESUME_ONLY,       /* take() sees no byte twice; the read fails if no replica has the same version */
};

/* The retry policy of a read that waits out outages, in place of the client's `timeout_ms` and `retries`.  It needs masters.  The
 * timeout of a request and the pause grow with the failures (timing.h).  object_start() does not fail, an error of head() only
 * rejects that response, and the read ends with 0, with the code of take() or of a cancel, or with one of these:
 *   DFS_ENOTFOUND   no replica has the object; see `trusts_absence`   DFS_ECORRUPT       no replica has an intact copy
 *   DFS_EDENIED     only with `fails_if_denied`                       DFS_EUNAVAILABLE   out of patience, or it cannot resume */
struct object_retry {
    bool is_persistent;   /* false: there is no policy */
    bool fails_if_denied; /* otherwise a missing key is waited out too */
    uint32_t bytes;       /* that the timeout of a request allows for */
    uint32_t patience_ms; /* without progress: in all, or in a row if the read can resume; 0: no limit */
};

struct object_op;

/* Everything that a request points to is borrowed until done() is called.  All callbacks but done() are optional. */
struct object_request {
    enum object_kind kind;
    struct fid fid;           /* of all but a write */
    const struct addr *addr;  /* the server to try first, or NULL.  For a write, `fid` is then an id that is already assigned */
    struct bytes query;       /* with its question mark: "?fsync=true"; at most OBJECT_QUERY_MAX bytes */
    struct bytes headers;     /* "Content-Type: text/plain\r\n"; for a read, at most OBJECT_READ_HEADERS_MAX bytes */
    const char *tenant;       /* whose turn it takes at the disks (net/load/tenant.h); NULL or "": the collection's */
    bool is_of_gateway;       /* it is no blob, so the cluster key encrypts it (net/tls/encryption.h) */
    bool is_content;          /* unless this is set too, and -plainContent exempts the tenant */
    bool once;                /* a volume server gets one request at most; after a failure its outcome is unknown */
    bool trusts_absence;      /* end as soon as one replica sets op->is_gone */
    const char *verb;         /* for error messages: "store" gives "cannot store 3,01..."; NULL: derived from the kind */
    struct http_offload *offload; /* for each attempt, or NULL: net/http/http_workers.h.  A read then has OBJECT_RESTART */
    void *arg;                /* the caller's */
    /* Called exactly once, last, and never inside object_start().  May free or restart *op. */
    void (*done)(struct object_op *op, int rc);
    /* Polled while the operation waits.  True ends the current pause; with for_outage it also ends the wait for the outage.
     * for_outage is false for the pause of a rejected write. */
    bool (*stop_waiting)(struct object_op *op, bool for_outage);

    /* Writes. */
    struct bytes assign_query; /* parameters of the assign: "collection=x&ttl=3d" */
    struct id_pool *ids;       /* supplies the first id if it has one, and receives the spare ids of an assign */
    /* Lets the first attempt go to a volume server without an id, if `ids` has none.  It needs `body` at the start, and fill() sees
     * a zero op->fid.  A parameter that is in both `query` and `assign_query` must have one value.  Ignored with `once`. */
    struct submit_servers *submit;

    /* Writes and overwrites. */
    const struct bytes *body; /* pieces; at most one may be streamed, which has p == NULL and its length in n */
    uint32_t body_count;
    bool form;                /* the body is multipart/form-data: see object_form.h */
    const uint32_t *crc;      /* the CRC-32C of the content, or NULL.  DFS_ECORRUPT if the server has stored anything else */
    struct bytes *response;   /* receives the body of the last response: p is a buffer of response_cap bytes, the rest is dropped */
    size_t response_cap;
    /* For content that depends on the id: sets op->req.body for op->fid before each attempt.  A negative code is final. */
    int (*fill)(struct object_op *op);
    /* Sets *out to bytes of the streamed piece from offset `at` on, valid until the next call; it may run inside object_start().
     * Bytes that the socket did not take are asked for again, and a retry starts at 0.  DFS_EAGAIN: nothing yet; the caller calls
     * object_resume() later.  Any other negative code is final.  It must not call this client. */
    int (*produce)(struct object_op *op, uint64_t at, struct bytes *out);

    /* Reads; `allow_stale`, `etag` and head() also apply to OBJECT_HEAD. */
    uint64_t offset, length;  /* a range within the object; length 0: to the end */
    struct bytes etag;        /* accept only this version: op->etag of an earlier operation, copied by the caller */
    enum object_resume resume;
    struct object_retry retry;
    bool unchecked;           /* skip the checksum; op->etag then stays empty unless `etag` or `resume` is set */
    bool allow_stale;         /* if no replica is up to date, accept a stale response and set op->is_stale */
    /* The headers of a response that starts at the first requested byte, or of a 2xx to any other kind of operation.  DFS_ECORRUPT
     * rejects this replica; any other negative code is final. */
    int (*head)(struct object_op *op, const struct http_head *head);
    /* The next bytes, `at` bytes after the first requested one; never more than `length` in all.  If `at` is 0 again, the read has
     * restarted and the earlier bytes are void.  No byte is verified before done().  DFS_EAGAIN: all of `in` was taken, and the
     * read pauses until object_resume().  Any other negative code is final. */
    int (*take)(struct object_op *op, uint64_t at, struct bytes in);
    /* Offers memory to receive into, which saves take() a copy: see room() of struct http_call_request. */
    size_t (*room)(struct object_op *op, void **p);
    /* Lets the first attempt wait for read_batch_send(), and share a request.  It is for a small range with verify=false, and a
     * retry policy without patience.  There is then no head(), and take() only copies. */
    struct read_batch *batch;

    /* For a client without masters.  Each hook returns its result, or DFS_EAGAIN and passes the result to object_continue() later.
     * locate() runs before each attempt and sets op->addr, and for a write op->fid; a negative result is final.  The client does
     * not pause between attempts then: op->retries counts the failed ones, and op->elsewhere_ms is how long a write should wait.
     * A stale response is accepted at once under `allow_stale`. */
    int (*locate)(struct object_op *op);
    /* SeaweedFS responds with the same 404 for a missing object and a missing volume.  Result 0: op->addr has the volume. */
    int (*has_volume)(struct object_op *op);
};

enum object_state { OBJECT_IDLE, OBJECT_ASSIGNING, OBJECT_LOOKING_UP, OBJECT_LOCATING, OBJECT_CHECKING_VOLUME, OBJECT_CALLING,
                    OBJECT_LISTED, OBJECT_WAITING };

/* Zero it before its first use. */
struct object_op {
    struct object_request req;

    /* The outcome, valid from done() until the next start.  Codes with a meaning of their own:
     *   DFS_ENOTFOUND   every replica responded with 404      DFS_ENOVOLUME   the volume is unknown, or its server lacks it
     *   DFS_ESTALE      only a stale replica responded        DFS_ECHANGED    the object is not the version that was being read
     *   DFS_ECORRUPT    wrong length or checksum              DFS_EPROTO      a server rejected the request: see `status`
     *   DFS_ENOSPC      the master assigned no id             DFS_ECANCELLED  object_cancel() */
    int rc;
    char error[OBJECT_ERROR_MAX]; /* one line, when rc is not 0 */
    struct fid fid;
    const struct addr *addr;  /* the server that was tried last, or NULL; one that a master named is valid as long as the client */
    int status;               /* of the last response; 0: none arrived */
    int call_rc;              /* why the last response is missing or incomplete; 0: it is complete */
    struct call_reason reason; /* the start of its body, unless that is the object or acknowledges a write */
    bool is_gone;             /* an up-to-date replica confirmed that the object does not exist */
    bool lacks_volume;        /* the last server said that it does not have the volume */
    bool is_stale;            /* the last response was marked as stale */
    bool deletes_runs;        /* the last response to a delete has the header of net/delete_run.h */
    uint64_t stored_on;       /* the replicas that have a change, if the last response says so; else 0 */
    uint64_t got_bytes;       /* of a read */
    uint64_t size_bytes;      /* of the whole object, or OBJECT_SIZE_UNKNOWN; valid from head() on */
    char etag[OBJECT_ETAG_MAX]; /* with its quotes; "" if the response has no strong ETag; valid from head() on */
    uint32_t retries;         /* rounds after the first */
    uint32_t failures;        /* with a retry policy: how often `retries` has begun again since the last progress */
    uint32_t resends;         /* how often a request was sent again, to any server; includes assigns */
    uint64_t started_ms;      /* by the loop's clock */
    uint64_t moving_ms;       /* the time that slow requests have spent making progress */
    uint32_t silence_ms;      /* the longest wait within the last request */
    uint64_t elsewhere_ms;    /* a write was rejected, and another id may be tried after this time; 0: it was not */

    /* private */
    const struct object_client *client;
    enum object_state state;
    struct http_call *call;
    struct list_call *list_call; /* with OBJECT_LISTED; NULL until the batch is sent */
    TAILQ_ENTRY(object_op) batch_link;
    const struct addr *replicas[MASTER_PLACES_MAX]; /* that this round has not tried yet */
    uint32_t replica_count;
    uint32_t timeout_ms, retries_max; /* the client's, or those of the retry policy */
    uint64_t progress_ms, wake_ms;
    struct peer_work load;    /* what this attempt adds to the work of its server */
    uint64_t timed_since_ms;  /* the start of this attempt; 0: it is not timed, or the caller has paused it */
    uint64_t outage_ms;       /* when it first met an outage; 0: it has not */
    const struct addr *stale_at; /* the server that sent a stale response in this round, or NULL */
    bool takes_stale;         /* this attempt accepts a stale response */
    bool tries_hint;          /* this attempt goes to req.addr, and the replicas have not been tried */
    bool is_looked_up;        /* the masters were asked for the replicas */
    bool is_submit;           /* this attempt has no id */
    bool offers_submit;       /* the response says that its server accepts such attempts */
    bool offers_lists;        /* the response says that its server accepts range lists for this volume */
    bool is_wanted;           /* the response is the requested one, not an error */
    bool has_reason;          /* the response has X-Dfs-Reason */
    bool lacks_copy;          /* that reason says that the replica's copy is missing or damaged */
    bool may_have_copy;       /* an attempt of this round has failed for another reason */
    bool is_lost;             /* every replica of this round has responded that its copy is missing or damaged */
    bool is_resumable, is_paused, has_crc;
    int rejected_rc;          /* why this response is not used although its status is right */
    int abort_rc;             /* the caller has ended the operation with this code */
    bool *ended;              /* while a callback runs that may cancel and free the operation: set if it does */
    uint32_t promised_crc, crc;
    uint64_t retry_after_ms;
    struct loop_timer timer, patience;
    union {
        struct master_assign assign;
        struct master_lookup lookup;
    } ask;
};

/* Returns 0 if done() will be called.  A negative code means that nothing was started, and op->error says why. */
int object_start(const struct object_client *c, struct object_op *op);
/* Ends the operation: done() is called with DFS_ECANCELLED before this returns, and no callback follows it.  Afterwards the client
 * holds no reference to the operation or its buffers, and object_continue() must not be called.  A write or delete that was sent
 * completely may still take effect; op->fid names it if op->addr is set.  Allowed inside head() and take(), and in callbacks of
 * other operations.  Does nothing if the operation is not running. */
void object_cancel(struct object_op *op);
/* Continues after take() or produce() has returned DFS_EAGAIN.  Allowed inside take(), and harmless at any other time. */
void object_resume(struct object_op *op);
/* Sets the time for which the current request may go without progress, from now on, unless it is paused. */
void object_set_timeout(struct object_op *op, uint32_t ms);
/* Delivers the result of locate() or has_volume().  May call done(). */
void object_continue(struct object_op *op, int rc);

/* Appends "key=value" to an assign_query, or to a query after its question mark, unless value is NULL or empty.  Nothing is
 * escaped, and what does not fit is truncated.  Any thread. */
void object_query_add(char *query, size_t cap, const char *key, const char *value);

#endif
