/* Objects of a store: upload, overwrite, read and delete them, with the retries that this takes.  Start here when a program is to
 * use a store.
 *
 * A client belongs to a loop and its thread:
 *
 *   client = (struct object_client){.loop = loop, .timeout_ms = 10000, .retries = 1};
 *   object_client_open(&client, "10.0.0.1:9333,10.0.0.2:9333", false, NULL, error);
 *
 * An operation is a struct as well, zeroed at first and then used for one after the other:
 *
 *   op->req = (struct object_request){.kind = OBJECT_WRITE, .body = &content, .body_count = 1, .done = on_written};
 *   object_start(&client, op);      on_written(op, 0): it is stored, under op->fid
 *   op->req = (struct object_request){.kind = OBJECT_READ, .fid = op->fid, .take = on_bytes, .done = on_read};
 *   object_start(&client, op);      on_bytes(op, 0, ...) for each piece, then on_read(op, 0)
 *   op->req = (struct object_request){.kind = OBJECT_DELETE, .fid = op->fid, .done = on_deleted};
 *   object_start(&client, op);      on_deleted(op, 0)
 *
 *   object_client_close(&client);
 *
 * Whoever may wait needs no loop: sync_object() of sync_client.h takes the same struct.
 *
 * A write is done when a server has answered it with 2xx; a read when all bytes came that were promised, with the checksum that was
 * promised for them.
 *
 * What is tried again:
 * - A write that is refused (5xx, 429) or gets no answer goes to another volume, under another id; one for which the master has no
 *   volume asks for an id again.  When only the answer was lost, the content stays under the id that was given up, and nothing
 *   refers to it.
 * - The others ask each place of the volume, in an order by chance; the last one again when it says so (Retry-After).  When none
 *   of them did it, the masters are asked where the volume is, unless they were just now, and all is tried again.
 * - A response that is marked as stale is not the object.  The other replicas are asked, whatever `retries` says; if none has a
 *   current one, the read fails, unless the request has `allow_stale`.
 * - With several masters, what looks like the loss of a server (no response, a missing or stale replica) is tried at the other
 *   replicas and then again for up to MASTER_OUTAGE_MS, whatever `retries` says.
 * - What is wrong with the request itself is final: other 4xx, and a checksum that did not match what was sent. */
#ifndef DFS_NET_CLIENT_OBJECT_CLIENT_H
#define DFS_NET_CLIENT_OBJECT_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "needle/fid.h"
#include "net/addr.h"
#include "net/client/call_reason.h"
#include "net/client/master_client.h"
#include "net/http/http_client.h"
#include "net/sys/loop.h"

#define OBJECT_ERROR_MAX 640u
#define OBJECT_QUERY_MAX 96u
#define OBJECT_PAUSE_FIRST_MS 100u /* before a retry; doubled each time */
#define OBJECT_PAUSE_MAX_MS 2000u
#define OBJECT_OUTAGE_PAUSE_MS 200u

/* Nothing in it changes.  It outlives its operations. */
struct object_client {
    struct loop *loop;
    uint32_t timeout_ms; /* of one request to a server */
    /* How many more ids a write may have, and how many more times all places of an object are asked.  0: one server is asked, once,
     * as suits a measurement; but where it says Retry-After, all except a write wait for it. */
    uint32_t retries;
    /* Made by object_client_open(). */
    struct http_client *http;
    struct master_client *masters;
};

/* masters: comma list of host:port, borrowed until the end.  connections: NULL for what http_client_options_init() says; its loop
 * is set here.  Names are looked up, which blocks.  0, or a code with one line in error and nothing to close. */
int object_client_open(struct object_client *c, const char *masters, bool use_public_url,
                       const struct http_client_options *connections, char error[OBJECT_ERROR_MAX]);
/* On the loop's thread or after it has ended; no operation may be under way.  Nothing happens to a client that was not opened. */
void object_client_close(struct object_client *c);

enum object_kind {
    OBJECT_WRITE,     /* under a new id */
    OBJECT_OVERWRITE, /* under an id that is known */
    OBJECT_READ,
    OBJECT_DELETE,
};

struct object_op;

/* What is to be done.  What it points to stays until done(). */
struct object_request {
    enum object_kind kind;
    struct fid fid;           /* of all but a write */
    /* Who is asked first, when the caller knows; else NULL.  With a write, `fid` is then an id that an earlier one brought. */
    const struct addr *addr;
    const char *verb;         /* for error lines, "store": "cannot store 3,01..."; NULL: by its kind */
    /* Once, last, never inside object_start(): op->rc is 0, or why not.  May start *op again, or free it. */
    void (*done)(struct object_op *op, int rc);
    /* Whether nobody wants to wait for the end of an outage any more.  May be NULL. */
    bool (*is_stopped)(void);

    /* Of a write. */
    struct bytes assign_query; /* what the masters are to know: "collection=x&ttl=3d" */

    /* Of a write or overwrite. */
    struct bytes query;       /* with its question mark: "?fsync=true"; at most OBJECT_QUERY_MAX bytes */
    struct bytes headers;     /* "Content-Type: text/plain\r\n" */
    const struct bytes *body; /* pieces */
    uint32_t body_count;
    bool form;                /* the body is multipart/form-data */
    /* Where the content depends on the id: sets op->req.body, for op->fid, before each try.  Negative: the operation ends with
     * that.  May be NULL. */
    int (*fill)(struct object_op *op);

    /* Of a read. */
    uint64_t offset, length;  /* a range within the object; length 0: all of it */
    bool unchecked;           /* no checksum: the caller knows the content */
    bool allow_stale;         /* if no replica has a current response, accept a stale one and set op->is_stale */
    /* The head of an answer that has the object, once in each try.  May be NULL. */
    void (*head)(struct object_op *op, const struct http_head *head);
    /* The next bytes, `at` from the first that was asked for; never more than `length` in all.  At 0 again: another try has begun,
     * and what came before is void.  None of it is known to be right before done().  DFS_EAGAIN: all was taken, but no more is to
     * come until http_call_resume(op->call).  Other negative: the operation ends with that.  May be NULL. */
    int (*take)(struct object_op *op, uint64_t at, struct bytes in);
};

/* Zeroed before its first use; embedded in what wants the operation done. */
struct object_op {
    struct object_request req;

    /* What came of it, from done() until the next start. */
    int rc;                   /* DFS_ENOTFOUND: there is no such object; DFS_ENOVOLUME: no server has its volume just now;
                                 DFS_ESTALE: only a replica that may have missed writes has responded */
    char error[OBJECT_ERROR_MAX]; /* one line, when rc is not 0 */
    struct fid fid;
    const struct addr *addr;  /* who was asked last; NULL: nobody.  Valid as long as the masters' client */
    int status;               /* of the last answer; 0: none came */
    uint64_t id_count;        /* how many ids the last assign brought, `fid` and those behind it */
    uint64_t got_bytes;       /* of a read */
    bool is_stale;            /* the last response was marked as stale */
    uint32_t resends;         /* how often a request was sent again, to the same server or to another; assigns included */
    uint64_t elsewhere_ms;    /* a write was refused that another id may take after so long; 0: it was not */

    struct http_call *call;   /* for http_call_resume() */

    /* private */
    const struct object_client *client;
    const struct addr *places[MASTER_PLACES_MAX]; /* that this round has not asked yet */
    uint32_t place_count;
    uint32_t retries;         /* rounds after the first */
    uint64_t outage_ms;       /* when it first met one; 0 = it has not */
    const struct addr *stale_at; /* who has sent a stale response in this round; NULL: nobody */
    bool takes_stale;         /* this try is the last resort of allow_stale */
    bool is_gone;             /* a current replica has said that there is no such object */
    bool is_looked_up;        /* the masters were asked for the places */
    bool is_answer;           /* what comes is what was asked for, and no refusal */
    bool is_given_up;         /* by take() */
    bool has_crc;
    uint32_t promised_crc, crc;
    uint64_t retry_after_ms;
    char range[48];           /* "0-4095" */
    struct call_reason reason;
    struct loop_timer again;
    union {
        struct master_assign assign;
        struct master_lookup lookup;
    } ask;
};

/* Adds "key=value" to an assign_query, or to a query behind its question mark; nothing when value is NULL or empty.  Nothing is
 * escaped, and what does not fit is cut. */
void object_query_add(char *query, size_t cap, const char *key, const char *value);

/* 0: done() will be called.  Negative: not started, op->error says why. */
int object_start(const struct object_client *c, struct object_op *op);

#endif
