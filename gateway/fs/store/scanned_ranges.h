/* Chooses the extents to rewrite in the parts of files that mounts have read in sequence, even while those files are written.  All
 * of its state is in memory, and only steers; a Move is safe whatever was chosen. */
#ifndef DFS_GATEWAY_FS_STORE_SCANNED_RANGES_H
#define DFS_GATEWAY_FS_STORE_SCANNED_RANGES_H

#include "net/load/token_bucket.h"

#define FS_SCANNED_MAX 64u

struct fs_node;
struct fs_txn;

struct fs_scanned_range {
    uint64_t inode; /* 0: the slot is free */
    uint64_t offset, end;
};

/* Zeroed, it has no work. */
struct fs_scanned_ranges {
    struct fs_scanned_range ranges[FS_SCANNED_MAX];
    uint32_t next; /* the ranges take turns */
    struct token_bucket budget;
};

/* Queues the FS_NEEDLE_BYTES of a regular file from `offset` on, unless the queue is full. */
void fs_scanned_note(struct fs_txn *t, const struct fs_node *n, uint64_t offset);
/* Whether a range is queued, and the room and the budget allow a step. */
bool fs_scanned_has_work(const struct fs_txn *t);
/* Serves a PlanCleaning, if that is true.  The result has extents if the next part of a range is still fragmented. */
int fs_scanned_plan(struct fs_txn *t);

#endif
