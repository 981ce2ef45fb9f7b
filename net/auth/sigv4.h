/* AWS Signature Version 4 as S3 uses it, for a client that signs and for a server that verifies.  Pure; any thread. */
#ifndef DFS_NET_AUTH_SIGV4_H
#define DFS_NET_AUTH_SIGV4_H

#include "net/auth/hmac.h"
#include "net/http/http_util.h"
#include "net/text/text_buffer.h"

#define SIGV4_ALGORITHM "AWS4-HMAC-SHA256"
#define SIGV4_UNSIGNED_PAYLOAD "UNSIGNED-PAYLOAD"
#define SIGV4_EMPTY_SHA256 "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
#define SIGV4_TIME_BYTES 16u /* "20130524T000000Z" */
#define SIGV4_DAY_BYTES 8u
#define SIGV4_HEX_BYTES 64u /* of a signature or a SHA-256 */
#define SIGV4_SCOPE_MAX 128u
#define SIGV4_SECRET_MAX 1024u

/* Times beyond the year 9999 are not supported. */
void sigv4_time_format(uint64_t unix_s, char out[SIGV4_TIME_BYTES + 1]);
/* From 1970 on.  DFS_EINVAL. */
int sigv4_time_parse(struct bytes text, uint64_t *unix_s);

/* ---- the canonical request ---- */

/* Appends decoded text in canonical encoding, which escapes all but letters, digits, "-._~" and, in a path, "/". */
void sigv4_append_encoded(struct text_buffer *t, struct bytes text, bool is_path);
/* Sorts decoded parameters in place, and appends them as a canonical query.  Returns false if a name occurs twice. */
bool sigv4_append_query(struct text_buffer *t, struct http_param *params, size_t count);
/* Appends "name:value\n".  The name is in lower case, and the value has no blanks around it. */
void sigv4_append_header(struct text_buffer *t, struct bytes name, struct bytes value);

/* ---- signatures ---- */

/* Derives the key for a scope such as "20130524/us-east-1/s3/aws4_request".  That takes five times as long as a signature, so
 * callers keep the key for its day.  DFS_ETOOBIG: the secret or the scope is above its limit. */
int sigv4_derive_key(struct hmac_key *key, struct bytes secret, struct bytes scope);

struct sigv4_signer {
    struct hmac_key key;
    struct bytes scope; /* the one that the key was derived for; borrowed */
    char time[SIGV4_TIME_BYTES + 1];
    char signature[SIGV4_HEX_BYTES + 1]; /* the latest, which the signature of the next chunk depends on */
};

/* Each of these sets s->signature. */
void sigv4_sign_request(struct sigv4_signer *s, struct bytes canonical_request);
void sigv4_sign_chunk(struct sigv4_signer *s, const uint8_t sha256[SHA256_DIGEST_LENGTH]);
/* The digest is that of the trailers, each as "name:value\n". */
void sigv4_sign_trailers(struct sigv4_signer *s, const uint8_t sha256[SHA256_DIGEST_LENGTH]);
/* The policy of a POST form, in base64. */
void sigv4_sign_policy(struct sigv4_signer *s, struct bytes policy);
/* Compares a signature with s->signature, in constant time. */
bool sigv4_matches(const struct sigv4_signer *s, struct bytes signature);

#endif
