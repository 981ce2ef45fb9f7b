/* Describes an access to a policy: the sender, the resource and the values of the condition keys.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_AUTH_POLICY_CONTEXT_H
#define DFS_GATEWAY_S3_AUTH_POLICY_CONTEXT_H

#include "gateway/s3/auth/auth.h"
#include "gateway/s3/auth/policy.h"
#include "gateway/s3/auth/role_arn.h"
#include "gateway/s3/auth/session.h"

#define CONTEXT_NUMBER_MAX 24u
#define CONTEXT_SOURCE_MAX 4096u /* more than a bucket's name and a key, both percent-encoded */

/* The actions of one access.  None may be denied. */
struct action_list {
    const char *v[4];
    bool must_be_allowed[4];
    size_t count;
};

struct policy_context {
    struct policy_request request;
    char role_userid[S3_CREDENTIAL_MAX + SESSION_NAME_MAX + 2], principal_arn[sizeof ARN_OF_ROLE + S3_CREDENTIAL_MAX];

    /* private: the values that are not part of the HTTP request */
    char now[CONTEXT_NUMBER_MAX], lock_date[CONTEXT_NUMBER_MAX], lock_days[CONTEXT_NUMBER_MAX], version[CONTEXT_NUMBER_MAX];
    char signature_age[CONTEXT_NUMBER_MAX], copy_source[CONTEXT_SOURCE_MAX];
};

/* Sets all of c->request but the action and the source.  Only `keys` get values.  They point into *r, *a and *c. */
void policy_context_init(struct policy_context *c, const struct s3_request *r, const struct s3_access *a, uint64_t keys);

#endif
