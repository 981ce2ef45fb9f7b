/* Reads a needle or a part of it, and waits out outages.  A replica that does not respond costs about a second; that limit doubles
 * with each failure, so that a cluster which is only slow still gets its time.  Private to this directory; the client's loop. */
#ifndef DFS_GATEWAY_JOURNAL_FETCH_H
#define DFS_GATEWAY_JOURNAL_FETCH_H

#include "net/client/object_client.h"

struct fetch;

struct fetch_request {
    struct fid fid;
    void *buffer; /* receives `length` bytes from `offset`, counted from the needle's start.  NULL: all of it goes to `needle` */
    uint32_t offset, length;
    bool is_unverified;   /* the server reads only the range */
    bool trusts_absence;  /* one up-to-date replica that lacks the needle is enough for DFS_ENOTFOUND */
    bool fails_if_denied; /* otherwise a missing key is waited out too */
    /* For a takeover: the server that has failed with the earlier holder may be among the cached locations, and cost a timeout. */
    bool looks_up_again;
    uint32_t patience_ms; /* then it fails with DFS_EUNAVAILABLE; 0: never */
    /* Once, never inside the start.  DFS_ENOTFOUND, DFS_ECORRUPT: on every replica.  DFS_EDENIED, DFS_EUNAVAILABLE. */
    void (*done)(struct fetch *f, int rc);
};

/* Zero it before its first use. */
struct fetch {
    struct fetch_request req;
    struct bytes needle; /* until the next start or release */
    uint64_t started_ms;

    /* private */
    struct object_client client;
    struct object_op op;
    struct loop_timer timer;
    uint32_t failures;
    bool is_cancelling;
};

/* Starts the read that f->req describes. */
void journal_fetch_start(const struct object_client *c, struct fetch *f);
/* Ends the read without done() if it is running, and frees `needle`. */
void journal_fetch_release(struct fetch *f);
/* Why the read has failed or is still waiting; valid until it continues. */
const char *journal_fetch_error(const struct fetch *f);

#endif
