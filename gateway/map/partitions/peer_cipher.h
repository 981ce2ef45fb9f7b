/* XChaCha20-Poly1305, as the peer port uses it.  Pure; any thread. */
#ifndef DFS_GATEWAY_MAP_PARTITIONS_PEER_CIPHER_H
#define DFS_GATEWAY_MAP_PARTITIONS_PEER_CIPHER_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"

/* Both work in place on `bytes` bytes, below 2 GiB, which a tag of 16 bytes follows.  The nonce has 24 bytes, and the secret 32. */
void peer_cipher_seal(uint8_t *text, size_t bytes, struct bytes associated, const uint8_t *nonce, const uint8_t *secret);
/* Returns whether the text is authentic.  If not, it is undefined afterwards. */
bool peer_cipher_open(uint8_t *text, size_t bytes, struct bytes associated, const uint8_t *nonce, const uint8_t *secret);

#endif
