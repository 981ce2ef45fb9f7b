/* A sealed token has a byte with which no position begins, a nonce, and the position under XChaCha20-Poly1305. */
#include "gateway/s3/api/trash_token.h"

#include <sodium.h>

#include "net/sys/rand.h"

#define KEY_PURPOSE "s3 trash tokens"
#define SEALED      1u
#define HEAD_BYTES  (1 + (size_t)crypto_aead_xchacha20poly1305_ietf_NPUBBYTES)
#define TAG_BYTES   ((size_t)crypto_aead_xchacha20poly1305_ietf_ABYTES)

static bool seal(struct s3_request *r, struct bytes *token)
{
    uint8_t *sealed = s3_alloc(r, HEAD_BYTES + token->n + TAG_BYTES);
    struct partitions_keys keys;

    if (sealed == NULL)
        return false;
    if (!partitions_keys_for(r->gateway->partitions, KEY_PURPOSE, &keys))
        return s3_fail(r, S3_SERVICE_UNAVAILABLE);
    sealed[0] = SEALED;
    rand_bytes(sealed + 1, HEAD_BYTES - 1);
    crypto_aead_xchacha20poly1305_ietf_encrypt(sealed + HEAD_BYTES, NULL, (const uint8_t *)token->p, token->n, NULL, 0, NULL,
                                               sealed + 1, keys.current);
    sodium_memzero(&keys, sizeof keys);
    *token = bytes_of(sealed, HEAD_BYTES + token->n + TAG_BYTES);
    return true;
}

static bool opens_with(const uint8_t *key, struct bytes token, uint8_t *out)
{
    const uint8_t *p = (const uint8_t *)token.p;

    return crypto_aead_xchacha20poly1305_ietf_decrypt(out, NULL, NULL, p + HEAD_BYTES, token.n - HEAD_BYTES, NULL, 0, p + 1, key) ==
           0;
}

static bool unseal(struct s3_request *r, struct bytes *token)
{
    uint8_t *position = s3_alloc(r, token->n);
    struct partitions_keys keys;

    if (position == NULL)
        return false;
    if (!partitions_keys_for(r->gateway->partitions, KEY_PURPOSE, &keys))
        return s3_fail(r, S3_SERVICE_UNAVAILABLE);
    bool is_open = token->n > HEAD_BYTES + TAG_BYTES &&
                   (opens_with(keys.current, *token, position) || opens_with(keys.other, *token, position));
    sodium_memzero(&keys, sizeof keys);
    if (!is_open)
        return s3_failf(r, S3_INVALID_ARGUMENT, TRASH_TOKEN_INVALID);
    *token = bytes_of(position, token->n - HEAD_BYTES - TAG_BYTES);
    return true;
}

char *trash_token_write(struct s3_request *r, struct bytes position, bool is_sealed)
{
    if (is_sealed && !seal(r, &position))
        return NULL;
    char *text = s3_alloc(r, 2 * position.n + 1);

    return text != NULL ? sodium_bin2hex(text, 2 * position.n + 1, (const uint8_t *)position.p, position.n) : NULL;
}

bool trash_token_read(struct s3_request *r, struct bytes *position, bool *is_sealed)
{
    struct bytes text = bytes_str(s3_param(r, "continuation-token"));
    uint8_t *decoded = s3_alloc(r, text.n + 1);
    size_t bytes = 0;

    if (decoded == NULL)
        return false;
    if (text.n != 0 && sodium_hex2bin(decoded, text.n, text.p, text.n, NULL, &bytes, NULL) != 0)
        return s3_failf(r, S3_INVALID_ARGUMENT, TRASH_TOKEN_INVALID);
    *position = bytes_of(decoded, bytes);
    *is_sealed = decoded[0] == SEALED;
    return !*is_sealed || unseal(r, position);
}
