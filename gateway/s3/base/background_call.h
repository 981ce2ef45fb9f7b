/* A call to a partition that belongs to no single request.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_BASE_BACKGROUND_CALL_H
#define DFS_GATEWAY_S3_BASE_BACKGROUND_CALL_H

#include "gateway/s3/base/bucket_call.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/gateway.h"
#include "gateway/service/arena.h"

struct background_outcome {
    int rc;             /* as for struct partition_call */
    const char *error;  /* with an rc other than 0 */
    S3__Result *result; /* with 0; it may hold an S3 error */
    struct arena arena; /* has the result.  To keep that, done() copies the arena and zeroes this member */
};

/* The caller owns it, zeroes it once, and sets `done`. */
struct background_call {
    /* Called once for each start, and never inside it.  It may free or restart the call. */
    void (*done)(struct background_call *c, struct background_outcome *outcome);

    /* private */
    struct bucket_call call;
    struct arena request;
};

/* Encodes the call at once.  Returns 0 if done() will be called.  DFS_ENOMEM. */
int background_call_start(struct background_call *c, struct s3_gateway *g, uint32_t partition, const S3__Call *call,
                          uint32_t timeout_ms);
/* The same for a call about a bucket's objects, which follows its binding.  The bucket is borrowed until the call ends. */
int background_call_start_in(struct background_call *c, struct s3_gateway *g, const S3__Bucket *bucket, const S3__Call *call,
                             uint32_t timeout_ms);
/* Ends the call without done(), if it is running. */
void background_call_cancel(struct background_call *c);

#endif
