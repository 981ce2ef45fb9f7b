/* A right to all buckets, also to future ones, is stored as the key's policy.  So it needs no new row, and every gateway that knows
 * the policies of keys enforces it.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_PROVISION_ALL_BUCKETS_H
#define DFS_GATEWAY_S3_PROVISION_ALL_BUCKETS_H

#include "gateway/service/arena.h"
#include "net/pb/s3.pb-c.h"

/* The policy that allows in every bucket what the right allows in one; "" for none.  NULL: out of memory. */
char *s3_all_buckets_policy(struct arena *a, S3__Right right);
/* Whether that function has written the policy, perhaps in a release with other operations.  One to which an operator has added a
 * condition or a statement is the operator's own. */
bool s3_is_all_buckets_policy(const char *policy);

#endif
