/* Decides which leases a result grants, and which ones a change must wait for.  The conventions of txn.h apply. */
#ifndef DFS_GATEWAY_FS_STORE_LEASE_CHECKS_H
#define DFS_GATEWAY_FS_STORE_LEASE_CHECKS_H

#include "gateway/fs/store/txn.h"

/* Grants a lease on an inode of the result if the caller needs one, and returns its length in milliseconds, or 0. */
uint32_t fs_lease_grant_inode(struct fs_txn *t, const struct fs_node *n);
/* Has the call repeated after that time, and returns FS_LEASED.  A sender that does not know that error gets DFS_ESTALE, after
 * which it repeats all its calls with a backoff.  The functions below fail in this way. */
int fs_leases_wait(struct fs_txn *t, uint32_t wait_ms);
/* For a call whose result depends on the names in a directory of that subvolume: recalls another client's exclusive lease. */
int fs_leases_admit_directory(struct fs_txn *t, uint64_t directory, uint64_t subvolume);
/* The same for the lease under which another client may have changed this inode. */
int fs_leases_admit_inode(struct fs_txn *t, const struct fs_node *n);
/* Whether the change of the inode outdates what a kernel may have cached with a name. */
bool fs_change_breaks_name(const struct fs_node *n);
/* For a change that has written all its rows: recalls the leases that are in its way. */
int fs_leases_admit_change(struct fs_txn *t);

#endif
