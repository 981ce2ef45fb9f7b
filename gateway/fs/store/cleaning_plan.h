/* Chooses the extents that the gateway's cleaner rewrites: those that keep needles with many dead bytes, and the small ones of a
 * fragmented file.  All of its state is in memory, and only steers; a Move is safe whatever was chosen. */
#ifndef DFS_GATEWAY_FS_STORE_CLEANING_PLAN_H
#define DFS_GATEWAY_FS_STORE_CLEANING_PLAN_H

#include <stdint.h>

#include "gateway/fs/store/scanned_ranges.h"
#include "needle/fid.h"

#define FS_FRAGMENTED_MAX 64u   /* files that wait to be defragmented */
#define FS_QUIET_MS       3000u /* for which such a file must not change */

struct fs_collection;
struct fs_node;
struct fs_txn;

/* A pass over the files of one collection.  It takes the needles of a file in groups, and goes through the extents once
 * for each group. */
struct fs_cleaning_pass {
    const struct fs_collection *collection; /* that has this pass */
    enum { FS_PASS_IDLE, FS_PASS_AT_INODES, FS_PASS_AT_NEEDLES, FS_PASS_AT_EXTENTS } phase;
    double dead_share; /* it empties the needles of which at least this share is dead */
    uint64_t pin;      /* except those that were born up to this checkpoint */
    uint64_t inode, offset;
    struct fid after, last; /* the group, in the order of the rows */
    uint64_t ended_ms;      /* 0: there has been none */
};

struct fs_fragmented_file {
    uint64_t inode; /* 0: the slot is free */
    uint64_t version, changed_ms;
    uint64_t offset; /* up to which it is done */
};

/* Zeroed, it has no work. */
struct fs_cleaning_plan {
    uint32_t steps; /* so that the passes of the collections take turns */
    struct fs_fragmented_file fragmented[FS_FRAGMENTED_MAX];
    struct fs_scanned_ranges scanned;
};

/* The bytes of a file's needles that no extent names. */
uint64_t fs_dead_bytes(const struct fs_node *n);
/* Queues a file that has been written or read, if it is fragmented. */
void fs_cleaning_note_use(struct fs_txn *t, const struct fs_node *n);
/* Begins the passes that are due, and returns whether PlanCleaning has something to do.  The counters are loaded. */
bool fs_cleaning_has_work(struct fs_txn *t);
/* The call of net/pb/fs.proto. */
int fs_serve_plan_cleaning(struct fs_txn *t);

#endif
