/* The retention and the legal hold of an object, in headers.  These functions follow the conventions of request.h. */
#ifndef DFS_GATEWAY_S3_API_LOCKS_H
#define DFS_GATEWAY_S3_API_LOCKS_H

#include "gateway/s3/base/request.h"

/* Gives a new object the locks of the request's x-amz-object-lock-* headers, if the signer may set them. */
bool s3_take_locks(struct s3_request *r, S3__Object *object);
/* Adds the same headers to a response, if the signer may read them. */
void s3_put_lock_headers(struct s3_request *r, const S3__Object *object);

#endif
