/* HMAC-SHA-256 (RFC 2104) with a long-lived key, on libcrypto's SHA-256.  Pure; any thread. */
#ifndef DFS_NET_AUTH_HMAC_H
#define DFS_NET_AUTH_HMAC_H

#include <openssl/sha.h>
#include <stdint.h>

#include "needle/bytes.h"

#define HMAC_BYTES SHA256_DIGEST_LENGTH

/* The hash states after the padded key, which saves two of the five SHA-256 blocks of a token.  As secret as the key itself. */
struct hmac_key {
    SHA256_CTX inner, outer;
};

/* The secret may have any length.  There is nothing to release. */
void hmac_key_init(struct hmac_key *key, struct bytes secret);
void hmac_of(const struct hmac_key *key, struct bytes text, uint8_t mac[HMAC_BYTES]);

#endif
