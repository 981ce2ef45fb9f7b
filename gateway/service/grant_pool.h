/* The grants that a writer has open.  It opens them ahead of use, hands out their ids, renews them, and returns them once nobody
 * holds one of their ids.  Each collection has its own grants and its own writer, so one that is full or offline
 * stops no other.  Wherever a collection is passed, NULL and "" mean the base collection of the service.
 * The loop of the writer's client. */
#ifndef DFS_GATEWAY_SERVICE_GRANT_POOL_H
#define DFS_GATEWAY_SERVICE_GRANT_POOL_H

#include <sys/queue.h>

#include "gateway/journal/stream.h"
#include "gateway/map/partitions/partitions.h"
#include "gateway/service/arena.h"
#include "gateway/service/failing_collections.h"
#include "net/pb/grants.pb-c.h"

#define GRANT_TROUBLE_LOG_MS 10000u /* between two messages about the same kind of failure */
#define GRANT_TARGETS_MAX    512u   /* twice the named collections that a cluster can have at one time */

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
    /* The base collection.  NULL or empty: it is not known yet. */
    const char *(*collection)(void *arg);
    /* Packs the service's call with whichever of the two messages is not NULL, as arena_pack() does. */
    struct bytes (*encode)(void *arg, Grants__OpenGrant *open, Grants__UpdateGrants *update, struct arena *a);
    /* Unpacks the response into the arena.  If the holder has rejected the call, it returns DFS_ENOSPC or DFS_EDENIED, which end
     * the waiting claims, or any other error, after which the pool tries again. */
    int (*decode)(void *arg, struct bytes response, struct arena *a, struct grant_result *out);
};

/* What a pool keeps for one collection. */
struct grant_target {
    struct writer *writer;

    /* private */
    struct grant_pool *pool;
    struct grant_supply *supplies[PARTITIONS_MAX]; /* NULL until the partition gets its first claim */
    struct write_stream stream;
    uint32_t holds;
    uint64_t released_ms;
    SLIST_ENTRY(grant_target) link;
};

/* Private.  See grant_pool_share_failures(). */
struct grant_pool_shared {
    struct failing_collections failures;
    _Atomic bool has_named;
};

struct grant_pool {
    struct writer *writer; /* of the base collection; the others take its client, tenant and own_host */
    bool uses_reserve;

    /* private */
    struct loop *loop;
    struct partitions *const *partitions;
    const struct grant_service *service;
    void *arg;
    struct grant_target base;
    SLIST_HEAD(, grant_target) targets; /* including the base */
    uint32_t named_count;
    struct grant_pool_shared *shared, own_shared;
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
    /* 0, DFS_ENOSPC if the collection is full, or DFS_EDENIED or DFS_EINVAL if the masters reject this process.
     * An outage is waited out until the claim is cancelled. */
    void (*done)(struct id_claim *c, int rc);

    struct granted_id id;

    /* private */
    struct grant_supply *waits_at;
    TAILQ_ENTRY(id_claim) link;
};

/* Everything is borrowed.  The writer has its client.  *partitions may be set later, but before the first claim. */
void grant_pool_init(struct grant_pool *p, struct writer *w, struct partitions *const *partitions,
                     const struct grant_service *service, void *arg);
/* Makes a failure or success that one of the two pools sees count in both.  The other one may be on another loop, and
 * must outlive the claims and writes of this one.  Before the first claim. */
void grant_pool_share_failures(struct grant_pool *p, struct grant_pool *other);
/* Lets the pool's needles take the reserve of a full store.  Only for a writer that frees more than it writes,
 * and before its first claim. */
void grant_pool_use_reserve(struct grant_pool *p);
/* Returns the grants that nobody holds, and calls stopped() within two seconds, never inside this call. */
void grant_pool_stop(struct grant_pool *p, void (*stopped)(void *arg), void *arg);
/* After all ids have been released.  The holders close the grants that are still open when they expire. */
void grant_pool_release(struct grant_pool *p);

/* The target for a collection, which stays valid until grant_target_release().  The name is copied.
 * NULL: out of memory, the name is too long, or GRANT_TARGETS_MAX others are in use. */
struct grant_target *grant_pool_hold_target(struct grant_pool *p, const char *collection);
/* After the holder's claim has ended.  Its ids stay valid.  Does nothing with NULL. */
void grant_target_release(struct grant_target *t);

/* Claims for that collection and partition will follow, for about so many bytes, or 0 if that is unknown. */
void grant_pool_prepare(struct grant_pool *p, const char *collection, uint32_t partition, uint64_t bytes);
/* Whether id_claim_start() for that collection and partition would return 0 now, or wait only for a wider stripe. */
bool grant_pool_has_id(struct grant_pool *p, const char *collection, uint32_t partition);
/* Whether writes to the collection are failing, and the pool also serves others, which they should not delay. */
bool grant_pool_fails_apart(struct grant_pool *p, const char *collection);
/* Whether writes to the collection are stalled (failing_collections.h), whatever else the pool serves. */
bool grant_pool_is_stalled(struct grant_pool *p, const char *collection);
/* Whether it, or a pool that shares its failures, has been asked for another collection than the base. */
static inline bool grant_pool_has_named(const struct grant_pool *p)
{
    return p->shared->has_named;
}
/* Sets c->id.  DFS_EAGAIN: done() will be called.  DFS_EINVAL, DFS_ENOMEM. */
int id_claim_start(struct grant_target *t, struct id_claim *c);
/* Ends the wait without done().  Does nothing if the claim is not waiting. */
void id_claim_cancel(struct id_claim *c);

/* The id has turned out to be unusable.  Its collection hands out no further id of that volume, nor of a silent server. */
void granted_id_failed(const struct granted_id *id);
/* Notes the result of a write under the id for its collection.  An error includes granted_id_failed(). */
void granted_id_note_write(const struct granted_id *id, int rc);
/* The id has been committed, or never will be.  Does nothing if there is no id. */
void granted_id_release(struct granted_id *id);

#endif
