/* The policies of buckets, keys and sessions.  One that could not be enforced exactly as written is rejected.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_AUTH_POLICY_H
#define DFS_GATEWAY_S3_AUTH_POLICY_H

#include <sys/socket.h>

#include "gateway/s3/auth/actions.h"
#include "net/pb/s3.pb-c.h"

#define POLICY_TEXT_MAX (20u * 1024u)
#define POLICY_WHY_MAX     272u
#define POLICY_ASSUME_ROLE "sts:AssumeRole"
#define POLICY_DIALECT     "Dialect" /* an element that only the policy of a key or a session may have */
#define POLICY_MINIO       "MinIO"   /* its only value: see minio_rules.h */
#define POLICY_IMPORTED_ID "imported-from-minio"
#define ANONYMOUS_ID "anonymous" /* aws:userid of a request without a signature */

struct policy;

/* Parses a new policy of a bucket, or with bucket == NULL that of a key or a session, which has no principals and may name any
 * bucket.  With out == NULL, it only validates it.  A valid text is UTF-8 without NUL.
 * DFS_EINVAL: `why` is a sentence for the client; DFS_ENOMEM. */
int policy_parse(struct bytes text, const char *bucket, struct policy **out, char why[POLICY_WHY_MAX]);
/* The same, but it also accepts what release 0.2.0 did: actions to which the resources or the conditions of their statement do not
 * apply.  An Allow does not grant such an action. */
int policy_parse_stored(struct bytes text, const char *bucket, struct policy **out, char why[POLICY_WHY_MAX]);
/* NULL is allowed. */
void policy_free(struct policy *p);

/* The condition keys that the policy tests. */
uint64_t policy_keys(const struct policy *p);
/* A sentence about a statement that is valid but does not do what it seems to, or NULL.  It lives as long as the policy. */
const char *policy_warning(const struct policy *p);
/* Whether the policy is public as AWS defines it: a statement allows something to "*", and no condition limits that statement to
 * fixed keys or to small networks.  A Deny does not change that. */
bool policy_is_public(const struct policy *p);
/* Whether it is in MinIO's dialect. */
bool policy_is_minio(const struct policy *p);
/* Whether it is in that dialect or has the Id POLICY_IMPORTED_ID, which marks the imported policy of a bucket. */
bool policy_is_imported(const struct policy *p);
/* Whether some statement is a Deny. */
bool policy_has_deny(const struct policy *p);
/* The latest second, up to `unix_s`, at whose start a condition on the time may have changed its result; 0 if there is none. */
uint64_t policy_last_turn_s(const struct policy *p, uint64_t unix_s);
/* The principals other than "*", from index 0 on; NULL after the last.  A name may come twice, and lives as long as the policy. */
const char *policy_principal(const struct policy *p, size_t index);

struct policy_tags {
    S3__Pair *const *v;
    size_t count;
};

struct policy_request {
    const char *principal, *principal_id; /* the name and the id of the signer's key; NULL if the request is anonymous */
    const char *user_name;                /* NULL, or what replaces both in aws:username and aws:userid */
    const char *session;                  /* the name of the signer's session, or NULL */
    const char *role_userid;              /* "ID:SESSION" if the signer is a role, which has no aws:username; otherwise NULL */
    bool is_named_as_key;                 /* only inside policy.c: the role has ${aws:username} nevertheless */
    const char *action;                   /* "s3:GetObject" */
    const char *bucket;                   /* "" for the list of buckets */
    const char *key;               /* "" for the bucket itself; NULL for an object that is not known yet */
    const struct sockaddr *source; /* aws:SourceIp, or NULL */
    struct policy_tags existing_tags, request_tags;
    /* Of the other condition keys; p == NULL if a key is absent.  Null and IfExists take an empty value for an absent one too.
     * Numbers are decimal, and dates are Unix time. */
    struct bytes values[CONDITION_KEYS];
    uint64_t default_keys; /* whose values are defaults, which Null and IfExists also take for absent */
    uint64_t extra_keys;   /* that apply although the action lacks them */
    uint64_t unknown_keys; /* whose values are not known yet */
    bool is_every_object;  /* with key == NULL: an Allow must cover all objects, and a Deny applies if it may cover one */
    bool must_be_named;    /* an Allow for "*" does not apply */
    bool is_minio;         /* it is described for a policy in MinIO's dialect */
    bool compares_bytes;   /* '?' is one byte, and the names of tags are case-sensitive */
};

#define POLICY_EXAMPLE_BYTES 1025u /* the longest key of an object, and a NUL */
/* Writes the key of an object of q->bucket for each resource of an Allow that names some after a slash, but at most `max`.  Returns
 * their number. */
size_t policy_examples(const struct policy *p, const struct policy_request *q, char (*out)[POLICY_EXAMPLE_BYTES], size_t max);

/* The values of aws:username and aws:userid for a key, or NULL. */
static inline const char *policy_user_name(const struct policy_request *q)
{
    return q->user_name != NULL ? q->user_name : q->principal;
}

static inline const char *policy_user_id(const struct policy_request *q)
{
    return q->user_name != NULL ? q->user_name : q->principal_id;
}

enum policy_effect { POLICY_SILENT, POLICY_ALLOW, POLICY_DENY };

/* A statement that denies outweighs all that allow.  Whatever is not known yet counts in the sender's favour, so such a request
 * must be evaluated again.  POLICY_ASSUME_ROLE is never allowed, and is denied by a statement that reaches beyond S3 in
 * both its actions and its resources.  Any other action that S3 does not define is denied. */
enum policy_effect policy_evaluate(const struct policy *p, const struct policy_request *request);

#endif
