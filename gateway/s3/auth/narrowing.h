/* Takes from earlier rules of access what later ones no longer give, for the end of a declaration and for restores.  Pure; any
 * thread. */
#ifndef DFS_GATEWAY_S3_AUTH_NARROWING_H
#define DFS_GATEWAY_S3_AUTH_NARROWING_H

#include "gateway/service/arena.h"
#include "net/pb/s3.pb-c.h"

/* A policy with each Deny of the two, and each Allow that both have.  "" stands for no policy.  If that changes nothing, `policy`
 * itself is returned.  NULL: out of memory. */
char *policy_narrow(struct arena *a, char *policy, const char *limit);

enum bucket_narrowing { NARROWED_PUBLIC = 1 << 0, NARROWED_ACL = 1 << 1, NARROWED_POLICY = 1 << 2, NARROWED_GUARDS = 1 << 3 };

/* Changes the settings so that they give no access which `limit` does not give.  The guards are the public access block, disabled
 * ACLs, and the switch for the trash.  Returns what has changed, or DFS_ENOMEM. */
int bucket_narrow(struct arena *a, S3__Bucket *bucket, const S3__Bucket *limit);

#endif
