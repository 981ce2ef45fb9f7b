/* The holder's part of -rate, -iops and `dfs top`.  It counts the calls of each mount for its tenant, and holds the contents that
 * travel inside calls to the limit.  The relay does the same for needles.  The holder's loop. */
#ifndef DFS_GATEWAY_FS_STORE_LIMITS_H
#define DFS_GATEWAY_FS_STORE_LIMITS_H

#include "gateway/fs/store/txn.h"
#include "net/load/rate_limit.h"

/* Passes the subvolume's limit to its queue. */
void fs_limit_apply(const struct fs_txn *t, const Fs__Subvolume *row);
/* The same for the subvolume of a permit, if it has one, which also gets the limit. */
int fs_limit_add_to_permit(struct fs_txn *t, Fs__Key *permit);

/* Finds the tenant and the limit of the call's client, which stays in that subvolume, or for 0 in none. */
int fs_limit_enter(struct fs_txn *t, uint64_t subvolume);
/* The limit to which the call's client is held; it is not set if there is none. */
struct rate_limit fs_limit_of(const struct fs_txn *t);
/* Whether a further transfer of that client would wait. */
bool fs_limit_is_reached(const struct fs_txn *t);

/* These note the contents that the call moves for an inode.  FS_LIMITED, but only for the first ones of a transaction, and
 * never for a backlog, whose period is recalled instead. */
int fs_limit_admit_read(struct fs_txn *t, uint64_t inode, const Fs__Layout *layout);
int fs_limit_admit_write(struct fs_txn *t, uint64_t inode, Fs__Extent *const *extents, size_t count);
/* The same for a user's undo that begins at that directory.  Each call counts as one operation. */
int fs_limit_admit_undo(struct fs_txn *t, const struct fs_node *directory);
/* For a call that has its result, to which it adds the limit.  Counts the call, and charges its contents if it has succeeded. */
int fs_limit_settle(struct fs_txn *t);

#endif
