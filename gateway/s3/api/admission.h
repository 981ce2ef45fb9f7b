/* Rejects an upload before its body is read, if its condition or the bucket's quota would reject it afterwards.  That only saves
 * work: the holder judges both again when it commits the upload.  These functions follow the conventions of request.h. */
#ifndef DFS_GATEWAY_S3_API_ADMISSION_H
#define DFS_GATEWAY_S3_API_ADMISSION_H

#include "gateway/s3/base/request.h"

/* For an object of `bytes` under the request's key.  The size may be S3_LENGTH_UNKNOWN, and the conditions NULL. */
void s3_admit_object(struct s3_request *r, uint64_t bytes, const S3__Conditions *conditions, s3_step *next);
/* For a part that replaces one of `replaced_bytes`. */
void s3_admit_part(struct s3_request *r, uint64_t bytes, uint64_t replaced_bytes, s3_step *next);

#endif
