/* What a quota counts beside the contents of files, and when it rejects a transaction.  The same rules apply to a file system and
 * to a subvolume.  DESIGN.md explains them. */
#ifndef DFS_GATEWAY_FS_STORE_QUOTAS_H
#define DFS_GATEWAY_FS_STORE_QUOTAS_H

#include "gateway/fs/store/txn.h"

/* The bytes of metadata that these count as. */
#define FS_INODE_COST  256u
#define FS_NAME_COST   128u
#define FS_XATTR_COST  32u /* beside its name and value */
#define FS_EXTENT_COST 64u
#define FS_NEEDLE_COST 128u
#define FS_TRASH_COST  256u /* an entry of the trash */

#define FS_EXCESS_GRACE_MS 30000u /* an owner whose trash stays excessive for so long cannot grow */

/* The metadata of an inode, with its xattrs, its entries and its content.  In the trash, all its dead bytes count too. */
uint64_t fs_inode_cost(const Fs__InodeRow *row);
/* That of an entry of the trash, with the content that it keeps, but without its inode. */
uint64_t fs_trash_cost(const Fs__Garbage *g);
/* That of a needle, with the dead bytes that are too few for the cleaner. */
uint64_t fs_needle_cost(const Fs__NeedleRow *row);

/* Adds to the metadata in the trash of the file system, and of that subvolume if it still exists. */
int fs_trash_charge(struct fs_txn *t, uint64_t subvolume, int64_t bytes);
/* The size of a trash, without what the transaction has purged and the counters still have. */
uint64_t fs_trash_size(const Fs__Counters *c, struct fs_purged purged);
/* Whether a trash of that size exceeds both twice the quota and the free space in the scarcest collection of that
 * subvolume, or for NULL of the file system. */
bool fs_trash_exceeds(const struct fs_txn *t, const Fs__Subvolume *row, uint64_t quota_bytes, uint64_t size);

/* For counters that were just read.  If release 0.4.0 has changed them, their metadata begins again at 0. */
void fs_counters_adopt(Fs__Counters *c);
/* For counters that are about to be written.  Metadata that was removed without ever having been counted leaves them at 0. */
void fs_counters_seal(Fs__Counters *c);

/* What the open files without a name would take if the transaction ended now; see fs_unnamed_usage_of(). */
struct fs_unnamed_usage fs_txn_count_unnamed(const struct fs_txn *t, uint64_t subvolume);

/* The counters of a file system or a subvolume at the end of a transaction. */
struct fs_account {
    uint64_t subvolume; /* 0: the file system */
    uint64_t quota_bytes, quota_files;
    const Fs__Counters *before;
    Fs__Counters *now;
};

/* Whether the usage or the trash has changed. */
bool fs_account_has_changed(const struct fs_account *a);
/* EDQUOT: a counter has risen above its limit.  FS_LEASED: it has come so close that backlogs must be committed first. */
int fs_account_check(struct fs_txn *t, const struct fs_account *a);
/* Notes since when the trash is excessive.  Returns whether the transaction must not add to it, because the sweep is not keeping
 * up, or open files stop it.  It then sets the result's `awaits_room` during FS_EXCESS_GRACE_MS. */
bool fs_account_overruns_trash(struct fs_txn *t, const struct fs_account *a);

#endif
