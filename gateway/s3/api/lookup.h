/* Finds the version of an object that a request names, to read it or to change one of its attributes.  These functions follow the
 * conventions of request.h. */
#ifndef DFS_GATEWAY_S3_API_LOOKUP_H
#define DFS_GATEWAY_S3_API_LOOKUP_H

#include "gateway/s3/base/request.h"

struct s3_access;

/* Calls GetObject for the request's key and versionId.  `next` gets a result with an object, which the signer may read. */
void s3_look_up(struct s3_request *r, s3_result_step *next);
/* The same, with the other members of `get` as the caller has set them. */
void s3_look_up_parts(struct s3_request *r, S3__GetObject *get, s3_result_step *next);
/* Authorizes and calls SetObject for the request's key and versionId, and responds.  What `values` points to is in the arena. */
void s3_set_attribute(struct s3_request *r, S3__Attribute attribute, const S3__Object *values);

/* Whether the signer may learn that a key does not exist.  Others get AccessDenied for it. */
bool s3_may_list(const struct s3_request *r, const S3__Bucket *bucket, const char *key);
/* False if the key would be a file, and the signer gets AccessDenied whether it exists or not.  If only a public ACL could give
 * the right, it sets get->needs_public_acl.  `read` has no object. */
bool s3_may_look_up(const struct s3_request *r, const struct s3_access *read, S3__GetObject *get);

enum s3_verdict { S3_PROCEED, S3_NOT_MODIFIED, S3_CONDITION_FAILS };

/* Judges If-Match, If-None-Match, If-Modified-Since and If-Unmodified-Since, or their counterparts for the source of a copy. */
enum s3_verdict s3_read_conditions(const struct s3_request *r, const S3__Object *object, bool is_copy_source);

#endif
