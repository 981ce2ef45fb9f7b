/* Who has sent a request, and what that sender may do.  These functions follow the conventions of request.h. */
#ifndef DFS_GATEWAY_S3_AUTH_AUTH_H
#define DFS_GATEWAY_S3_AUTH_AUTH_H

#include "gateway/s3/base/request.h"

/* The gateway's caches of signing keys and parsed policies.  DFS_ENOMEM. */
int s3_auth_new(struct s3_auth **out);
/* NULL is allowed. */
void s3_auth_free(struct s3_auth *a);

/* Verifies the signature of a header, a link or a form, and sets signer, extra_headers, content_length and content_sha256.  For a
 * form (is_form), it receives the fields before the file, checks the policy, and sets `key`. */
void s3_authenticate(struct s3_request *r, s3_step *next);

struct s3_access {
    const char *action;       /* "s3:GetObject" */
    S3__Right right;
    const S3__Bucket *bucket;
    const char *key;          /* "" for the bucket itself */
    const S3__Object *object; /* for its ACL; NULL if it does not exist or was not read */
    const char *prefix;       /* s3:prefix in a policy; NULL: that of the query */
};

/* Judges by the signer's rights, the canned ACLs and the bucket's policy. */
bool s3_allows(const struct s3_request *r, const struct s3_access *access);
/* The same for the request's own operation, bucket and key, with the action for a version if it has a versionId.  Responds with
 * AccessDenied. */
bool s3_authorize(struct s3_request *r, const S3__Object *object);

#endif
