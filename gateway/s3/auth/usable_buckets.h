/* Which buckets a key sees in ListBuckets because of its policy.  Whether some request passes all patterns and conditions is hard
 * to decide, so a few are tried: a list, and a read, a write and a delete of examples from the policy's resources.  A bucket is
 * thus never shown unless that policy lets the key use it.  The bucket's own policy is not looked up.  GetBucketLocation counts
 * only in MinIO's dialect, because policies for AWS often allow it on all buckets, and do not mean to reveal their names.
 * The request's loop. */
#ifndef DFS_GATEWAY_S3_AUTH_USABLE_BUCKETS_H
#define DFS_GATEWAY_S3_AUTH_USABLE_BUCKETS_H

#include "gateway/s3/base/request.h"

/* Whether the request's signer has a right to the bucket, or may use it by its policy.  Does not respond.  The calls for one
 * request share *denied_bytes, which is 0 at first and counts the work that was in vain.  Past a limit, no example is tried. */
bool s3_can_use_bucket(const struct s3_request *r, S3__BucketEntry *entry, size_t *denied_bytes);

#endif
