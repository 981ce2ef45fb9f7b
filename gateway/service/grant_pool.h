/* The grants that a writer has open.  It opens them ahead of use, hands out their ids, renews them, and returns them once nobody
 * holds one of their ids.  The loop of the writer's client. */
#ifndef DFS_GATEWAY_SERVICE_GRANT_POOL_H
#define DFS_GATEWAY_SERVICE_GRANT_POOL_H

#include <sys/queue.h>

#include "gateway/journal/stream.h"
#include "gateway/map/partitions/partitions.h"
#include "gateway/service/arena.h"
#include "net/pb/grants.pb-c.h"

#define GRANT_TROUBLE_LOG_MS 10000u /* between two messages about the same kind of failure */

/* What the holder has responded to an OpenGrant or an UpdateGrants. */
struct grant_result {
    uint64_t id;
    const uint64_t *closed;
    size_t closed_count;
    const char *rejection; /* with an error: its cause, or NULL */
};

/* What the pool needs to know about the service. */
struct grant_service {
    const char *name;  /* "S3", for messages */
    const char *chunk; /* "an S3 chunk" */
    /* The collection for new needles.  NULL or empty: it is not known yet. */
    const char *(*collection)(void *arg);
    /* Packs the service's call with whichever of the two messages is not NULL, as arena_pack() does. */
    struct bytes (*encode)(void *arg, Grants__OpenGrant *open, Grants__UpdateGrants *update, struct arena *a);
    /* Unpacks the response into the arena.  If the holder has rejected the call, it returns DFS_ENOSPC or DFS_EDENIED, which end
     * the waiting claims, or any other error, after which the pool tries again. */
    int (*decode)(void *arg, struct bytes response, struct arena *a, struct grant_result *out);
};

struct grant_pool {
    struct writer *writer;
    bool uses_reserve;

    /* private */
    struct loop *loop;
    struct partitions *const *partitions;
    const struct grant_service *service;
    void *arg;
    struct grant_supply *supplies[PARTITIONS_MAX]; /* NULL until the partition gets its first claim */
    struct write_stream stream;
    void (*stopped)(void *arg);
    void *stopped_arg;
    uint64_t stop_by_ms; /* 0: the pool is not stopping */
    struct loop_timer stop_timer;
};

/* An id that has never been written.  Its grant stays open until granted_id_release(). */
struct granted_id {
    struct open_grant *grant; /* NULL: there is no id */
    uint64_t grant_id;
    struct fid fid;
    const struct addr *server;
};

/* The request for one id.  Its owner zeroes it once. */
struct id_claim {
    uint32_t partition;
    uint32_t bytes; /* of the needle */
    /* 0, DFS_ENOSPC if the store is full, or DFS_EDENIED or DFS_EINVAL if the masters reject this process.  An outage is waited out
     * until the claim is cancelled. */
    void (*done)(struct id_claim *c, int rc);

    struct granted_id id;

    /* private */
    struct grant_supply *waits_at;
    TAILQ_ENTRY(id_claim) link;
};

/* Everything is borrowed.  The writer has its client.  *partitions may be set later, but before the first claim. */
void grant_pool_init(struct grant_pool *p, struct writer *w, struct partitions *const *partitions,
                     const struct grant_service *service, void *arg);
/* Lets the pool's needles take the reserve of a full store.  Only for a writer that frees more than it writes. */
void grant_pool_use_reserve(struct grant_pool *p);
/* Returns the grants that nobody holds, and calls stopped() within two seconds, never inside this call. */
void grant_pool_stop(struct grant_pool *p, void (*stopped)(void *arg), void *arg);
/* After all ids have been released.  The holders close the grants that are still open when they expire. */
void grant_pool_release(struct grant_pool *p);

/* A claim for that partition will follow. */
void grant_pool_prepare(struct grant_pool *p, uint32_t partition);
/* Whether id_claim_start() for that partition would return 0 now, or wait only for a wider stripe. */
bool grant_pool_has_id(const struct grant_pool *p, uint32_t partition);
/* Sets c->id.  DFS_EAGAIN: done() will be called.  DFS_EINVAL, DFS_ENOMEM. */
int id_claim_start(struct grant_pool *p, struct id_claim *c);
/* Ends the wait without done().  Does nothing if the claim is not waiting. */
void id_claim_cancel(struct id_claim *c);

/* A write under the id has failed, so no further id of its volume is handed out; nor of its server, if that has not responded. */
void granted_id_failed(const struct granted_id *id, bool is_server_lost);
/* The id has been committed, or never will be.  Does nothing if there is no id. */
void granted_id_release(struct granted_id *id);

#endif
