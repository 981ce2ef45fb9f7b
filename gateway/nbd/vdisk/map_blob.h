/* The format of a map blob: extents of the block map, to be applied in order.  A blob describes each segment at its first use, and
 * refers to it by number afterwards.  DESIGN.md has the layout.  Pure; any thread. */
#ifndef DFS_GATEWAY_NBD_VDISK_MAP_BLOB_H
#define DFS_GATEWAY_NBD_VDISK_MAP_BLOB_H

#include "gateway/nbd/vdisk/disk_needle.h"

#define MAP_BLOB_BYTES_MAX (1u << 20)
#define MAP_EXTENT_BYTES_MAX (10u + DISK_NEEDLE_BYTES)

/* `count` blocks of the disk, from `block` on, are at `position` of a segment, or are unmapped. */
struct map_extent {
    uint64_t block, count;
    uint32_t segment; /* its number in this blob, from 1; 0: unmapped */
    uint32_t position;

    bool is_first_use; /* of the segment in this blob; only then are the next two set */
    struct disk_needle needle;
    uint32_t segment_blocks;
};

struct map_blob_builder {
    char *buffer; /* MAP_BLOB_BYTES_MAX, the caller's */
    uint32_t bytes, segment_count;
};

/* Begins an empty blob in `buffer`. */
void map_blob_begin(struct map_blob_builder *b, char *buffer);
/* The number of extents that are certain to fit. */
uint32_t map_blob_room(const struct map_blob_builder *b);
/* Adds an extent.  The first use of a segment has the number b->segment_count + 1. */
void map_blob_add(struct map_blob_builder *b, const struct map_extent *e);
/* Returns the finished blob, which is in the buffer. */
struct bytes map_blob_finish(struct map_blob_builder *b);

struct map_blob_reader {
    struct bytes rest; /* the blob has ended when this is empty */
    uint32_t segment_count;
};

/* Checks the header and the CRC, and borrows `in`.  DFS_ECORRUPT, DFS_EVERSION. */
int map_blob_open(struct map_blob_reader *r, struct bytes in);
/* Decodes the next extent.  The caller checks it against the size of its disk and of its segment.  DFS_ECORRUPT. */
int map_blob_next(struct map_blob_reader *r, struct map_extent *out);
/* Passes over up to `most` extents that lie within the blocks [first_block, end_block), much faster than decoding
 * them, and returns their number.  It may stop at any extent, and always does at a trim or a first use. */
uint32_t map_blob_skip(struct map_blob_reader *r, uint64_t first_block, uint64_t end_block, uint32_t most);

#endif
