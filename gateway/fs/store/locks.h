/* The locks of flock() and fcntl().  They are rows, so they survive a takeover.  Those of a client without a row do not count. */
#ifndef DFS_GATEWAY_FS_STORE_LOCKS_H
#define DFS_GATEWAY_FS_STORE_LOCKS_H

#include "gateway/fs/store/txn.h"

/* For so long a waiter leaves a free lock alone because of an earlier waiter that is still blocked.  Without a limit the order
 * could cause a deadlock, because the owner that blocks the earlier one may be waiting for the later one. */
#define FS_WAITER_YIELD_MS 2000u

/* The calls of net/pb/fs.proto. */
int fs_serve_test_lock(struct fs_txn *t);
int fs_serve_set_lock(struct fs_txn *t);

#endif
