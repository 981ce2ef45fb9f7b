/* The requests with which the web UI manages keys, rights, quotas, public buckets and the trash.  gateway/s3/ui/DESIGN.md lists
 * them. */
#ifndef DFS_GATEWAY_S3_API_ADMIN_H
#define DFS_GATEWAY_S3_API_ADMIN_H

#include "gateway/s3/base/request.h"

/* They are not part of S3.  Those for admins have no action in policies. */
extern const struct s3_operation s3_admin_operations[];
extern const size_t s3_admin_operation_count;

#endif
