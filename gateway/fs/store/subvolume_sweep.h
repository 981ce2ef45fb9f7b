/* The deletion of removed subvolumes, once their time for an undo has passed or they are purged. */
#ifndef DFS_GATEWAY_FS_STORE_SUBVOLUME_SWEEP_H
#define DFS_GATEWAY_FS_STORE_SUBVOLUME_SWEEP_H

#include "gateway/fs/store/txn.h"

/* A job of the sweep: deletes the inodes and rows of those that are due. */
int fs_subvolumes_sweep(struct fs_txn *t, struct sweep_step *step);

#endif
