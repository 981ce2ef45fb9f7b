/* The calls by which a mount learns that its leases are wanted, and returns them.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_LEASE_NOTICES_H
#define DFS_GATEWAY_FS_STORE_LEASE_NOTICES_H

#include "gateway/fs/store/txn.h"

/* Ends the waits of the clients that have a notice with a number above `after`. */
void fs_lease_notices_signal(struct fs_txn *t, uint64_t after);

/* These serve the calls of the same names. */
int fs_serve_watch_leases(struct fs_txn *t);
int fs_serve_return_lease(struct fs_txn *t);

#endif
