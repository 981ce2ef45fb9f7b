/* A wrapped key is encrypted like a chunk of 32 bytes, with a key that is derived from a random salt and is used only once. */
#include "gateway/s3/data/cipher.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <sodium.h>

#include "needle/err.h"
#include "net/sys/rand.h"

#define IV_BYTES 12u

/* Returns a context with the key, or NULL.  EVP_CIPHER_CTX_free() wipes it. */
static EVP_CIPHER_CTX *new_context(const struct s3_body_key *key, bool encrypts)
{
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();

    if (context != NULL && EVP_CipherInit_ex(context, EVP_aes_256_gcm(), NULL, key->bytes, NULL, encrypts) == 1)
        return context;
    EVP_CIPHER_CTX_free(context);
    ERR_clear_error();
    return NULL;
}

uint32_t cipher_frame_bytes(uint32_t size, uint32_t index)
{
    return (uint32_t)min_u64(size - index * FRAME_BYTES, FRAME_BYTES) + CIPHER_TAG_BYTES;
}

/* Encrypts or decrypts, as the context says. */
static bool transform_frame(EVP_CIPHER_CTX *context, uint64_t nonce, uint32_t size, uint32_t index, uint8_t *frame)
{
    int n = (int)(cipher_frame_bytes(size, index) - CIPHER_TAG_BYTES), written;
    bool encrypts = EVP_CIPHER_CTX_is_encrypting(context) == 1;
    uint8_t iv[IV_BYTES], associated[4], *tag = frame + n;

    be64_put(iv, nonce);
    be32_put(iv + 8, index);
    be32_put(associated, size);
    return EVP_CipherInit_ex(context, NULL, NULL, NULL, iv, -1) == 1 &&
           EVP_CipherUpdate(context, NULL, &written, associated, sizeof associated) == 1 &&
           EVP_CipherUpdate(context, frame, &written, frame, n) == 1 &&
           (encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, CIPHER_TAG_BYTES, tag) == 1) &&
           EVP_CipherFinal_ex(context, tag, &written) == 1 &&
           (!encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, CIPHER_TAG_BYTES, tag) == 1);
}

int cipher_encrypt_chunk(const struct s3_body_key *key, uint64_t nonce, char *buffer, uint32_t size)
{
    EVP_CIPHER_CTX *context = new_context(key, true);
    bool is_good = context != NULL;

    /* The last frame comes first, because each one moves up to make room for the tags before it. */
    for (uint32_t index = (size + FRAME_BYTES - 1) / FRAME_BYTES; is_good && index-- > 0;) {
        uint8_t *frame = (uint8_t *)buffer + (size_t)index * FRAME_STORED_BYTES;

        memmove(frame, buffer + (size_t)index * FRAME_BYTES, cipher_frame_bytes(size, index) - CIPHER_TAG_BYTES);
        is_good = transform_frame(context, nonce, size, index, frame);
    }
    EVP_CIPHER_CTX_free(context);
    return is_good ? 0 : DFS_ENOMEM;
}

int cipher_decrypt_frame(const struct s3_body_key *key, uint64_t nonce, uint32_t size, uint32_t index, char *frame)
{
    EVP_CIPHER_CTX *context = new_context(key, false);

    if (context == NULL)
        return DFS_ENOMEM;
    bool is_good = transform_frame(context, nonce, size, index, (uint8_t *)frame);
    EVP_CIPHER_CTX_free(context);
    if (!is_good)
        ERR_clear_error(); /* TLS on this thread would take the error for its own */
    return is_good ? 0 : DFS_ECORRUPT;
}

int cipher_wrap_key(const uint8_t wrapping[CIPHER_KEY_BYTES], const struct s3_body_key *key, uint8_t out[WRAPPED_KEY_BYTES])
{
    struct s3_body_key derived;

    rand_bytes(out, CIPHER_SALT_BYTES);
    crypto_auth_hmacsha256(derived.bytes, out, CIPHER_SALT_BYTES, wrapping);
    memcpy(out + CIPHER_SALT_BYTES, key->bytes, CIPHER_KEY_BYTES);

    int rc = cipher_encrypt_chunk(&derived, 0, (char *)out + CIPHER_SALT_BYTES, CIPHER_KEY_BYTES);
    sodium_memzero(&derived, sizeof derived);
    if (rc != 0)
        sodium_memzero(out, WRAPPED_KEY_BYTES);
    return rc;
}

int cipher_unwrap_key(const uint8_t wrapping[CIPHER_KEY_BYTES], struct bytes wrapped, struct s3_body_key *out)
{
    char frame[CIPHER_KEY_BYTES + CIPHER_TAG_BYTES];
    struct s3_body_key derived;

    if (wrapped.n != WRAPPED_KEY_BYTES)
        return DFS_ECORRUPT;
    crypto_auth_hmacsha256(derived.bytes, (const uint8_t *)wrapped.p, CIPHER_SALT_BYTES, wrapping);
    memcpy(frame, wrapped.p + CIPHER_SALT_BYTES, sizeof frame);

    int rc = cipher_decrypt_frame(&derived, 0, CIPHER_KEY_BYTES, 0, frame);
    if (rc == 0)
        memcpy(out->bytes, frame, CIPHER_KEY_BYTES);
    sodium_memzero(&derived, sizeof derived);
    sodium_memzero(frame, sizeof frame);
    return rc;
}
