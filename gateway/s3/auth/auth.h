/* Who has sent a request, and what that sender may do.  These functions follow the conventions of request.h. */
#ifndef DFS_GATEWAY_S3_AUTH_AUTH_H
#define DFS_GATEWAY_S3_AUTH_AUTH_H

#include "gateway/s3/base/request.h"

/* A loop's caches of signing keys and parsed policies.  The ranks of keys are those of `main`, if given.  DFS_ENOMEM. */
int s3_auth_new(struct s3_auth *main, struct s3_auth **out);
/* NULL is allowed. */
void s3_auth_free(struct s3_auth *a);
/* Ranks an unparsed head by whether the key that it names had a right when it was last used.  A form is doubtful, because its key
 * is in the body.  The rank proves nothing, and only decides which request is read first.  Any loop. */
enum head_rank s3_auth_rank_head(const struct s3_auth *a, struct bytes head);

/* Verifies the signature of a header, a link or a form, and sets signer, session, extra_headers, content_length and content_sha256.
 * For a form (is_form), it receives the fields before the file, checks the policy, and sets `key`.  A request to STS must have its
 * document already. */
void s3_authenticate(struct s3_request *r, s3_step *next);
/* The signature that it has verified (signature.h), or NULL if the request is anonymous.  Does not respond. */
const struct signature *s3_signature(const struct s3_request *r);
/* Looks up the signer again, if there is one, and rejects the request if its credentials have become invalid. */
void s3_authenticate_again(struct s3_request *r, s3_step *next);

/* For a request that has waited: does the same, looks up its bucket again, and repeats s3_preauthorize(). */
void s3_preauthorize_again(struct s3_request *r, s3_step *next);

struct s3_access {
    const char *action;        /* "s3:GetObject", also for a version */
    S3__Right right;
    const S3__Bucket *bucket;  /* NULL only inside rights.c: the request's bucket does not exist, or it names none */
    const char *key;           /* "" for the bucket itself; NULL for whichever object the sender may choose */
    const char *version;       /* the versionId, or NULL */
    const S3__Object *object;  /* the version that is read or changed, for its ACL and tags; NULL if there is none */
    const S3__Object *written; /* the ACL, tags and locks that the request sets, or the upload that it continues; or NULL */
    const char *prefix;        /* s3:prefix in a policy; NULL: that of the query */
    const char *delimiter;     /* the same for s3:delimiter */
    bool is_preliminary;       /* `object` and `written` are not known yet, so conditions on tags and locks favour the sender */
    bool is_every_object;      /* with key == NULL: the sender must be allowed to choose any object of the bucket */
    bool ignores_public;       /* what an ACL, a policy or -public grants to everybody does not count */
    bool counts_as_list;       /* only inside rights.c: MinIO's dialect takes this list of versions for one of objects */
};

/* Judges by the signer's rights, the canned ACLs, and the policies of the bucket, the key, and the session or service account. */
bool s3_allows(const struct s3_request *r, const struct s3_access *access);
/* The decision of s3_authorize_new_object().  Does not respond. */
bool s3_allows_new_object(const struct s3_request *r, const S3__Object *object);
/* Whether the signer's key has a policy, or the right to the request's bucket, whatever else applies.  Does not respond. */
bool s3_signer_has_right(const struct s3_request *r, S3__Right right);
/* Whether the signer has a policy in MinIO's dialect, or is a service account.  As in MinIO, it then gets no right by creating a
 * bucket, and the ACL of what it creates is ignored.  Does not respond. */
bool s3_follows_minio(const struct s3_request *r);
/* The action that a request needs instead if it names a version: a static text, or `action` itself.  Pure. */
const char *s3_action_for_version(const char *action);
/* For ListBuckets: whether the signer sees all buckets, and not only those to which it has a right.  Does not respond. */
bool s3_sees_all_buckets(const struct s3_request *r);
/* Whether the key has some right to the bucket with that id, apart from its policy.  Pure. */
bool s3_has_permit(const S3__AccessKey *key, uint64_t bucket);
/* False if the policy of the signer denies it every role, whomever that trusts.  Does not respond. */
bool s3_may_assume_roles(const struct s3_request *r);
/* Whether the signer may manage keys: see S3_FOR_ADMINS.  Does not respond. */
bool s3_signer_is_operator(const struct s3_request *r);

/* The following judge the request's own operation, bucket, key and versionId, and respond with AccessDenied. */

/* Rejects a sender who can have no right, whatever the body and the object turn out to be.  It calls no partition.  That is the
 * whole decision unless the operation is S3_SELF_AUTHORIZED, or its action has condition keys on tags or locks. */
bool s3_preauthorize(struct s3_request *r);
/* `object` and `written` are as in struct s3_access. */
bool s3_authorize(struct s3_request *r, const S3__Object *object, const S3__Object *written);
/* Whether s3_authorize() would also allow the request for every other key of the bucket.  Does not respond. */
bool s3_allows_every_key(const struct s3_request *r, const S3__Object *object, const S3__Object *written);
/* For a new object or upload, whose ACL, tags and locks also need their own actions. */
bool s3_authorize_new_object(struct s3_request *r, const S3__Object *object);
/* For a new bucket, whose settings need their own actions in the session's policy, and must not be denied by the key's. */
bool s3_authorize_new_bucket(struct s3_request *r, const S3__Bucket *settings);
/* Whether the decision may depend on the tags that the object has.  Does not respond. */
bool s3_needs_existing_tags(const struct s3_request *r);

#endif
