/* Finds access keys and buckets, and caches them for a second.  What does not exist is not cached.  Each loop has a catalog. */
#ifndef DFS_GATEWAY_S3_BASE_CATALOG_H
#define DFS_GATEWAY_S3_BASE_CATALOG_H

#include "gateway/s3/base/request.h"

#define S3_CATALOG_TTL_MS 1000u
/* This long after a change has been acknowledged, no gateway uses the previous value.  The margin is for clocks that drift. */
#define S3_CATALOG_SETTLE_MS (S3_CATALOG_TTL_MS + 20u)

/* The catalog of g->main, if there is one, must outlive this one.  DFS_ENOMEM. */
int s3_catalog_new(struct s3_gateway *g, struct s3_catalog **out);
/* Lookups of keys wait for this call, so that none of them misses the admin key that the gateway stores at its start. */
void s3_catalog_open(struct s3_catalog *c);
/* Until then, lookups on all loops that have waited too long fail with the error for this cause. */
void s3_catalog_explain_wait(struct s3_catalog *c, const char *why);
/* After all requests have ended.  NULL is allowed. */
void s3_catalog_free(struct s3_catalog *c);

/* Both pass NULL if there is no such thing, and may call `next` before they return.  What they pass is valid as long as the
 * request. */
void s3_find_key(struct s3_request *r, const char *id, void (*next)(struct s3_request *r, const S3__AccessKey *key));
void s3_find_bucket(struct s3_request *r, const char *name, void (*next)(struct s3_request *r, const S3__Bucket *bucket));
/* The same for a caller whose state the request does not lead to. */
void s3_find_bucket_for(struct s3_request *r, const char *name, void (*next)(void *arg, const S3__Bucket *bucket), void *arg);

/* For a long request: fetches its bucket and key again if they have expired, so that a new limit applies to it. */
void s3_catalog_refresh_limits(const struct s3_request *r);

/* The request has changed its bucket, or its signer's rights.  Calls `next` once no gateway uses what it had cached before. */
void s3_catalog_changed(struct s3_request *r, s3_step *next);

#endif
