/* JSON Web Tokens (RFC 7519) in the form that SeaweedFS uses: signed by HS256, with the claims "fid" and "exp".  Four claims of
 * our own narrow a token, "count", "read", "cm" and "chunks"; SeaweedFS ignores them.  Pure; any thread. */
#ifndef DFS_NET_AUTH_JWT_H
#define DFS_NET_AUTH_JWT_H

#include <stddef.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "needle/fid.h"
#include "net/auth/hmac.h"

#define JWT_TEXT_MAX  288u /* of a token that we sign, with its terminator */
#define JWT_TAKEN_MAX 4096u /* of one that we verify */
#define JWT_NEVER UINT64_MAX

enum jwt_verdict {
    JWT_GOOD,
    JWT_MISSING,
    JWT_MALFORMED,
    JWT_BAD_ALGORITHM,
    JWT_BAD_SIGNATURE,
    JWT_EXPIRED,
    JWT_EARLY,
    JWT_OTHER_FILE,
    JWT_READ_ONLY,
    JWT_NO_MANIFEST,
};

struct jwt_claims {
    char fid[FID_TEXT_MAX]; /* as spelled, since SeaweedFS compares texts; "" when there is none, or it is too long */
    uint64_t expires_s;     /* Unix time, or JWT_NEVER */
    uint64_t not_before_s;  /* read, never written */
    uint64_t issued_s, doubt_s; /* "iat" and "doubt" (credential_time.h); 0: absent.  They are written if they fit. */
    uint64_t count;         /* how many ids it covers, from fid on; 0: absent */
    bool read_only;
    bool no_manifest; /* "cm":false */
    bool no_chunks;   /* "chunks":false */
};

/* Writes the null-terminated token and returns its length.  claims->fid must not need JSON escaping. */
size_t jwt_sign(const struct hmac_key *key, const struct jwt_claims *claims, char out[JWT_TEXT_MAX]);

/* Checks that one of the keys signed the token, which may be any bytes, and that it is valid at now_s.  *out is set with
 * JWT_GOOD, JWT_EXPIRED and JWT_EARLY.  The caller decides what the claims allow. */
enum jwt_verdict jwt_verify(const struct hmac_key *keys, size_t key_count, struct bytes token, uint64_t now_s,
                            struct jwt_claims *out);
/* The last step of that: JWT_GOOD, JWT_EXPIRED or JWT_EARLY. */
enum jwt_verdict jwt_check_dates(const struct jwt_claims *claims, uint64_t now_s);

#endif
