/* The holder's part of -rate and -iops.  The relay delays the reads and writes of a subvolume's keys.  A deferred write
 * does not pass the relay, so it is charged here, and is sent there if it would have to wait.  The holder's loop. */
#ifndef DFS_GATEWAY_FS_STORE_LIMITS_H
#define DFS_GATEWAY_FS_STORE_LIMITS_H

#include "gateway/fs/store/txn.h"

/* Passes the subvolume's limit to its token bucket. */
void fs_limit_apply(const struct fs_txn *t, const Fs__Subvolume *row);
/* The same for the subvolume of a permit, if it has one, which also gets the limit. */
int fs_limit_add_to_permit(struct fs_txn *t, Fs__Key *permit);
/* Whether the call has a key of that subvolume, which has reached its limit. */
bool fs_limit_is_reached(const struct fs_txn *t, const Fs__Subvolume *row);
/* FS_NOT_DEFERRED: the subvolume of the call's key has reached its limit. */
int fs_limit_check_deferral(struct fs_txn *t);
/* Charges and counts the data in a Commit with a key that has succeeded. */
void fs_limit_note_commit(const struct fs_txn *t, const Fs__Commit *commit);

#endif
