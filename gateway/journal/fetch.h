/* Reads a needle or a part of it into memory, under a retry policy of the cluster client.  The client's loop. */
#ifndef DFS_GATEWAY_JOURNAL_FETCH_H
#define DFS_GATEWAY_JOURNAL_FETCH_H

#include "net/client/object_client.h"
#include "net/http/http_workers.h"

struct fetch;

struct fetch_request {
    struct fid fid;
    const char *tenant; /* net/load/tenant.h; borrowed.  NULL: the collection */
    void *buffer; /* receives `length` bytes from `offset`, counted from the needle's start.  NULL: all of it goes to `needle` */
    uint32_t offset, length;
    bool is_unverified;   /* the server reads only the range */
    bool trusts_absence;  /* one up-to-date replica that lacks the needle is enough for DFS_ENOTFOUND */
    bool fails_if_denied; /* otherwise a missing key is waited out too */
    /* For a takeover: the server that has failed with the earlier holder may be among the cached locations, and cost a timeout. */
    bool looks_up_again;
    struct read_batch *batch; /* or NULL; as in struct object_request */
    uint32_t patience_ms; /* then it fails with DFS_EUNAVAILABLE; 0: never */
    /* May be NULL.  If a worker loop receives the range, it calls this with the filled buffer, also for a response that is then
     * rejected.  The rules of struct http_offload apply. */
    bool (*verify)(struct fetch *f);
    /* Once, never inside the start.  DFS_ENOTFOUND, DFS_ECORRUPT: on every replica.  DFS_EDENIED, DFS_EUNAVAILABLE. */
    void (*done)(struct fetch *f, int rc);
};

/* Zero it before its first use. */
struct fetch {
    struct fetch_request req;
    struct bytes needle; /* until the next start or release */
    struct object_op op; /* op.error: why the read has failed or is still waiting */
    bool is_verified;    /* after a success: verify() has accepted these bytes.  Otherwise the caller checks them itself */

    /* private */
    struct http_offload offload;
    struct sync_wait *awaited;
};

/* Starts the read that f->req describes. */
void journal_fetch_start(const struct object_client *c, struct fetch *f);
/* The waiting form (net/sys/await.h).  It sets req.done(). */
int journal_fetch_await(const struct object_client *c, struct fetch *f);
/* Ends the read without done() if it is running, and frees `needle`. */
void journal_fetch_release(struct fetch *f);

#endif
