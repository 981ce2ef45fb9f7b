/* The keys of the cluster's key file: one, or two during a rotation.  They lie in memory that no core dump has.  Requests prove
 * them as net/auth/proof.h says.  Any thread, unless said otherwise. */
#ifndef DFS_NET_KEYRING_H
#define DFS_NET_KEYRING_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"

#define KEYRING_KEYS_MAX 2u
#define KEYRING_KEY_BYTES 32u
#define KEYRING_TAG_BYTES 16u

struct keyring {
    uint8_t keys[KEYRING_KEYS_MAX][KEYRING_KEY_BYTES]; /* the newer one first */
    uint32_t count;
};

/* Copies the keys, at least one, in place of those before.  Main thread.  DFS_ENOMEM. */
int keyring_set(const struct keyring *k);
/* How many keys this process has: 0 without a key file.  One load. */
uint32_t keyring_count(void);
/* Keyed BLAKE2b of text, by the key of that number, or by the last when there are fewer.  There must be one. */
void keyring_derive(uint32_t key, struct bytes text, uint8_t out[KEYRING_KEY_BYTES]);
/* A shorter keyed BLAKE2b of text for each key, one behind the other; returns their length.  There must be a key. */
size_t keyring_tags(struct bytes text, uint8_t out[KEYRING_KEYS_MAX * KEYRING_TAG_BYTES]);

/* cluster.optional: the key is proved to others, but whoever would get in without a key file still does. */
void keyring_set_optional(bool on);
/* Whether there is a key, and it is not optional. */
bool keyring_enforced(void);

#endif
