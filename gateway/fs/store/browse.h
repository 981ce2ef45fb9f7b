/* Reading a snapshot under a user's permissions.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_BROWSE_H
#define DFS_GATEWAY_FS_STORE_BROWSE_H

#include "gateway/fs/store/txn.h"

/* The call of net/pb/fs.proto. */
int fs_serve_browse(struct fs_txn *t);

#endif
