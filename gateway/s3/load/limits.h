/* Applies -rate and -iops of a request's bucket and key.  Only a request that has shown its right is charged, so that
 * strangers cannot use up a limit.  These functions follow the conventions of request.h.
 *
 * A limited body moves in steps of S3_LIMIT_STEP_BYTES, because clients give up after a few seconds of silence. */
#ifndef DFS_GATEWAY_S3_LOAD_LIMITS_H
#define DFS_GATEWAY_S3_LOAD_LIMITS_H

#include "gateway/s3/base/request.h"

#define S3_LIMIT_STEP_BYTES (64u << 10)

enum s3_admission {
    S3_ADMITTED,
    S3_DELAYED,  /* the step that was given runs later; it must authorize the request again */
    S3_REJECTED, /* with SlowDown, because the wait would be too long, or too many connections are waiting */
};

/* Charges one operation, and the first step of a body of at most `content_bytes`.  Once for each request. */
enum s3_admission s3_limits_admit(struct s3_request *r, uint64_t content_bytes, s3_step *delayed);
/* Whether -rate limits the body of a request that was admitted. */
bool s3_limits_pace(struct s3_request *r);
/* Returns how many of the `wanted` bytes, which is not 0, may move now.  After 0, resume() is called later, between s3_enter() and
 * s3_leave(), unless the request is freed first; it may have its response by then.  One wait at a time. */
size_t s3_limits_allow(struct s3_request *r, size_t wanted, void (*resume)(void *arg), void *arg);
/* The same without a wait, so it may return 0 although the limits would allow more. */
size_t s3_limits_credit(struct s3_request *r, size_t wanted);
/* Counts bytes that were allowed, and have moved. */
void s3_limits_spend(struct s3_request *r, size_t bytes);

#endif
