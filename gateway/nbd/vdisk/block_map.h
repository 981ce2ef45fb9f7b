/* A map from the 2^32 block addresses of a disk to locations: a radix tree in which a subtree that is a single run takes one entry.
 * Pure; one thread at a time. */
#ifndef DFS_GATEWAY_NBD_VDISK_BLOCK_MAP_H
#define DFS_GATEWAY_NBD_VDISK_BLOCK_MAP_H

#include <stdint.h>

/* A location has 63 bits.  These two are the same for all blocks of a run; any other rises by one from block to block. */
#define LOCATION_NONE UINT64_C(0)
#define LOCATION_ZEROS UINT64_C(1)

/* `count` blocks from `block` on, of which the first is at `location`. */
struct block_run {
    uint64_t block, count, location;
};

/* Removes the first `count` blocks from a run. */
static inline void block_run_skip(struct block_run *run, uint64_t count)
{
    run->block += count;
    run->count -= count;
    if (run->location > LOCATION_ZEROS)
        run->location += count;
}

struct block_map {
    uint64_t root;
    uint32_t page_bits;
    uint64_t bytes; /* of its pages */
};

/* An empty map, whose pages have 2^page_bits entries of 8 bytes.  page_bits divides 32, and is at most 8. */
void block_map_init(struct block_map *m, uint32_t page_bits);
/* Frees the map's pages, up to 256 in a call.  Returns true once all are gone; until then the map must not be used. */
bool block_map_release_some(struct block_map *m);

/* Returns a run at `block` of 1 to `max_count` blocks.  It stays within one page, so the next run may continue it. */
struct block_run block_map_lookup(const struct block_map *m, uint64_t block, uint64_t max_count);
/* Maps the run's blocks to its locations.  The cost is that of the pages that it frees, and does not depend on its length.
 * After DFS_ENOMEM a part of the run may be mapped. */
int block_map_assign(struct block_map *m, struct block_run run);

#endif
