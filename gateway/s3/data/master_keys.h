/* The keys of -keyFile, which wrap the keys of bodies under SSE-S3.  DESIGN.md has the format.  Private to this directory. */
#ifndef DFS_GATEWAY_S3_DATA_MASTER_KEYS_H
#define DFS_GATEWAY_S3_DATA_MASTER_KEYS_H

#include "gateway/s3/data/cipher.h"

#define MASTER_KEYS_MAX 100u
#define MASTER_KEY_ID_BYTES 8u

/* Zeroed, it has no key. */
struct master_keys {
    struct master_key {
        uint8_t bytes[CIPHER_KEY_BYTES];
        uint8_t id[MASTER_KEY_ID_BYTES];
    } *keys; /* in the order of the file; their memory is locked, and excluded from core dumps */
    uint32_t count;
};

/* Blocks, and logs the cause of an error.  DFS_EINVAL, DFS_ENOMEM.  The keys must be released in either case. */
int master_keys_read(struct master_keys *k, const char *path);
/* Wipes the keys. */
void master_keys_release(struct master_keys *k);
/* NULL if there is no key with that id. */
const struct master_key *master_keys_find(const struct master_keys *k, struct bytes id);

#endif
