/* Where each block of a disk is.  A lookup tries three layers in turn:
 *
 *   active   the records that were acknowledged since the current or last checkpoint began
 *   frozen   the records that the current checkpoint covers and has not yet merged into the map
 *   map      the block map, which only a checkpoint and the loader change
 *
 * So a checkpoint can take many steps while writes continue, and still describes exactly the state at its last record.
 * A segment's count of live blocks refers to the map alone.
 *
 * While the map is loading, the partial map takes its place in lookups, and is right only for the slices that are
 * loaded.  Nothing is merged then, and the counts mean nothing.  One thread at a time. */
#ifndef DFS_GATEWAY_NBD_VDISK_LAYERS_H
#define DFS_GATEWAY_NBD_VDISK_LAYERS_H

#include "gateway/buffer_pool.h"
#include "gateway/journal/journal.h"
#include "gateway/nbd/vdisk/block_map.h"
#include "gateway/nbd/vdisk/segment.h"
#include "gateway/nbd/vdisk/segment_table.h"

/* The location of a block in a segment.  A run never leaves its segment, because the next segment's locations are not adjacent. */
static inline uint64_t location_in(uint32_t slot, uint32_t position)
{
    return (uint64_t)slot << 16 | position;
}

/* The segment of a location. */
static inline uint32_t location_slot(uint64_t location)
{
    return (uint32_t)(location >> 16);
}

/* The position of a location in its segment. */
static inline uint32_t location_position(uint64_t location)
{
    return (uint16_t)location;
}

/* Changes that are not in the map yet.  A block is at LOCATION_ZEROS, in a large record that stays as a segment, or in a buffer. */
struct overlay {
    struct block_map map;
    char **buffers; /* each has SEGMENT_BLOCKS_MAX stored blocks */
    uint32_t buffer_count, buffer_cap;
    uint64_t buffered_blocks;
    uint32_t *segments; /* the slots of the large records */
    uint32_t segment_count, segment_cap;
    int64_t live_change;  /* the blocks that it maps, less those that it unmaps */
    uint64_t freed_blocks; /* those that it unmaps */
    bool is_miscounted;   /* the map was loading, or a trim covered too many runs to count them in one step */
};

#define POOL_BUFFER_BYTES JOURNAL_PAYLOAD_MAX /* of every buffer that a disk takes from its pool */

struct layers {
    struct overlay active, frozen;
    struct block_map map, partial;
    bool is_loading;
    struct segment_table segments;
    struct buffer_pool *pool;
    uint64_t map_blocks;  /* that are mapped in `map` */
    uint64_t live_blocks; /* the same, as of the last time that `frozen` was empty */
};

/* A run and its content: stored blocks in memory, valid until the layers change; else zeros at LOCATION_NONE; else a segment. */
struct found_run {
    struct block_run run;
    const char *stored;
};

/* The layers of an empty disk. */
void layers_init(struct layers *l, struct buffer_pool *pool);
/* Frees a part of the layers.  Returns true once all is freed. */
bool layers_release_some(struct layers *l);

/* Returns the current content of 1 to `max_count` blocks.  The next run may continue this one. */
struct found_run layers_lookup(const struct layers *l, uint64_t block, uint64_t max_count);
/* The number of mapped blocks.  It is wrong for as long as an overlay is miscounted. */
uint64_t layers_live_blocks(const struct layers *l);

/* Applies a record to the active layer.  `kept` is its needle if that stays as a segment; with NULL its blocks are copied.  After
 * DFS_ENOMEM the layers can only be released. */
int layers_apply(struct layers *l, const struct segment_view *record, const struct journal_needle *kept);
/* The active layer becomes the frozen one, which must be empty. */
void layers_freeze(struct layers *l);
/* The map is complete.  The caller releases the partial map afterwards. */
void layers_end_loading(struct layers *l);
/* Lets the runs of the frozen layer move to the map, which must be complete. */
void layers_begin_merge(struct layers *l);
/* Sets the map to `run`, which is in a segment or at LOCATION_NONE, and updates the counts.  Each run that it replaces takes one
 * from *budget; at 0 it stops, and leaves the rest in `run`.  DFS_ENOMEM; DFS_ECORRUPT: a segment would have more live blocks
 * than blocks. */
int layers_assign(struct layers *l, struct block_run *run, int32_t *budget);
/* Empties the frozen layer, after all its runs have been moved to the map. */
void layers_end_merge(struct layers *l);
/* Checks the counts of live blocks against the whole map. */
void layers_verify(const struct layers *l);

/* As layers_lookup(), for one overlay.  A run that it does not change is at LOCATION_NONE, and an unmapped one at
 * LOCATION_ZEROS. */
struct found_run overlay_lookup(const struct overlay *o, uint64_t block, uint64_t max_count);
/* Copies `count` stored blocks into the overlay.  DFS_ENOMEM. */
int overlay_add_stored(struct overlay *o, struct buffer_pool *pool, uint64_t block, uint64_t count, const char *stored);
/* The memory that it takes. */
uint64_t overlay_bytes(const struct overlay *o);

#endif
