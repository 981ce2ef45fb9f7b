/* What a request means to a policy in MinIO's dialect, which `dfs s3 import` gives to keys.  MinIO asks such a policy for other
 * actions than AWS does, and some of its decisions cannot be written with AWS's meaning.  DESIGN.md has the differences.  The
 * gateway's loop. */
#ifndef DFS_GATEWAY_S3_AUTH_MINIO_RULES_H
#define DFS_GATEWAY_S3_AUTH_MINIO_RULES_H

#include "gateway/s3/auth/policy_context.h"

/* The actions for which MinIO asks.  *q describes the access as AWS sees it, and is changed to the resource and the values that
 * MinIO sees. */
struct action_list minio_translate_access(const struct s3_request *r, const struct s3_access *a, struct policy_request *q);

#endif
