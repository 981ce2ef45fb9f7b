/* Bucket policies.  A policy that could not be enforced exactly as written is rejected.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_AUTH_POLICY_H
#define DFS_GATEWAY_S3_AUTH_POLICY_H

#include <sys/socket.h>

#include "needle/bytes.h"

#define POLICY_TEXT_MAX (20u * 1024u)
#define POLICY_WHY_MAX 256u

struct policy;

/* Parses the policy of a bucket.  With out == NULL, it only validates it.  A valid text is UTF-8 without NUL.
 * DFS_EINVAL: `why` is a sentence for the client; DFS_ENOMEM. */
int policy_parse(struct bytes text, const char *bucket, struct policy **out, char why[POLICY_WHY_MAX]);
/* NULL is allowed. */
void policy_free(struct policy *p);

struct policy_request {
    const char *principal;         /* the name of the signer's key; NULL if the request is anonymous */
    const char *action;            /* "s3:GetObject" */
    const char *bucket, *key;      /* the key is "" for the bucket itself */
    const char *prefix;            /* s3:prefix, or NULL */
    const struct sockaddr *source; /* aws:SourceIp */
    bool is_secure;                /* aws:SecureTransport */
};

enum policy_effect { POLICY_SILENT, POLICY_ALLOW, POLICY_DENY };

/* A statement that denies outweighs all that allow. */
enum policy_effect policy_evaluate(const struct policy *p, const struct policy_request *request);

#endif
