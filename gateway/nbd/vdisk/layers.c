/* Applies records to the active layer, moves runs into the block map, and looks blocks up in all three layers. */
#include "gateway/nbd/vdisk/layers.h"

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"

#define MAP_PAGE_BITS 8u
/* A write that splits a trimmed range fills a whole page at each level, so the pages of an overlay are small. */
#define OVERLAY_PAGE_BITS 4u
/* With this flag, the slot of a location is the index of one of the overlay's buffers. */
#define LOCATION_BUFFERED (UINT64_C(1) << 62)
#define LOOKUPS_PER_RECORD 1024

static_assert(SEGMENT_BYTES_MAX <= POOL_BUFFER_BYTES, "a buffer holds a segment");

static void overlay_init(struct overlay *o)
{
    *o = (struct overlay){0};
    block_map_init(&o->map, OVERLAY_PAGE_BITS);
}

/* Its map has no pages. */
static void overlay_clear(struct overlay *o, struct buffer_pool *pool)
{
    CHECK(o->map.bytes == 0);
    for (uint32_t i = 0; i < o->buffer_count; i++)
        buffer_pool_put(pool, o->buffers[i], POOL_BUFFER_BYTES);
    free(o->buffers);
    free(o->segments);
    overlay_init(o);
}

uint64_t overlay_bytes(const struct overlay *o)
{
    return o->map.bytes + o->buffered_blocks * STORED_BLOCK_BYTES;
}

struct found_run overlay_lookup(const struct overlay *o, uint64_t block, uint64_t max_count)
{
    struct found_run f = {.run = block_map_lookup(&o->map, block, max_count)};

    if ((f.run.location & LOCATION_BUFFERED) != 0)
        f.stored = o->buffers[location_slot(f.run.location)] + location_position(f.run.location) * STORED_BLOCK_BYTES;
    return f;
}

int overlay_add_stored(struct overlay *o, struct buffer_pool *pool, uint64_t block, uint64_t count, const char *stored)
{
    while (count > 0) {
        uint32_t position = o->buffered_blocks % SEGMENT_BLOCKS_MAX;
        struct block_run run = {.block = block, .count = min_u64(count, SEGMENT_BLOCKS_MAX - position)};
        int rc;

        if (position == 0) {
            if (!ARRAY_RESERVE(o->buffers, o->buffer_cap, o->buffer_count + 1) ||
                (o->buffers[o->buffer_count] = buffer_pool_get(pool, POOL_BUFFER_BYTES)) == NULL)
                return DFS_ENOMEM;
            o->buffer_count++;
        }
        memcpy(o->buffers[o->buffer_count - 1] + position * STORED_BLOCK_BYTES, stored, run.count * STORED_BLOCK_BYTES);
        o->buffered_blocks += run.count;
        run.location = LOCATION_BUFFERED | location_in(o->buffer_count - 1, position);
        if ((rc = block_map_assign(&o->map, run)) != 0)
            return rc;
        block += run.count;
        count -= run.count;
        stored += run.count * STORED_BLOCK_BYTES;
    }
    return 0;
}

void layers_init(struct layers *l, struct buffer_pool *pool)
{
    *l = (struct layers){.pool = pool};
    overlay_init(&l->active);
    overlay_init(&l->frozen);
    block_map_init(&l->map, MAP_PAGE_BITS);
    block_map_init(&l->partial, MAP_PAGE_BITS);
}

bool layers_release_some(struct layers *l)
{
    if (!block_map_release_some(&l->active.map) || !block_map_release_some(&l->frozen.map) ||
        !block_map_release_some(&l->map) || !block_map_release_some(&l->partial))
        return false;
    overlay_clear(&l->active, l->pool);
    overlay_clear(&l->frozen, l->pool);
    segment_table_release(&l->segments);
    return true;
}

struct found_run layers_lookup(const struct layers *l, uint64_t block, uint64_t max_count)
{
    struct found_run f = overlay_lookup(&l->active, block, max_count);

    if (f.run.location == LOCATION_NONE)
        f = overlay_lookup(&l->frozen, block, f.run.count);
    if (f.run.location == LOCATION_NONE)
        f.run = block_map_lookup(l->is_loading ? &l->partial : &l->map, block, f.run.count);
    if (f.run.location == LOCATION_ZEROS)
        f.run.location = LOCATION_NONE;
    return f;
}

uint64_t layers_live_blocks(const struct layers *l)
{
    int64_t blocks = (int64_t)l->live_blocks + l->frozen.live_change + l->active.live_change;

    return blocks > 0 ? (uint64_t)blocks : 0;
}

/* Counts the effect of an extent that is about to be applied.  Only trims are limited by *budget, because a write has few
 * blocks. */
static void count_change(struct layers *l, struct segment_extent e, int32_t *budget)
{
    struct overlay *o = &l->active;

    while (!l->is_loading && e.count > 0 && (e.is_mapped || (*budget)-- > 0)) {
        struct block_run old = layers_lookup(l, e.block, e.count).run;

        if (e.is_mapped && old.location == LOCATION_NONE) {
            o->live_change += (int64_t)old.count;
        } else if (!e.is_mapped && old.location != LOCATION_NONE) {
            o->live_change -= (int64_t)old.count;
            o->freed_blocks += old.count;
        }
        e.block += old.count;
        e.count -= old.count;
    }
    o->is_miscounted |= e.count > 0;
}

static int add_kept_record(struct layers *l, const struct journal_needle *kept, uint32_t blocks, uint32_t *slot)
{
    struct disk_needle needle = {.stored = *kept, .depth = l->segments.depth};
    struct overlay *o = &l->active;
    int rc;

    if (!ARRAY_RESERVE(o->segments, o->segment_cap, o->segment_count + 1))
        return DFS_ENOMEM;
    if ((rc = segment_table_add(&l->segments, &needle, blocks, SEGMENT_IN_TAIL, slot)) != 0)
        return rc;
    o->segments[o->segment_count++] = *slot;
    return 0;
}

int layers_apply(struct layers *l, const struct segment_view *record, const struct journal_needle *kept)
{
    int32_t budget = LOOKUPS_PER_RECORD;
    uint32_t slot = 0, position = 0;
    int rc = kept != NULL ? add_kept_record(l, kept, record->block_count, &slot) : 0;

    for (uint32_t i = 0; rc == 0 && i < record->extent_count; i++) {
        struct segment_extent e = segment_extent_at(record, i);

        count_change(l, e, &budget);
        if (!e.is_mapped)
            rc = block_map_assign(&l->active.map, (struct block_run){e.block, e.count, LOCATION_ZEROS});
        else if (kept != NULL)
            rc = block_map_assign(&l->active.map, (struct block_run){e.block, e.count, location_in(slot, position)});
        else
            rc = overlay_add_stored(&l->active, l->pool, e.block, e.count, record->blocks + position * STORED_BLOCK_BYTES);
        if (e.is_mapped)
            position += (uint32_t)e.count;
    }
    return rc;
}

void layers_freeze(struct layers *l)
{
    CHECK(overlay_bytes(&l->frozen) == 0 && l->frozen.segment_count == 0);
    l->frozen = l->active;
    overlay_init(&l->active);
}

void layers_end_loading(struct layers *l)
{
    l->is_loading = false;
    l->live_blocks = l->map_blocks;
}

/* Until now the large records were not in the map, where the loader would have taken them for retired segments. */
void layers_begin_merge(struct layers *l)
{
    CHECK(!l->is_loading);
    for (uint32_t i = 0; i < l->frozen.segment_count; i++)
        segment_table_set_state(&l->segments, l->frozen.segments[i], SEGMENT_IN_MAP);
}

/* Adds `sign` times the run's length to the counts of live blocks. */
static int count_live(struct layers *l, struct block_run run, int sign)
{
    uint32_t slot = location_slot(run.location);
    int64_t change = sign * (int64_t)run.count, live;

    if (run.location == LOCATION_NONE)
        return 0;
    live = l->segments.slots[slot].live + change;
    if (live > l->segments.slots[slot].blocks)
        return DFS_ECORRUPT;
    segment_table_set_live(&l->segments, slot, (uint32_t)live);
    l->map_blocks += (uint64_t)change;
    return 0;
}

static int replace(struct layers *l, struct block_run old, struct block_run run)
{
    int rc = count_live(l, old, -1);

    if (rc == 0)
        rc = count_live(l, run, 1);
    return rc != 0 ? rc : block_map_assign(&l->map, run);
}

int layers_assign(struct layers *l, struct block_run *run, int32_t *budget)
{
    for (; run->count > 0 && *budget > 0; (*budget)--) {
        struct block_run old = block_map_lookup(&l->map, run->block, run->count), part = *run;
        int rc;

        part.count = old.count;
        if (old.location != part.location && (rc = replace(l, old, part)) != 0)
            return rc;
        block_run_skip(run, part.count);
    }
    return 0;
}

void layers_end_merge(struct layers *l)
{
    overlay_clear(&l->frozen, l->pool);
    l->live_blocks = l->map_blocks;
}

void layers_verify(const struct layers *l)
{
    uint32_t *live = calloc(l->segments.slot_count + 1, sizeof *live);
    struct block_run run;

    if (live == NULL)
        return;
    for (uint64_t block = 0; block < DISK_BLOCKS_MAX; block += run.count) {
        run = block_map_lookup(&l->map, block, DISK_BLOCKS_MAX - block);
        if (run.location == LOCATION_NONE)
            continue;
        CHECK(location_slot(run.location) < l->segments.slot_count);
        live[location_slot(run.location)] += (uint32_t)run.count;
    }
    for (uint32_t slot = 1; slot < l->segments.slot_count; slot++)
        CHECK(live[slot] == l->segments.slots[slot].live);
    free(live);
}
