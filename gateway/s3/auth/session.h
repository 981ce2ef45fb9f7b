/* Temporary credentials.  A session is not stored: its token holds everything, sealed with a key that all gateways share.
 * DESIGN.md has the format.  A session belongs to one thread at a time. */
#ifndef DFS_GATEWAY_S3_AUTH_SESSION_H
#define DFS_GATEWAY_S3_AUTH_SESSION_H

#include "gateway/s3/auth/policy.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/base/s3_options.h"
#include "gateway/service/arena.h"

#define SESSION_KEY_BYTES   32u
#define SESSION_KEY_PURPOSE "s3 session tokens" /* for partitions_keys_for() */
#define SESSION_POLICY_MAX  2048u
#define SESSION_NAME_MAX    64u
#define SESSION_SALT_BYTES  16u
#define SESSION_SECONDS_MAX 43200u
#define SESSION_TOKEN_MAX   4096u

/* An opened token. */
struct s3_session {
    struct bytes token;
    const S3__Session *content;
    struct policy *policy; /* NULL: the session has the rights of its parent */
    uint32_t keys_version; /* for the caller: that of the keys which have opened it */

    /* private */
    struct arena arena;
    uint32_t references;
    size_t parent_secret_bytes; /* 0: `secret` has not been derived yet */
    char parent_secret[S3_CREDENTIAL_MAX], secret[S3_SECRET_CHARS + 1];
};

/* The token, as text in the arena.  NULL: out of memory. */
char *session_seal(struct arena *a, const uint8_t key[SESSION_KEY_BYTES], const S3__Session *content);
/* The secret that belongs to a token with this content. */
void session_derive_secret(struct bytes token, const S3__Session *content, struct bytes parent_secret,
                           char out[S3_SECRET_CHARS + 1]);

/* Opens a token, whether or not it has expired.  The caller has one reference.  DFS_EINVAL: it was not sealed with this key, or
 * this release cannot enforce all of it.  DFS_ENOMEM. */
int session_open(const uint8_t key[SESSION_KEY_BYTES], struct bytes token, struct s3_session **out);
/* Adds a reference, and returns the session. */
struct s3_session *session_hold(struct s3_session *s);
/* Drops one.  NULL is allowed. */
void session_release(struct s3_session *s);
/* The secret of the session, valid until the next call.  It is derived only if the parent's secret has changed. */
struct bytes session_secret(struct s3_session *s, struct bytes parent_secret);

#endif
