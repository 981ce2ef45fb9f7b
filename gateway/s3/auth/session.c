#include "gateway/s3/auth/session.h"

#include <sodium.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/auth/hmac.h"
#include "net/sys/rand.h"

#define VERSION    1u
#define HEAD_BYTES (1u + crypto_aead_xchacha20poly1305_ietf_NPUBBYTES) /* the version and the nonce */
#define TAG_BYTES  crypto_aead_xchacha20poly1305_ietf_ABYTES
#define BASE64     sodium_base64_VARIANT_URLSAFE_NO_PADDING

char *session_seal(struct arena *a, const uint8_t key[SESSION_KEY_BYTES], const S3__Session *content)
{
    size_t plain_bytes = s3__session__get_packed_size(content), bytes = HEAD_BYTES + plain_bytes + TAG_BYTES;
    size_t text_bytes = sodium_base64_encoded_len(bytes, BASE64);
    uint8_t *sealed = arena_alloc(a, bytes);
    char *token = arena_alloc(a, text_bytes);

    if (sealed == NULL || token == NULL)
        return NULL;
    sealed[0] = VERSION;
    rand_bytes(sealed + 1, HEAD_BYTES - 1);
    s3__session__pack(content, sealed + HEAD_BYTES);
    crypto_aead_xchacha20poly1305_ietf_encrypt(sealed + HEAD_BYTES, NULL, sealed + HEAD_BYTES, plain_bytes, sealed, 1, NULL,
                                               sealed + 1, key);
    return sodium_bin2base64(token, text_bytes, sealed, bytes, BASE64);
}

/* A link shows the token, and an old backup has the secret of a role.  Only the current key reveals the salt. */
void session_derive_secret(struct bytes token, const S3__Session *content, struct bytes parent_secret,
                           char out[S3_SECRET_CHARS + 1])
{
    struct hmac_key key;
    uint8_t mac[HMAC_BYTES];

    hmac_key_init(&key, parent_secret);
    hmac_of(&key, content->salt.len != 0 ? bytes_of(content->salt.data, content->salt.len) : token, mac);
    sodium_bin2hex(out, S3_SECRET_CHARS + 1, mac, S3_SECRET_CHARS / 2);
    sodium_memzero(&key, sizeof key);
}

/* A field of a later release may be a restriction, so a token that has one is rejected. */
static int read_token(struct s3_session *s, const uint8_t key[SESSION_KEY_BYTES], struct bytes token)
{
    uint8_t sealed[SESSION_TOKEN_MAX], *body = sealed + HEAD_BYTES;
    char why[POLICY_WHY_MAX];
    size_t n;

    if (sodium_base642bin(sealed, sizeof sealed, token.p, token.n, NULL, &n, NULL, BASE64) != 0 || n < HEAD_BYTES + TAG_BYTES ||
        sealed[0] != VERSION ||
        crypto_aead_xchacha20poly1305_ietf_decrypt(body, NULL, NULL, body, n - HEAD_BYTES, sealed, 1, sealed + 1, key) != 0)
        return DFS_EINVAL;
    s->token = bytes_of(arena_text(&s->arena, token), token.n);
    s->content = arena_unpack(&s->arena, &s3__session__descriptor, bytes_of(body, n - HEAD_BYTES - TAG_BYTES));
    if (s->arena.failed)
        return DFS_ENOMEM;
    if (s->content == NULL || s->content->base.n_unknown_fields != 0)
        return DFS_EINVAL;
    return s->content->policy[0] != '\0' ? policy_parse(bytes_str(s->content->policy), NULL, &s->policy, why) : 0;
}

int session_open(const uint8_t key[SESSION_KEY_BYTES], struct bytes token, struct s3_session **out)
{
    struct s3_session *s = calloc(1, sizeof *s);

    if (s == NULL)
        return DFS_ENOMEM;
    s->references = 1;
    int rc = token.n != 0 && token.n <= SESSION_TOKEN_MAX ? read_token(s, key, token) : DFS_EINVAL;
    if (rc == 0)
        *out = s;
    else
        session_release(s);
    return rc;
}

struct s3_session *session_hold(struct s3_session *s)
{
    s->references++;
    return s;
}

void session_release(struct s3_session *s)
{
    if (s == NULL || --s->references != 0)
        return;
    policy_free(s->policy);
    arena_release(&s->arena);
    sodium_memzero(s, sizeof *s);
    free(s);
}

struct bytes session_secret(struct s3_session *s, struct bytes parent_secret)
{
    if (s->parent_secret_bytes == 0 || !bytes_eq(bytes_of(s->parent_secret, s->parent_secret_bytes), parent_secret)) {
        session_derive_secret(s->token, s->content, parent_secret, s->secret);
        s->parent_secret_bytes = parent_secret.n <= sizeof s->parent_secret ? parent_secret.n : 0;
        memcpy(s->parent_secret, parent_secret.p, s->parent_secret_bytes);
    }
    return bytes_of(s->secret, S3_SECRET_CHARS);
}
