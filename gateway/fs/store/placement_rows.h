/* Reads and changes the collection in the row of a file system or a subvolume, and puts it into results. */
#ifndef DFS_GATEWAY_FS_STORE_PLACEMENT_ROWS_H
#define DFS_GATEWAY_FS_STORE_PLACEMENT_ROWS_H

#include "gateway/fs/store/placement.h"

/* Sets *out to the row that decides for that subvolume.  It is NULL for 0, for a subvolume that has been swept, and
 * in a file system without collections, in which nothing is read. */
int fs_placement_load(struct fs_txn *t, uint64_t subvolume, const Fs__Subvolume **out);
/* Names another collection in *placement, which may be NULL, and saves `system`.  `c` are the counters of its owner.
 * The name is borrowed for the transaction.  EINVAL. */
int fs_placement_change(struct fs_txn *t, const char *name, const Fs__Counters *c, Fs__Placement **placement);
/* The same for a new file system or subvolume. */
int fs_placement_create(struct fs_txn *t, const char *name, Fs__Placement **placement);
/* Sets the result's collection, if its first inode is a regular file. */
int fs_placement_respond(struct fs_txn *t);
/* Sets the fields of a permit that say where the writes of its key go. */
int fs_placement_add_to_permit(struct fs_txn *t, Fs__Key *permit);

/* The call of net/pb/fs.proto. */
int fs_serve_get_collection(struct fs_txn *t);

#endif
