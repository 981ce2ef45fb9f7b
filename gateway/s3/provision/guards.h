/* Tells where a declaration would take protection away from the data of a bucket.  A declaration is applied again at every start,
 * also an outdated one, and nobody is asked, so it may do less than a client with the same rights.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_PROVISION_GUARDS_H
#define DFS_GATEWAY_S3_PROVISION_GUARDS_H

#include <stdbool.h>

#include "net/pb/s3.pb-c.h"

/* Whether the declared lock is not in effect.  One that names no retention accepts any. */
bool s3_lock_differs(const S3__Bucket *stored, const S3__Bucket *wanted);
/* Why the setting must not change, as a static text; or NULL. */
const char *s3_objection_to_lock(const S3__Bucket *stored, const S3__Bucket *wanted);
const char *s3_objection_to_policy(const S3__Bucket *stored, const S3__Bucket *wanted);

enum s3_exposure { S3_EXPOSES_CURRENT = 1 << 0, S3_EXPOSES_NONCURRENT = 1 << 1 };

/* The kinds of versions that the rule may expire earlier than the bucket's stored rules do.  Uploads and lone delete markers are
 * not objects, and do not count. */
unsigned s3_rule_exposes(const S3__Bucket *stored, const S3__LifecycleRule *rule);

#endif
