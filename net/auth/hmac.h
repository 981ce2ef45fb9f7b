/* HMAC-SHA-256 under a key that is used again and again.  By libsodium, whose SHA-256 is plain C and costs a tenth of a small GET;
 * where the processor has instructions for it, these do the blocks.  Pure; any thread. */
#ifndef DFS_NET_AUTH_HMAC_H
#define DFS_NET_AUTH_HMAC_H

#include <sodium/crypto_auth_hmacsha256.h>
#include <stdint.h>

#include "needle/bytes.h"

#define HMAC_BYTES crypto_auth_hmacsha256_BYTES

/* keyed: as crypto_auth_hmacsha256_init() has left it. */
void hmac_of(const crypto_auth_hmacsha256_state *keyed, struct bytes text, uint8_t mac[HMAC_BYTES]);

#endif
