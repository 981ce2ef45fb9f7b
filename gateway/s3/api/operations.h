/* The operations of S3 that the gateway implements.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_API_OPERATIONS_H
#define DFS_GATEWAY_S3_API_OPERATIONS_H

#include "gateway/s3/base/request.h"

extern const struct s3_operation s3_operations[];
extern const size_t s3_operation_count;

/* Responds that the admin API of MinIO is absent, and returns true, if the request has one of its paths.  Those are also objects of
 * a bucket called "minio", so it is for a request that comes from MinIO's client or fails anyway. */
bool s3_reject_minio_admin(struct s3_request *r);
/* Sets `operation` and `is_form` from the method, the target and the query.  Otherwise it responds, and returns false. */
bool s3_choose_operation(struct s3_request *r);

#endif
