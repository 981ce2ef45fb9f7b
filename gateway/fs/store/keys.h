/* The keys of a file system, and what a call with a key may do.  ../relay/DESIGN.md has the rules. */
#ifndef DFS_GATEWAY_FS_STORE_KEYS_H
#define DFS_GATEWAY_FS_STORE_KEYS_H

#include "gateway/fs/store/txn.h"

/* Sets the transaction's key.  DFS_EDENIED: there is no such key. */
int fs_key_load(struct fs_txn *t, uint64_t id);
/* Whether the transaction's key may make its call.  EPERM, EROFS, FS_REMOVED. */
int fs_key_check_call(const struct fs_txn *t);
/* Sets the proofs of the needles. */
void fs_key_prove_layout(const Fs__Key *key, Fs__Layout *layout);
/* For partition_service.admit_key().  The permit is the Key. */
int fs_key_admit(void *holder, struct map_txn *map, uint64_t id);
/* For partition_service.session_limit: twice the number of mounts that the key can have. */
uint32_t fs_key_session_limit(struct bytes permit);
/* For partition_service.removes_keys(). */
bool fs_request_removes_keys(struct bytes request);
/* Counts the keys of a file system of format 1, which has no counter for them. */
int fs_keys_count(struct fs_txn *t, uint32_t *out);
/* Deletes all keys of a subvolume that has its counters, but not their clients. */
int fs_keys_remove_of_subvolume(struct fs_txn *t, struct fs_subvolume *s);

/* The calls of net/pb/fs.proto. */
int fs_serve_add_key(struct fs_txn *t);
int fs_serve_list_keys(struct fs_txn *t);
int fs_serve_remove_key(struct fs_txn *t);

#endif
