/* What a request means to a policy in MinIO's dialect, which `dfs s3 import` gives to keys.  MinIO asks such a policy for other
 * actions than AWS does, and some of its decisions cannot be written with AWS's meaning.  DESIGN.md has the differences.  The
 * gateway's loop. */
#ifndef DFS_GATEWAY_S3_AUTH_MINIO_RULES_H
#define DFS_GATEWAY_S3_AUTH_MINIO_RULES_H

#include "gateway/s3/auth/policy_context.h"
#include "gateway/s3/base/metadata_rules.h"

/* The actions for which MinIO asks.  *q describes the access as AWS sees it, and is changed to the resource and the values that
 * MinIO sees. */
struct action_list minio_translate_access(const struct s3_request *r, const struct s3_access *a, struct policy_request *q);

/* MinIO's conditions see a request as it was sent, and not what it will do.  An imported policy must allow both. */
struct sent_request {
    /* private */
    struct http_params fields;
    S3__Pair tags[S3_OBJECT_TAGS_MAX], *tag_pointers[S3_OBJECT_TAGS_MAX];
    char lock_date[CONTEXT_NUMBER_MAX];
};

/* Whether that can matter to a policy that tests the condition keys `keys`. */
bool minio_may_differ(const struct s3_request *r, uint64_t keys);
/* Changes those keys of *q to the values that were sent, which point into *r and *sent.  False: the request has too many tags, or
 * memory is short.  The caller releases *sent in any case. */
bool minio_describe_as_sent(struct sent_request *sent, const struct s3_request *r, const struct s3_access *a, uint64_t keys,
                            struct policy_request *q);
void sent_request_release(struct sent_request *sent);

#endif
