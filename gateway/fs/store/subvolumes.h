/* The calls of commands that create, list, change, remove and restore subvolumes. */
#ifndef DFS_GATEWAY_FS_STORE_SUBVOLUMES_H
#define DFS_GATEWAY_FS_STORE_SUBVOLUMES_H

#include "gateway/fs/store/txn.h"

/* Appends the subvolume to those of the result, with the counters that it has at the end of the transaction. */
int fs_subvolume_respond(struct fs_txn *t, uint64_t id);

/* The calls of net/pb/fs.proto.  The last is a SetQuota that names a subvolume. */
int fs_serve_create_subvolume(struct fs_txn *t);
int fs_serve_get_subvolume(struct fs_txn *t);
int fs_serve_list_subvolumes(struct fs_txn *t);
int fs_serve_remove_subvolume(struct fs_txn *t);
int fs_serve_restore_subvolume(struct fs_txn *t);
int fs_serve_set_subvolume_quota(struct fs_txn *t);

#endif
