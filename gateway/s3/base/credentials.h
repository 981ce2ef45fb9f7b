/* Generates the id and the secret of an access key, and checks those that an operator has chosen.  Any thread. */
#ifndef DFS_GATEWAY_S3_BASE_CREDENTIALS_H
#define DFS_GATEWAY_S3_BASE_CREDENTIALS_H

#include "needle/bytes.h"
#include "net/pb/s3.pb-c.h"

/* The lengths are those of AWS, which some clients check. */
#define S3_ID_CHARS 20u
#define S3_SECRET_CHARS 40u

#define S3_ADMIN_NAME "admin" /* of the key that a gateway stores at its start */
#define S3_KEY_NAME_RULE "1 to 64 letters, digits, '.', '_', '-', '@' and '+', of which the first is a letter or digit"
/* For the names of roles, targets and rules. */
#define S3_PLAIN_NAME_RULE "1 to 64 letters, digits, '.', '_' and '-', of which the first is a letter or digit"
#define S3_KEY_ID_RULE "1 to 128 bytes of UTF-8, without spaces, commas or control characters"
#define S3_SECRET_FILE_MAX 1024u
#define S3_KEY_EXPIRY_MAX_S UINT64_C(253402300799) /* the end of the year 9999 */

/* Only letters and digits, so that neither needs quoting in a shell or a URL. */
struct s3_credentials {
    char id[S3_ID_CHARS + 1], secret[S3_SECRET_CHARS + 1];
};

/* Generates a random id and secret. */
void s3_credentials_generate(struct s3_credentials *out);
/* Whether the key's id and secret have the form of generated ones. */
bool s3_key_looks_generated(const S3__AccessKey *key);

/* Releases up to 0.9.0 have stored *guards* after a secret, so that gateways which would ignore a restriction rejected the key.  A
 * guard is one character and S3_SECRET_CHARS random ones.  That of a key with terms begins with a carriage return, and is followed
 * by that of a key with a policy, which begins with a line feed. */
#define S3_GUARD_BYTES (1u + S3_SECRET_CHARS)
/* Whether the key has *terms*: it is disabled, expires, has a parent or has a user name. */
bool s3_key_has_terms(const S3__AccessKey *key);
/* The secret without its guards, as a view into the key. */
struct bytes s3_key_secret(const S3__AccessKey *key);
/* Whether the key's expiry has passed at that Unix time. */
bool s3_key_has_expired(const S3__AccessKey *key, uint64_t unix_s);
/* Whether the key is an admin's, or has a right, a policy or a parent. */
bool s3_key_has_rights(const S3__AccessKey *key);

/* "none", "read", "write" and "own", in the order of S3__Right, and NULL. */
extern const char *const s3_right_names[];
/* One of those, or "unknown". */
const char *s3_right_name(S3__Right right);

/* Whether the same signatures are valid for both. */
bool s3_has_same_credentials(const S3__AccessKey *a, const S3__AccessKey *b);
/* Whether two roles admit the same users.  An issuer's keys and certificates only verify those. */
bool s3_is_same_trust(const S3__Trust *a, const S3__Trust *b);
/* Whether storing one key in place of the other would change nothing. */
bool s3_is_same_key(const S3__AccessKey *a, const S3__AccessKey *b);

/* Whether the three rules above hold. */
bool s3_is_key_name(const char *name);
bool s3_is_plain_name(const char *name);
bool s3_is_key_id(const char *id);
/* NULL if the secret is valid.  Otherwise static text that continues a sentence about the secret, such as "is empty". */
const char *s3_secret_fault(struct bytes secret);
/* The same for the content of a file, from which it first removes the final line breaks. */
const char *s3_secret_file_fault(struct bytes *content);

#endif
