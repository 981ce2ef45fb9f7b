/* A file system as a whole: its creation, its quotas, its removal, and the deletion of its rows. */
#ifndef DFS_GATEWAY_FS_STORE_SYSTEM_H
#define DFS_GATEWAY_FS_STORE_SYSTEM_H

#include "gateway/fs/store/txn.h"

/* A job of the sweep: deletes the rows and needles of a removed file system once that is due. */
int fs_system_sweep(struct fs_txn *t, struct sweep_step *step);

/* The calls of net/pb/fs.proto. */
int fs_serve_create_file_system(struct fs_txn *t);
int fs_serve_get_file_system(struct fs_txn *t);
int fs_serve_await_pins(struct fs_txn *t);
int fs_serve_remove_file_system(struct fs_txn *t);
int fs_serve_enable_buckets(struct fs_txn *t);
int fs_serve_set_quota(struct fs_txn *t);
int fs_serve_set_collection(struct fs_txn *t);
/* Gives a file system of an earlier format the present one.  Every transaction calls it after fs_txn_load_system(). */
int fs_system_migrate(struct fs_txn *t);

#endif
