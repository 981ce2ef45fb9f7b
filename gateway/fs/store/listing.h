/* Reads the entries of a directory, for a List or ahead of their use.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_LISTING_H
#define DFS_GATEWAY_FS_STORE_LISTING_H

#include "gateway/fs/store/txn.h"

/* Serves the DirectoryRequest of a call, if it has one, before the call itself.  A damaged row only ends the entries early. */
int fs_serve_directory_request(struct fs_txn *t);
/* Gives the creator of a directory a lease on it, if it can use one.  Call it when the Create has succeeded. */
int fs_lease_new_directory(struct fs_txn *t);
/* Serves that List, whatever the call is. */
int fs_list(struct fs_txn *t, const Fs__List *list);
/* The call of net/pb/fs.proto. */
int fs_serve_list(struct fs_txn *t);

#endif
