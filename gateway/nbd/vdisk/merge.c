/* A run leaves the frozen layer only when the map has it, so reads find every block throughout the merge. */
#include "gateway/nbd/vdisk/merge.h"

#include "needle/check.h"
#include "needle/err.h"

/* Copying a block takes about as long as moving this many runs to the map. */
#define RUNS_PER_BLOCK 4

static struct pack *find_pack(struct layer_merge *m, unsigned state)
{
    for (uint32_t i = 0; i < PACKS_MAX; i++)
        if (m->packs[i].state == state)
            return &m->packs[i];
    return NULL;
}

static void release_pack(struct layer_merge *m, struct pack *p)
{
    buffer_pool_put(&m->context->pool, p->segment.buffer, POOL_BUFFER_BYTES);
    *p = (struct pack){.state = PACK_UNUSED};
}

void layer_merge_release(struct layer_merge *m)
{
    for (uint32_t i = 0; i < PACKS_MAX; i++)
        release_pack(m, &m->packs[i]);
}

static void on_stored(struct journal_write *write)
{
    CONTAINER_OF(write, struct pack, write)->state = PACK_STORED;
    vdisk_wake(write->arg);
}

static int write_pack(struct layer_merge *m, struct pack *p)
{
    p->payload = segment_finish(&p->segment);
    p->write = (struct journal_write){.pieces = &p->payload, .piece_count = 1, .is_optional = m->is_optional, .arg = m->context,
                                      .done = on_stored};
    p->write.is_rejected = m->was_rejected;
    p->state = m->was_rejected ? PACK_STORED : PACK_WRITING;
    if (m->was_rejected) {
        vdisk_wake(m->context);
        return 0;
    }
    return journal_write_blob(m->context->journal, &p->write);
}

static int remove_from_frozen(struct layers *l, struct block_run run)
{
    run.location = LOCATION_NONE;
    return block_map_assign(&l->frozen.map, run);
}

/* Points the map to a pack that has been stored. */
static int install_pack(struct layer_merge *m, struct pack *p)
{
    struct layers *l = &m->context->layers;
    struct disk_needle needle = {.stored = p->write.needle, .depth = l->segments.depth};
    uint32_t slot, position = 0;
    int rc = segment_table_add(&l->segments, &needle, p->segment.view.block_count, SEGMENT_IN_MAP, &slot);

    for (uint32_t i = 0; rc == 0 && i < p->segment.view.extent_count; i++) {
        struct segment_extent e = segment_extent_at(&p->segment.view, i);
        struct block_run run = {e.block, e.count, location_in(slot, position)}, rest = run;
        int32_t budget = SEGMENT_BLOCKS_MAX;

        map_writer_add(m->map_writer, run);
        if ((rc = layers_assign(l, &rest, &budget)) == 0)
            rc = remove_from_frozen(l, run);
        position += (uint32_t)e.count;
    }
    release_pack(m, p);
    return rc;
}

static int drop_pack(struct layer_merge *m, struct pack *p)
{
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < p->segment.view.extent_count; i++) {
        struct segment_extent e = segment_extent_at(&p->segment.view, i);

        rc = remove_from_frozen(&m->context->layers, (struct block_run){e.block, e.count, LOCATION_NONE});
    }
    m->was_rejected = true;
    release_pack(m, p);
    return rc;
}

/* Whether a long run has reached the end of a page of the map.  If the pack ends there, the following packs of a sequential write
 * are single runs. */
static bool ends_sequential_page(const struct pack *p, uint64_t next_block)
{
    return next_block % SEGMENT_BLOCKS_MAX == 0 &&
           segment_extent_at(&p->segment.view, p->segment.view.extent_count - 1).count >= SEGMENT_BLOCKS_MAX / 2;
}

/* Adds the first blocks of the run to a pack.  DFS_EAGAIN: all packs are being written. */
static int pack_blocks(struct layer_merge *m, struct found_run found, int32_t *budget)
{
    struct pack *p = find_pack(m, PACK_FILLING);
    uint64_t count = min_u64(found.run.count, SEGMENT_BLOCKS_MAX - found.run.block % SEGMENT_BLOCKS_MAX);

    if (p == NULL) {
        char *buffer;

        if ((p = find_pack(m, PACK_UNUSED)) == NULL)
            return DFS_EAGAIN;
        if ((buffer = buffer_pool_get(&m->context->pool, POOL_BUFFER_BYTES)) == NULL)
            return DFS_ENOMEM;
        segment_begin(&p->segment, buffer);
        p->state = PACK_FILLING;
    }
    count = min_u64(count, SEGMENT_BLOCKS_MAX - p->segment.view.block_count);
    segment_add_stored(&p->segment, found.run.block, (uint32_t)count, found.stored);
    m->next_block += count;
    *budget -= (int32_t)count * RUNS_PER_BLOCK;
    return segment_is_full(&p->segment) || ends_sequential_page(p, m->next_block) ? write_pack(m, p) : 0;
}

static int take_next_run(struct layer_merge *m, int32_t *budget)
{
    struct found_run found = overlay_lookup(&m->context->layers.frozen, m->next_block, DISK_BLOCKS_MAX - m->next_block);
    int rc;

    (*budget)--;
    if (found.stored != NULL)
        return pack_blocks(m, found, budget);
    if (found.run.location != LOCATION_NONE) {
        if ((rc = map_writer_reserve(m->map_writer, 1)) != 0)
            return rc;
        if (found.run.location == LOCATION_ZEROS)
            found.run.location = LOCATION_NONE;
        map_writer_add(m->map_writer, found.run);
        m->run = m->rest = found.run;
    }
    m->next_block += found.run.count;
    return 0;
}

/* A trim may replace any number of runs, so it can take many steps. */
static int assign_rest(struct layer_merge *m, int32_t *budget)
{
    int rc = layers_assign(&m->context->layers, &m->rest, budget);

    return rc == 0 && m->rest.count == 0 ? remove_from_frozen(&m->context->layers, m->run) : rc;
}

/* The walk has reached the end of the disk. */
static int end_merge(struct layer_merge *m)
{
    struct pack *last = find_pack(m, PACK_FILLING);
    int rc = last != NULL ? write_pack(m, last) : 0;

    if (rc != 0)
        return rc;
    if (find_pack(m, PACK_WRITING) != NULL || find_pack(m, PACK_STORED) != NULL)
        return DFS_EAGAIN;
    layers_end_merge(&m->context->layers);
    m->next_block = 0;
    vdisk_wake(m->context);
    return 0;
}

int layer_merge_step(struct layer_merge *m)
{
    struct pack *stored = find_pack(m, PACK_STORED);
    int32_t budget = RUNS_PER_STEP;
    int rc = 0;

    if (stored != NULL) {
        if (stored->write.is_rejected)
            rc = drop_pack(m, stored);
        else if ((rc = map_writer_reserve(m->map_writer, stored->segment.view.extent_count)) == 0)
            rc = install_pack(m, stored);
        budget = 0;
    }
    while (rc == 0 && budget > 0) {
        if (m->rest.count > 0)
            rc = assign_rest(m, &budget);
        else if (m->next_block < DISK_BLOCKS_MAX)
            rc = take_next_run(m, &budget);
        else
            return end_merge(m);
    }
    if (rc != 0)
        return rc;
    vdisk_wake(m->context);
    return DFS_EAGAIN;
}
