/* The calls with which gateway/fs/fs_drainer.c moves deferred extents to needles. */
#ifndef DFS_GATEWAY_FS_STORE_DRAIN_H
#define DFS_GATEWAY_FS_STORE_DRAIN_H

#include "gateway/fs/store/txn.h"

/* Each serves the call of net/pb/fs.proto with that name. */
int fs_serve_plan_drain(struct fs_txn *t);
int fs_serve_drain(struct fs_txn *t);

#endif
