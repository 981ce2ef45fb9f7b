/* Uses libcrypto's low-level calls, because a token is checked on every request.  Unlike EVP_MAC, they need no provider, no
 * allocation and no per-thread context, they cannot fail, and the key stays in memory that the caller protects. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include "net/auth/hmac.h"

#include <sodium.h>
#include <string.h>

#define HASH_STACK_BYTES 2048u /* more than SHA256_Update() uses */

static void start_with_key(SHA256_CTX *hash, struct bytes key, uint8_t pad)
{
    uint8_t block[SHA256_CBLOCK];

    for (size_t i = 0; i < sizeof block; i++)
        block[i] = pad ^ (i < key.n ? (uint8_t)key.p[i] : 0);
    SHA256_Init(hash);
    SHA256_Update(hash, block, sizeof block);
    explicit_bzero(block, sizeof block);
}

/* `hash` is a copy, and hashing overwrites the secret state in it. */
static void finish(SHA256_CTX hash, struct bytes text, uint8_t out[HMAC_BYTES])
{
    SHA256_Update(&hash, text.p, text.n);
    SHA256_Final(out, &hash);
}

void hmac_key_init(struct hmac_key *key, struct bytes secret)
{
    uint8_t digest[HMAC_BYTES];

    if (secret.n > SHA256_CBLOCK) {
        SHA256_Init(&key->inner);
        SHA256_Update(&key->inner, secret.p, secret.n);
        SHA256_Final(digest, &key->inner);
        secret = bytes_of(digest, sizeof digest);
    }
    start_with_key(&key->inner, secret, 0x36);
    start_with_key(&key->outer, secret, 0x5c);
    explicit_bzero(digest, sizeof digest);
    sodium_stackzero(HASH_STACK_BYTES); /* without the SHA extensions, libcrypto leaves the words of the last block there */
}

void hmac_of(const struct hmac_key *key, struct bytes text, uint8_t mac[HMAC_BYTES])
{
    finish(key->inner, text, mac);
    finish(key->outer, bytes_of(mac, HMAC_BYTES), mac);
}
