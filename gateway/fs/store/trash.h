/* The trash and the garbage queue, which has the trash in the order of its times, and before it the rows that are due at once. */
#ifndef DFS_GATEWAY_FS_STORE_TRASH_H
#define DFS_GATEWAY_FS_STORE_TRASH_H

#include "gateway/fs/store/txn.h"

#define FS_TRASH_MIN_MS   3600000u /* the least retention; younger trash is also the last to go when space is low */
#define FS_LAST_RESORT_MS 10000u   /* in a store that stays full so long, a removed file system or subvolume goes early */
#define FS_UNFINISHED     ERESTART /* the transaction has no room for the rest; never the error of a call */
static_assert(FS_UNFINISHED != FS_LEASED, "a call that must wait would go on");

/* Puts a name that the inode has just lost in the trash, and the inode too if it has no links left.  `lost` is of the kind INODE.
 */
int fs_trash_name(struct fs_txn *t, struct fs_node *n, const Fs__Garbage *lost);
/* The same for an inode without links, which never bypasses the trash. */
int fs_trash_keep(struct fs_txn *t, struct fs_node *n, const Fs__Garbage *lost);
/* Leaves a regular file empty.  Its content goes to the trash if it has any extent, as lost at `lost_ms`, or now if that is 0. */
int fs_trash_content(struct fs_txn *t, struct fs_node *n, uint64_t lost_ms);
/* Deletes an entry of the trash from the queue, because what it has is about to be used again. */
int fs_trash_take(struct fs_txn *t, const struct fs_garbage *g);
/* The inode that an entry of the kind INODE keeps.  ESTALE: the entry is only one name of a file with hard links. */
int fs_trash_load_inode(struct fs_txn *t, const struct fs_garbage *g, struct fs_node **out);
/* Removes an entry of the trash permanently, and as many of its rows as the budget allows.  The others are queued. */
int fs_trash_purge(struct fs_txn *t, const struct fs_garbage *g, uint32_t *budget);
/* The same for an inode without links that has no entry. */
int fs_trash_bypass(struct fs_txn *t, struct fs_node *n, uint32_t *budget);
/* Deletes the rows of a content that nothing has any longer, and those of `inode` unless that is 0.  What exceeds the budget is
 * queued. */
int fs_trash_discard(struct fs_txn *t, uint64_t subvolume, uint64_t inode, Fs__InodeRow *row, uint32_t *budget);
/* How long the trash keeps an entry if space allows. */
uint64_t fs_trash_retention_ms(const struct fs_txn *t);
/* The time until what was deleted at `time_ms` is due, if space allows. */
uint64_t fs_trash_wait_ms(const struct fs_txn *t, const struct sweep_step *step, uint64_t time_ms);
/* Whether the trash exceeds both the free space and twice the quota, which removing every file once cannot cause.  The counters are
 * loaded. */
bool fs_trash_is_excessive(const struct fs_txn *t);
/* A job of the sweep: works off the entries that are due. */
int fs_trash_sweep(struct fs_txn *t, struct sweep_step *step);
/* A pass of that job has ended. */
void fs_trash_note_pass(struct fs_holder *h, const struct sweep_step *step);
/* Another: purges the trash of subvolumes that are SWEEPING, and the oldest of those that have an excess. */
int fs_trash_sweep_subvolumes(struct fs_txn *t, struct sweep_step *step);

/* Deletes the rows that begin with `prefix`, and takes their number from the budget.  It retires the needle of an FS_ROW_NEEDLE
 * in that scope (see fs_txn_born()), and deletes both rows of a client's locks.  FS_UNFINISHED. */
int fs_rows_delete(struct fs_txn *t, struct bytes prefix, uint64_t scope, uint32_t *budget);

#endif
