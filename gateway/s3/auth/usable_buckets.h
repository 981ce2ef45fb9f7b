/* Which buckets a key sees in ListBuckets because of its policy.  Whether some request passes all patterns and conditions is hard
 * to decide, so a few are tried: a list, and a read, a write and a delete of examples from the policy's resources.  A bucket is
 * thus never shown unless the key can use it.  The bucket's own settings are not looked up.  The request's loop. */
#ifndef DFS_GATEWAY_S3_AUTH_USABLE_BUCKETS_H
#define DFS_GATEWAY_S3_AUTH_USABLE_BUCKETS_H

#include "gateway/s3/base/request.h"

/* Whether the request's signer has a right to the bucket, or may use it by its policy.  Does not respond. */
bool s3_can_use_bucket(const struct s3_request *r, S3__BucketEntry *entry);

#endif
