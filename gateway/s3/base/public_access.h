/* What a bucket's ownership controls and public access block mean for its ACLs and its policy.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_BASE_PUBLIC_ACCESS_H
#define DFS_GATEWAY_S3_BASE_PUBLIC_ACCESS_H

#include "net/pb/s3.pb-c.h"

#define S3_PUBLIC_ACL_BLOCKED    "The bucket's public access block forbids public ACLs (BlockPublicAcls)."
#define S3_PUBLIC_POLICY_BLOCKED "The bucket's public access block forbids making it public (BlockPublicPolicy)."

/* The bucket's block.  If it has none, all switches are off. */
static inline S3__PublicAccessBlock s3_public_block(const S3__Bucket *b)
{
    return b->public_block != NULL ? *b->public_block : (S3__PublicAccessBlock)S3__PUBLIC_ACCESS_BLOCK__INIT;
}

static inline bool s3_acls_are_disabled(const S3__Bucket *b)
{
    return b->ownership == S3__OWNERSHIP__OWNER_ENFORCED;
}

/* What the stored ACL of the bucket, or of one of its objects, amounts to. */
static inline S3__Acl s3_effective_acl(const S3__Bucket *b, S3__Acl stored)
{
    return s3_acls_are_disabled(b) || s3_public_block(b).ignores_acls ? S3__ACL__PRIVATE : stored;
}

/* Whether `dfs s3 bucket -public` is in effect.  The block treats it as a public policy. */
static inline bool s3_serves_everybody(const S3__Bucket *b)
{
    return b->public_get && !s3_public_block(b).restricts_policy;
}

/* The owner that responses report for a version or an upload. */
static inline const char *s3_object_owner(const S3__Bucket *b, const S3__Object *object)
{
    return s3_acls_are_disabled(b) ? b->entry->owner : object->owner;
}

#endif
