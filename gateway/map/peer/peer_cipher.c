/* Seals and opens short texts with libsodium, and long ones with OpenSSL.  OpenSSL's nonces are too short to be chosen at random,
 * so each long text has a key of its own, which is derived from the secret and the nonce. */
#include "gateway/map/peer/peer_cipher.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <sodium.h>
#include <sys/auxv.h>

#include "needle/check.h"
#include "needle/err.h"

#define IV_BYTES         12u
#define NONCE_REST_BYTES (PEER_NONCE_BYTES - crypto_core_hchacha20_INPUTBYTES)
#define AES_LABEL        "aes-gcm" /* with its NUL; no other key is derived from a text that begins so */

static_assert(PEER_SECRET_BYTES == crypto_aead_xchacha20poly1305_ietf_KEYBYTES &&
                  PEER_NONCE_BYTES == crypto_aead_xchacha20poly1305_ietf_NPUBBYTES &&
                  PEER_TAG_BYTES == crypto_aead_xchacha20poly1305_ietf_ABYTES,
              "the sizes are those of libsodium");

struct text_key {
    const EVP_CIPHER *cipher;
    uint8_t key[PEER_SECRET_BYTES];
    uint8_t iv[IV_BYTES];
};

bool peer_cipher_has_aes(void)
{
#if defined(__x86_64__)
    return __builtin_cpu_supports("aes") && __builtin_cpu_supports("pclmul");
#elif defined(__aarch64__)
    return (getauxval(AT_HWCAP) & (HWCAP_AES | HWCAP_PMULL)) == (HWCAP_AES | HWCAP_PMULL);
#else
    return false;
#endif
}

/* This is the definition of XChaCha20, so both libraries produce the same bytes. */
static void derive_chacha_key(const struct peer_cipher *c, struct text_key *out)
{
    *out = (struct text_key){.cipher = EVP_chacha20_poly1305()};
    crypto_core_hchacha20(out->key, c->nonce, c->secret, NULL);
    memcpy(out->iv + IV_BYTES - NONCE_REST_BYTES, c->nonce + crypto_core_hchacha20_INPUTBYTES, NONCE_REST_BYTES);
}

static void derive_aes_key(const struct peer_cipher *c, struct text_key *out)
{
    uint8_t input[sizeof AES_LABEL + PEER_NONCE_BYTES] = AES_LABEL;

    out->cipher = EVP_aes_256_gcm();
    memcpy(input + sizeof AES_LABEL, c->nonce, PEER_NONCE_BYTES);
    crypto_generichash(out->key, sizeof out->key, input, sizeof input, c->secret, PEER_SECRET_BYTES);
    memcpy(out->iv, c->nonce + PEER_NONCE_BYTES - IV_BYTES, IV_BYTES);
}

/* Sets *out to NULL if libsodium is to do the work, which it also does if OpenSSL is configured without ChaCha20.  DFS_ENOMEM. */
static int new_context(const struct peer_cipher *c, size_t bytes, bool encrypts, EVP_CIPHER_CTX **out)
{
    struct text_key k;
    int written;

    *out = NULL;
    if (bytes < PEER_LONG_TEXT_BYTES)
        return 0;
    if (c->uses_aes)
        derive_aes_key(c, &k);
    else
        derive_chacha_key(c, &k);
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
    bool is_ready = context != NULL && EVP_CipherInit_ex(context, k.cipher, NULL, k.key, k.iv, encrypts) == 1 &&
                    EVP_CipherUpdate(context, NULL, &written, c->associated, (int)c->associated_bytes) == 1;

    sodium_memzero(&k, sizeof k);
    if (is_ready) {
        *out = context;
        return 0;
    }
    EVP_CIPHER_CTX_free(context);
    ERR_clear_error();
    return c->uses_aes ? DFS_ENOMEM : 0;
}

static bool transform(EVP_CIPHER_CTX *context, const struct bytes *pieces, size_t count, uint8_t *out)
{
    int written;

    for (size_t i = 0; i < count; i++) {
        if (pieces[i].n == 0)
            continue;
        if (EVP_CipherUpdate(context, out, &written, (const uint8_t *)pieces[i].p, (int)pieces[i].n) != 1)
            return false;
        out += written;
    }
    return EVP_CipherFinal_ex(context, out, &written) == 1;
}

static void gather(const struct bytes *pieces, size_t count, uint8_t *out)
{
    for (size_t i = 0; i < count; i++) {
        if (pieces[i].n != 0 && pieces[i].p != (const char *)out)
            memcpy(out, pieces[i].p, pieces[i].n);
        out += pieces[i].n;
    }
}

int peer_cipher_seal(const struct peer_cipher *c, const struct bytes *pieces, size_t count, uint8_t *out)
{
    EVP_CIPHER_CTX *context;
    size_t bytes = 0;

    for (size_t i = 0; i < count; i++)
        bytes += pieces[i].n;
    int rc = new_context(c, bytes, true, &context);
    if (rc != 0)
        return rc;
    if (context == NULL) {
        gather(pieces, count, out);
        crypto_aead_xchacha20poly1305_ietf_encrypt(out, NULL, out, bytes, c->associated, c->associated_bytes, NULL, c->nonce,
                                                   c->secret);
        return 0;
    }
    bool is_sealed = transform(context, pieces, count, out) &&
                     EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, PEER_TAG_BYTES, out + bytes) == 1;

    CHECK(is_sealed); /* these steps allocate nothing */
    EVP_CIPHER_CTX_free(context);
    return 0;
}

int peer_cipher_open(const struct peer_cipher *c, uint8_t *text, size_t bytes)
{
    struct bytes whole = bytes_of(text, bytes);
    EVP_CIPHER_CTX *context;
    int rc = new_context(c, bytes, false, &context);

    if (rc != 0)
        return rc;
    if (context == NULL) {
        rc = crypto_aead_xchacha20poly1305_ietf_decrypt_detached(text, NULL, text, bytes, text + bytes, c->associated,
                                                                 c->associated_bytes, c->nonce, c->secret);
        return rc == 0 ? 0 : DFS_EDENIED;
    }
    bool is_authentic = EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, PEER_TAG_BYTES, text + bytes) == 1 &&
                        transform(context, &whole, 1, text);

    EVP_CIPHER_CTX_free(context);
    ERR_clear_error();
    return is_authentic ? 0 : DFS_EDENIED;
}
