/* What authentication keeps between requests: signing keys, parsed policies and opened sessions.  An entry is used only if it was
 * made from the very secret or text that the request has, so nothing is ever invalidated.  It also keeps a hint of which keys have
 * a right.  The gateway's loop. */
#ifndef DFS_GATEWAY_S3_AUTH_CACHE_H
#define DFS_GATEWAY_S3_AUTH_CACHE_H

#include "gateway/s3/auth/policy.h"
#include "gateway/s3/auth/session.h"
#include "net/auth/sigv4.h"
#include "net/pb/s3.pb-c.h"

struct s3_auth;

/* Like sigv4_derive_key(). */
int s3_auth_signing_key(struct s3_auth *a, struct bytes id, struct bytes secret, struct bytes scope, struct hmac_key *out);
/* The policy of a bucket that has one, valid until the next call.  NULL: this release cannot parse it, or memory has run out. */
const struct policy *s3_auth_policy(struct s3_auth *a, const S3__Bucket *bucket);
/* The same for a key that has one. */
const struct policy *s3_auth_key_policy(struct s3_auth *a, const S3__AccessKey *key);
/* The session with this temporary id and token, or NULL.  The cache keeps its reference. */
struct s3_session *s3_auth_find_session(struct s3_auth *a, struct bytes id, struct bytes token);
/* Takes over a reference. */
void s3_auth_keep_session(struct s3_auth *a, struct s3_session *session);
/* Remembers for s3_auth_rank_head() whether the key with that id has any right.  `key` is NULL if there is none. */
void s3_auth_note_key(struct s3_auth *a, struct bytes id, const S3__AccessKey *key);
/* An empty buffer, valid until the next call.  Reusing it saves an allocation for each request. */
struct text_buffer *s3_auth_scratch(struct s3_auth *a);

#endif
