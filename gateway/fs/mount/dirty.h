/* Bytes that were written to some ranges of one file, and that become one needle.  They are kept in the needle's format, so that
 * sequential writes are copied only once.  Private to this directory; one thread. */
#ifndef DFS_GATEWAY_FS_MOUNT_DIRTY_H
#define DFS_GATEWAY_FS_MOUNT_DIRTY_H

#include "gateway/buffer_pool.h"
#include "gateway/fs/base/format.h"
#include "needle/bytes.h"

struct dirty_range {
    uint64_t offset; /* in the file */
    uint32_t length;
    uint32_t at; /* in the content of `stored` */
};

/* Zero it, and set `pool`. */
struct dirty {
    struct buffer_pool *pool;
    struct dirty_range *ranges; /* in order, and disjoint */
    uint32_t range_count, range_cap;
    char *stored;
    uint32_t used, capacity; /* bytes of content; `used` includes those that were overwritten */
};

/* Makes room for so many bytes of content in all, at most FS_NEEDLE_BYTES.  DFS_ENOMEM. */
int dirty_reserve(struct dirty *d, uint32_t bytes);
/* Adds bytes, which replace those that they overlap.  They must fit in FS_NEEDLE_BYTES.  It adds at most two ranges.  DFS_ENOMEM:
 * nothing has changed. */
int dirty_add(struct dirty *d, uint64_t offset, struct bytes data);
/* Copies what it has of the `length` bytes at `offset` to their places in `to`, and sets the same bytes of `is_set` to 1. */
void dirty_copy(const struct dirty *d, uint64_t offset, uint32_t length, char *to, char *is_set);
/* Whether it has any of those bytes. */
bool dirty_overlaps(const struct dirty *d, uint64_t offset, uint32_t length);
/* The end of the last range, or 0. */
uint64_t dirty_end(const struct dirty *d);
/* Arranges the bytes in the order of their offsets, drops the overwritten ones, and joins adjacent ranges.  DFS_ENOMEM. */
int dirty_pack(struct dirty *d);
/* Moves the second half of a packed buffer to an empty one.  DFS_ENOMEM: nothing has changed. */
int dirty_split(struct dirty *d, struct dirty *second);
/* Drops the bytes from that offset on.  They count in `used` until it is packed. */
void dirty_truncate(struct dirty *d, uint64_t size);
/* Leaves it empty. */
void dirty_release(struct dirty *d);

#endif
