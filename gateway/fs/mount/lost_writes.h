/* The ranges that an exported mount has accepted and then dropped.  It cannot tell NFS clients apart, so every fsync()
 * of such a file fails until those bytes are written again or truncated.  It errs only toward "lost".  One thread. */
#ifndef DFS_GATEWAY_FS_MOUNT_LOST_WRITES_H
#define DFS_GATEWAY_FS_MOUNT_LOST_WRITES_H

#include <stdint.h>

#define LOST_RANGES_MAX 65536u /* from half of that on, further ranges of a file widen one that it has */

/* The owner zeroes it, and frees `v`. */
struct lost_writes {
    struct lost_range *v; /* in the order of their inodes */
    uint32_t count, cap;
    bool has_overflowed; /* so any file may have lost writes */
};

/* Notes that the bytes from `start` up to `end` are lost. */
void lost_writes_add(struct lost_writes *l, uint64_t inode, uint64_t start, uint64_t end);
/* Notes that those bytes were replaced, or are no longer part of the file. */
void lost_writes_remove(struct lost_writes *l, uint64_t inode, uint64_t start, uint64_t end);
/* Takes the versions of an inode that was read after the loss.  If the file was emptied since an earlier call, the
 * ranges that it had then are removed. */
void lost_writes_observe(struct lost_writes *l, uint64_t inode, uint64_t version, uint64_t emptied_version);
/* Whether the file may have lost writes. */
bool lost_writes_affect(const struct lost_writes *l, uint64_t inode);

#endif
