/* The position of a user's undo names the next entry of the trash, which may be another tenant's.  So its time_ms, number and
 * until_number are encrypted, under a key that all gateways share.  Their tag takes the place of census_feed, which only a purge
 * uses.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_SEALED_POSITION_H
#define DFS_GATEWAY_FS_STORE_SEALED_POSITION_H

#include "gateway/fs/store/txn.h"

/* Encrypts it in place.  DFS_EUNAVAILABLE: this gateway does not know the key yet. */
int fs_position_seal(const struct fs_txn *t, Fs__Position *p);
/* Reverts that.  One without a tag stays as it is, because a command may choose where to begin.  EINVAL: the tag is wrong. */
int fs_position_unseal(const struct fs_txn *t, Fs__Position *p);

#endif
