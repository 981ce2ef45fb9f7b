/* OpenSSL is faster than libsodium for a long text, but has only the short nonces of ChaCha20-Poly1305.  XChaCha20 is
 * that cipher under a key that HChaCha20 derives from the front of the nonce, so both libraries produce the same bytes. */
#include "gateway/map/partitions/peer_cipher.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <sodium.h>

#include "needle/check.h"

#define TAG_BYTES         ((int)crypto_aead_xchacha20poly1305_ietf_ABYTES)
#define NONCE_REST_BYTES  (crypto_aead_xchacha20poly1305_ietf_NPUBBYTES - crypto_core_hchacha20_INPUTBYTES)
#define OPENSSL_BYTES_MIN (16u << 10) /* for less, its setup costs more than it saves */

/* Returns NULL if libsodium is to do the work: the text is short, memory is, or OpenSSL is configured without this cipher. */
static EVP_CIPHER_CTX *new_context(size_t bytes, struct bytes associated, const uint8_t *nonce, const uint8_t *secret,
                                   bool encrypts)
{
    uint8_t key[crypto_core_hchacha20_OUTPUTBYTES];
    uint8_t short_nonce[crypto_aead_chacha20poly1305_ietf_NPUBBYTES] = {0};
    int written;

    if (bytes < OPENSSL_BYTES_MIN)
        return NULL;
    crypto_core_hchacha20(key, nonce, secret, NULL);
    memcpy(short_nonce + sizeof short_nonce - NONCE_REST_BYTES, nonce + crypto_core_hchacha20_INPUTBYTES, NONCE_REST_BYTES);
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
    bool is_ready = context != NULL && EVP_CipherInit_ex(context, EVP_chacha20_poly1305(), NULL, key, short_nonce, encrypts) == 1 &&
                    EVP_CipherUpdate(context, NULL, &written, (const uint8_t *)associated.p, (int)associated.n) == 1;

    sodium_memzero(key, sizeof key);
    if (is_ready)
        return context;
    EVP_CIPHER_CTX_free(context);
    ERR_clear_error();
    return NULL;
}

static bool transform(EVP_CIPHER_CTX *context, uint8_t *text, size_t bytes)
{
    int written;

    return EVP_CipherUpdate(context, text, &written, text, (int)bytes) == 1 &&
           EVP_CipherFinal_ex(context, text + bytes, &written) == 1;
}

void peer_cipher_seal(uint8_t *text, size_t bytes, struct bytes associated, const uint8_t *nonce, const uint8_t *secret)
{
    EVP_CIPHER_CTX *context = new_context(bytes, associated, nonce, secret, true);

    if (context == NULL) {
        crypto_aead_xchacha20poly1305_ietf_encrypt(text, NULL, text, bytes, (const uint8_t *)associated.p, associated.n, NULL,
                                                   nonce, secret);
        return;
    }
    bool is_sealed =
        transform(context, text, bytes) && EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, TAG_BYTES, text + bytes) == 1;

    CHECK(is_sealed); /* these steps allocate nothing */
    EVP_CIPHER_CTX_free(context);
}

bool peer_cipher_open(uint8_t *text, size_t bytes, struct bytes associated, const uint8_t *nonce, const uint8_t *secret)
{
    EVP_CIPHER_CTX *context = new_context(bytes, associated, nonce, secret, false);

    if (context == NULL)
        return crypto_aead_xchacha20poly1305_ietf_decrypt_detached(text, NULL, text, bytes, text + bytes,
                                                                   (const uint8_t *)associated.p, associated.n, nonce, secret) == 0;
    bool is_authentic =
        EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, TAG_BYTES, text + bytes) == 1 && transform(context, text, bytes);

    EVP_CIPHER_CTX_free(context);
    ERR_clear_error();
    return is_authentic;
}
