/* The manifest stores where the newest slice ends, and the length of each.  So the table is built backwards from
 * there. */
#include "gateway/nbd/vdisk/slice_table.h"

#include <stdlib.h>

#include "gateway/nbd/vdisk/segment.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"

/* Adds the `blocks` addresses before *end, which may wrap around, and moves *end to the first of them. */
static void add_before(struct slice_table *t, uint64_t *end, uint64_t blocks, uint32_t blob)
{
    while (blocks > 0) {
        if (*end == 0)
            *end = DISK_BLOCKS_MAX;
        uint64_t count = min_u64(blocks, *end);

        t->slices[t->count++] = (struct slice){.first_block = *end - count, .end_block = *end, .blob = blob};
        *end -= count;
        blocks -= count;
    }
}

int slice_table_init(struct slice_table *t, const struct disk_manifest *m)
{
    size_t most = (size_t)m->blob_count + 2; /* one slice may wrap around, and one has the rest */
    uint64_t end = m->next_slice;
    uint64_t uncovered = DISK_BLOCKS_MAX;

    *t = (struct slice_table){.slices = calloc(most, sizeof(struct slice))};
    t->requested = calloc(most, sizeof(struct slice *));
    if (t->slices == NULL || t->requested == NULL) {
        slice_table_release(t);
        return DFS_ENOMEM;
    }
    for (uint32_t blob = m->blob_count; blob-- > 0;) {
        uint64_t blocks = min_u64(m->blobs[blob].slice_blocks, uncovered);

        add_before(t, &end, blocks, blob);
        uncovered -= blocks;
    }
    /* No blob is dropped before the slices have gone round once, so the manifest has all changes of the rest. */
    add_before(t, &end, uncovered, 0);
    qsort(t->slices, t->count, sizeof *t->slices, order_by_u64);
    return 0;
}

void slice_table_release(struct slice_table *t)
{
    free(t->slices);
    free(t->requested);
    *t = (struct slice_table){0};
}

bool slice_table_request(struct slice_table *t, uint64_t first_block, uint64_t end_block)
{
    bool are_loaded = true;

    CHECK(t->count > 0 && first_block < end_block);
    uint32_t after_first = lower_bound_u64(t->slices, sizeof *t->slices, t->count, first_block + 1);
    for (uint32_t i = after_first - 1; i < t->count && t->slices[i].first_block < end_block; i++) {
        struct slice *s = &t->slices[i];

        if (s->state == SLICE_ABSENT) {
            s->state = SLICE_WANTED;
            t->requested[t->requested_count++] = s;
        }
        are_loaded &= s->state == SLICE_LOADED;
    }
    return are_loaded;
}

void slice_table_set_loaded(struct slice_table *t, uint32_t count)
{
    CHECK(count <= t->requested_count - t->loaded_count);
    for (uint32_t i = 0; i < count; i++)
        t->requested[t->loaded_count++]->state = SLICE_LOADED;
}
