/* Where one loop writes the needles of buckets that have a binding: a pool of grants for each file system, and for a second what
 * its holder has said about a subvolume.  Private to this directory.  The functions that take a request follow the conventions of
 * request.h, and its bucket has a binding. */
#ifndef DFS_GATEWAY_S3_DATA_FILE_TARGETS_H
#define DFS_GATEWAY_S3_DATA_FILE_TARGETS_H

#include "gateway/s3/base/request.h"
#include "gateway/service/grant_pool.h"

struct file_targets {
    /* private */
    struct s3_gateway *gateway;
    SLIST_HEAD(, file_system_target) file_systems;
    uint32_t stopping_pools;
    void (*stopped)(void *arg);
    void *stopped_arg;
};

/* Its pointers are valid as long as the request. */
struct file_target {
    struct grant_pool *grants;
    const char *collection;
    uint64_t quota_left_bytes; /* UINT64_MAX if there is no quota */
};

/* Allocates nothing yet. */
void file_targets_init(struct file_targets *t, struct s3_gateway *g);
/* Like grant_pool_stop() for all of its pools and the other one. */
void file_targets_stop_with(struct file_targets *t, struct grant_pool *other, void (*stopped)(void *arg), void *arg);
/* After the requests have ended, and before the gateway's file_systems are freed. */
void file_targets_release(struct file_targets *t);

/* Whether the loop has recently written to a file system. */
static inline bool file_targets_are_used(const struct file_targets *t)
{
    return !SLIST_EMPTY(&t->file_systems);
}

/* Finds the target for the request's bucket.  Unless that is to be exact, `next` may be called before this returns.  It uses the
 * request's `receiver`.  The request keeps the pool until it ends, so a cleanup that releases ids must be added later. */
void file_targets_find(struct file_targets *t, struct s3_request *r, bool is_exact,
                       void (*next)(struct s3_request *r, const struct file_target *target, void *arg), void *arg);

#endif
