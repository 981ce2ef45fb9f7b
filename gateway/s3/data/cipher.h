/* AES-256-GCM for the chunks of a body and for its key.  DESIGN.md has the formats.  Private to this directory; any thread. */
#ifndef DFS_GATEWAY_S3_DATA_CIPHER_H
#define DFS_GATEWAY_S3_DATA_CIPHER_H

#include <stdint.h>

#include "needle/bytes.h"

#define CIPHER_KEY_BYTES 32u
#define CIPHER_TAG_BYTES 16u
#define CIPHER_SALT_BYTES 16u
#define WRAPPED_KEY_BYTES (CIPHER_SALT_BYTES + CIPHER_KEY_BYTES + CIPHER_TAG_BYTES)
#define FRAME_BYTES (64u << 10) /* of content */
#define FRAME_STORED_BYTES (FRAME_BYTES + CIPHER_TAG_BYTES)

struct s3_body_key {
    uint8_t bytes[CIPHER_KEY_BYTES];
};

/* The size of the needle for a chunk with so much content. */
static inline uint32_t cipher_stored_bytes(uint32_t size)
{
    return size + (size + FRAME_BYTES - 1) / FRAME_BYTES * CIPHER_TAG_BYTES;
}

/* Encrypts `size` bytes in place.  The buffer has cipher_stored_bytes(size).  A key may see each nonce only once.  DFS_ENOMEM. */
int cipher_encrypt_chunk(const struct s3_body_key *key, uint64_t nonce, char *buffer, uint32_t size);
/* The stored size of a frame of a chunk with `size` bytes of content. */
uint32_t cipher_frame_bytes(uint32_t size, uint32_t index);
/* Decrypts that frame in place.  DFS_ECORRUPT: it is not authentic, and the buffer's content is useless.  DFS_ENOMEM. */
int cipher_decrypt_frame(const struct s3_body_key *key, uint64_t nonce, uint32_t size, uint32_t index, char *frame);

/* Encrypts a body's key with a customer's key or a master key.  DFS_ENOMEM. */
int cipher_wrap_key(const uint8_t wrapping[CIPHER_KEY_BYTES], const struct s3_body_key *key, uint8_t out[WRAPPED_KEY_BYTES]);
/* DFS_ECORRUPT: the wrapping key is another one, or the bytes are damaged.  DFS_ENOMEM. */
int cipher_unwrap_key(const uint8_t wrapping[CIPHER_KEY_BYTES], struct bytes wrapped, struct s3_body_key *out);

#endif
