/* XChaCha20-Poly1305 and AES-256-GCM, as the peer port uses them.  DESIGN.md gives the reasons.  Pure; any thread. */
#ifndef DFS_GATEWAY_MAP_PEER_PEER_CIPHER_H
#define DFS_GATEWAY_MAP_PEER_PEER_CIPHER_H

#include <stdint.h>

#include "needle/bytes.h"

#define PEER_SECRET_BYTES    32u
#define PEER_NONCE_BYTES     24u
#define PEER_TAG_BYTES       16u
/* A shorter text always has XChaCha20-Poly1305, because OpenSSL's setup costs more than it saves.  This is part of the protocol. */
#define PEER_LONG_TEXT_BYTES (16u << 10)

/* How one text is sealed.  A text is shorter than 2 GiB, and its tag follows it. */
struct peer_cipher {
    const uint8_t *secret;
    uint8_t nonce[PEER_NONCE_BYTES];
    uint8_t associated[64];
    size_t associated_bytes;
    bool uses_aes; /* if the text is long */
};

/* Whether this CPU has instructions for AES-GCM.  Without them it is the slower cipher, and its time may depend on the key. */
bool peer_cipher_has_aes(void);
/* Encrypts the pieces as one text to `out`.  Each is either at its place in `out` already, or outside it.  DFS_ENOMEM. */
int peer_cipher_seal(const struct peer_cipher *c, const struct bytes *pieces, size_t count, uint8_t *out);
/* Decrypts in place.  DFS_EDENIED: the text is not authentic, and is undefined afterwards.  DFS_ENOMEM. */
int peer_cipher_open(const struct peer_cipher *c, uint8_t *text, size_t bytes);

#endif
