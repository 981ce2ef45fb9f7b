/* The keys from the cluster key file: one, or two during a rotation.  Their memory is excluded from core dumps.
 * net/auth/proof.h describes how a request proves that its sender has one.  Any thread, unless noted otherwise. */
#ifndef DFS_NET_KEYRING_H
#define DFS_NET_KEYRING_H

#include <stdint.h>

#include "needle/bytes.h"

#define KEYRING_KEYS_MAX 2u
#define KEYRING_KEY_BYTES 32u
#define KEYRING_TAG_BYTES 16u
#define KEYRING_ID_TEXT   sizeof "91c2-07be"

struct keyring {
    uint8_t keys[KEYRING_KEYS_MAX][KEYRING_KEY_BYTES]; /* the newer one first */
    uint32_t count;
};

/* Replaces the keys with a copy of these, of which there is at least one.  The first call is on the main thread.
 * DFS_ENOMEM. */
int keyring_set(const struct keyring *k);
/* Copies the keys, of which there must be one.  The caller wipes *out. */
void keyring_get(struct keyring *out);
/* How many of these keys are in use.  There must be a key. */
uint32_t keyring_count_shared(const struct keyring *k);
/* The number of keys, which is 0 without a key file.  Costs one atomic load. */
uint32_t keyring_count(void);
/* A number that changes with each keyring_set().  Costs one atomic load. */
uint32_t keyring_generation(void);
/* Keyed BLAKE2b of text, with the key at that index, or the last key if there are fewer.  There must be a key. */
void keyring_derive(uint32_t key, struct bytes text, uint8_t out[KEYRING_KEY_BYTES]);
/* Concatenates a shorter keyed BLAKE2b of text for each key, and returns the total length.  There must be a key. */
size_t keyring_tags(struct bytes text, uint8_t out[KEYRING_KEYS_MAX * KEYRING_TAG_BYTES]);

/* The public name of any key, by which operators and daemons compare keys.  Returns out. */
const char *keyring_id_of(const uint8_t key[KEYRING_KEY_BYTES], char out[KEYRING_ID_TEXT]);
/* The same for the key at that index, or the last key if there are fewer.  There must be a key. */
const char *keyring_id(uint32_t key, char out[KEYRING_ID_TEXT]);

/* Whether the cluster has generated the keys.  Otherwise the operator has configured them, or there are none. */
void keyring_set_generated(bool on);
bool keyring_is_generated(void);

/* cluster.optional: this process sends proofs, but still admits every caller that it would admit without a key file. */
void keyring_set_optional(bool on);
/* Whether there is a key, and it is not optional. */
bool keyring_enforced(void);

#endif
