/* Writes one chunk durably under a granted id.  No id is written twice: after a failure the same bytes go to an id of another
 * grant.  The pool's loop. */
#ifndef DFS_GATEWAY_SERVICE_CHUNK_PUT_H
#define DFS_GATEWAY_SERVICE_CHUNK_PUT_H

#include "gateway/service/grant_pool.h"

/* Its owner zeroes it once. */
struct chunk_put {
    uint32_t partition;
    const char *collection; /* borrowed for the start; NULL or "": the base collection */
    struct bytes needle;    /* borrowed until done() */
    struct bytes headers;   /* likewise: further lines of the request, each with its CRLF */
    const char *tenant;     /* likewise; NULL: that of the pool's writer */
    bool has_crc;
    uint32_t crc;         /* the needle's CRC-32C */
    uint64_t date_s;      /* its modification time; 0: now */
    uint32_t patience_ms; /* for which an outage is waited out; 0: without a limit */
    /* May be NULL.  Called before each attempt is sent, also inside the start.  It may change the needle's bytes and `crc`.  If the
     * pool's client has workers (net/http/http_workers.h), it may run on one of them. */
    void (*prepare)(struct chunk_put *p, const struct fid *fid);
    /* Called once, and never inside the start.  With 0, the owner takes `id`.  It may start or free the put.  DFS_ENOSPC: the
     * collection is full, and chunk_put_trouble() says how.  DFS_EUNAVAILABLE: the patience has ended.
     * DFS_EDENIED, DFS_EINVAL: a server rejects this process.  DFS_ENOMEM. */
    void (*done)(struct chunk_put *p, int rc, struct granted_id id);

    /* private */
    struct grant_pool *pool;
    struct grant_target *target; /* NULL: the write is not running, or fails with DFS_ENOMEM */
    struct id_claim claim;
    struct writer_put put;
    uint32_t rejections; /* for lack of space */
};

/* Starts the write that the public members describe. */
void chunk_put_start(struct grant_pool *pool, struct chunk_put *p);
/* Ends the write without done().  Does nothing if it is not running. */
void chunk_put_cancel(struct chunk_put *p);
/* The last failure in the collection of the write.  Only inside done(), and valid until that starts a write. */
const char *chunk_put_trouble(const struct chunk_put *p);

#endif
