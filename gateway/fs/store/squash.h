/* The permissions of calls with a key that squashes.  ../relay/DESIGN.md says what the holder trusts. */
#ifndef DFS_GATEWAY_FS_STORE_SQUASH_H
#define DFS_GATEWAY_FS_STORE_SQUASH_H

#include "gateway/fs/store/txn.h"

/* Checks the call, and changes the owners and modes in it to those that the caller may give.  EACCES, EPERM, and the errors that
 * the call itself has for its inodes and names. */
int fs_squash_check_call(struct fs_txn *t);

#endif
