/* The extents of a part of a file, as the holder has listed them, and a file's cache of such parts.  Private to this directory; one
 * thread. */
#ifndef DFS_GATEWAY_FS_MOUNT_LAYOUT_H
#define DFS_GATEWAY_FS_MOUNT_LAYOUT_H

#include "needle/fid.h"
#include "net/pb/fs.pb-c.h"

struct file_extent {
    uint64_t offset;
    uint32_t length;
    uint32_t needle_offset, needle_bytes;
    struct fid fid;
    uint64_t proof;
    const char *data; /* instead of a needle */
};

/* It has every extent that overlaps the range from `start` to `end`. */
struct file_layout {
    uint64_t start, end;
    size_t memory_bytes;
    uint32_t count;
    struct file_extent extents[];
};

/* Zeroed, it is empty. */
struct layout_cache {
    struct file_layout **layouts; /* in the order of their starts */
    uint32_t count, cap;
    size_t memory_bytes;
};

/* Validates and copies a layout that must cover `offset`.  The caller frees *out.  DFS_EPROTO, DFS_ENOMEM. */
int file_layout_decode(const Fs__Layout *in, uint64_t offset, struct file_layout **out);
/* Returns the first extent that ends after `offset`, or NULL. */
const struct file_extent *file_layout_find(const struct file_layout *l, uint64_t offset);
/* Returns the extent after `e`, or NULL. */
const struct file_extent *file_layout_next(const struct file_layout *l, const struct file_extent *e);

/* Takes the layout, also if memory runs out. */
void layout_cache_add(struct layout_cache *c, struct file_layout *l);
/* Returns a layout that covers `offset`, or NULL.  It is valid until the cache changes. */
const struct file_layout *layout_cache_find(const struct layout_cache *c, uint64_t offset);
/* Leaves it empty. */
void layout_cache_release(struct layout_cache *c);

#endif
