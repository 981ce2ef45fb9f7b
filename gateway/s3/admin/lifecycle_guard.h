/* Finds out whether new lifecycle rules would delete objects that a bucket already has.  caller.h has the errors. */
#ifndef DFS_GATEWAY_S3_ADMIN_LIFECYCLE_GUARD_H
#define DFS_GATEWAY_S3_ADMIN_LIFECYCLE_GUARD_H

#include "gateway/s3/admin/caller.h"

/* Sets *out if the wanted rule with this index may expire an object of the bucket earlier than its stored rules do.  `stored` has
 * the bucket and its usage. */
int s3_admin_rule_exposes(struct s3_caller c, const S3__Result *stored, const S3__Bucket *wanted, size_t index, bool *out);

#endif
