/* The keys of the cluster's key file, and the proof of them that goes with every request of a process that has them.
 *
 * The file has one key, or two during an exchange.  A proof is made with each, and is good when one of them is the receiver's:
 *
 *     hex digits of: Unix time (8 bytes), then for each key 16 bytes of keyed BLAKE2b over that time, the method and the target
 *
 * So no key travels, and a proof is of no use for another file or method, or later.  It does not cover the body: against those who
 * can listen in there is TLS.  The keys lie in memory that no core dump has.  Any thread, unless said otherwise. */
#ifndef DFS_NET_KEYRING_H
#define DFS_NET_KEYRING_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"

#define KEYRING_KEYS_MAX 2u
#define KEYRING_KEY_BYTES 32u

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

/* ---- proofs ---- */
#define PROOF_HEADER "x-dfs-proof"
#define PROOF_TEXT_MAX 81u /* with a closing zero */
#define PROOF_GOOD_S 300   /* to either side of the receiver's clock */
#define PROOF_GRPC BYTES_LIT("gRPC") /* stands for the method; the target is the call's path */

enum proof_verdict { PROOF_GOOD, PROOF_MISSING, PROOF_WRONG, PROOF_STALE };

/* Returns the length: 0 without keys.  target: path and query as they are sent. */
size_t proof_make(struct bytes method, struct bytes target, char out[PROOF_TEXT_MAX]);
/* PROOF_MISSING also when this process has no keys. */
enum proof_verdict proof_check(struct bytes proof, struct bytes method, struct bytes path, struct bytes query);

#endif
