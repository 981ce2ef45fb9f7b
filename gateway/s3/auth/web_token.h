/* The tokens of OIDC issuers (RFC 7519), and the sets of keys that verify them (RFC 7517).  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_AUTH_WEB_TOKEN_H
#define DFS_GATEWAY_S3_AUTH_WEB_TOKEN_H

#include "gateway/s3/auth/verdict.h"
#include "gateway/service/arena.h"
#include "net/pb/s3.pb-c.h"

#define WEB_TOKEN_MAX    20000u
#define KEY_SET_TEXT_MAX (256u << 10)
#define KEY_SET_KEYS_MAX 100u
#define ISSUER_CA_MAX    (256u << 10)

#define WEB_TOKEN_CLAIM_RULE "1 to 512 bytes of UTF-8 without control characters"

/* Whether a role may trust this issuer, audience or subject, by that rule. */
bool web_token_is_claim(const char *text);
/* Why no keys can be fetched from this issuer, as a static text; or NULL. */
const char *web_token_issuer_fault(const char *issuer);

struct key_set {
    S3__PublicKey **v;
    size_t count;
};

/* Reads the public keys for RSA and ECDSA into the arena, and skips all others.  Returns NULL if there is at least one, and
 * otherwise a static text that continues a sentence about the set, such as "is not JSON".  *out is also set if the only fault is
 * that no key is usable. */
const char *key_set_parse(struct arena *a, struct bytes text, struct key_set *out);
/* Whether a key has this id. */
bool key_set_has(struct key_set keys, const char *id);

/* What a token claims.  Everything points into the token or the arena. */
struct web_token {
    struct bytes signed_text, signature;
    const struct web_algorithm *algorithm;
    const char *key_id; /* or "" */
    const char *issuer, *subject;
    const char **audiences; /* those of aud, and that of azp */
    size_t audience_count;
    double begins_s, expires_s;
};

/* Reads a token without verifying it.  Addresses and keys in its header are ignored. */
struct verdict web_token_parse(struct arena *a, struct bytes text, struct web_token *out);
/* Checks that one of the keys has signed the token, that it is valid now, and that the role trusts its claims. */
struct verdict web_token_verify(const struct web_token *t, struct key_set keys, const S3__Trust *trust, uint64_t now_s);

#endif
