/* Runs the whole pass, and beside it one partial pass at a time.  The partial map serves only reads, and no count of
 * live blocks depends on it.  Old blobs also name segments that have been retired since; these end without live
 * blocks, and are dropped. */
#include "gateway/nbd/vdisk/loader.h"

#include <stdlib.h>

#include "gateway/nbd/vdisk/map_pass.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/verify.h"

struct map_loader {
    struct vdisk_context *context;
    struct segment_index index;
    struct map_pass whole;
    struct map_pass partial; /* zeroed while none runs */
    enum { WHOLE_UNWANTED, WHOLE_READING, WHOLE_APPLIED } progress;
};

int map_loader_new(struct vdisk_context *context, struct bytes manifest, bool skips_damage, struct map_loader **out)
{
    int rc = disk_manifest_decode(manifest, &context->manifest);

    if (rc != 0)
        return rc;
    struct map_loader *ld = calloc(1, sizeof *ld);
    if (ld == NULL || segment_index_init(&ld->index, &context->manifest) != 0) {
        free(ld);
        return DFS_ENOMEM;
    }
    ld->context = context;
    ld->whole = (struct map_pass){.context = context, .index = &ld->index, .skips_damage = skips_damage};
    ld->progress = WHOLE_READING;
    context->layers.segments.depth = context->manifest.depth;
    context->layers.is_loading = true;
    vdisk_wake(context);
    *out = ld;
    return 0;
}

int map_loader_serve(struct map_loader *ld)
{
    CHECK(ld->whole.requested == 0 && !ld->whole.skips_damage);
    ld->progress = WHOLE_UNWANTED;
    return slice_table_init(&ld->context->slices, &ld->context->manifest);
}

void map_loader_want_all(struct map_loader *ld)
{
    if (ld->progress != WHOLE_UNWANTED)
        return;
    ld->progress = WHOLE_READING;
    vdisk_wake(ld->context);
}

void map_loader_free(struct map_loader *ld)
{
    if (ld == NULL)
        return;
    map_pass_release(&ld->whole);
    map_pass_release(&ld->partial);
    segment_index_release(&ld->index);
    free(ld);
}

uint32_t map_loader_applied(const struct map_loader *ld)
{
    return ld->whole.applied;
}

/* Returns DFS_EAGAIN or an error. */
static int load_slices(struct map_loader *ld, char error[JOURNAL_ERROR_MAX])
{
    struct slice_table *t = &ld->context->slices;
    struct map_pass *p = &ld->partial;

    if (t->loaded_count == t->requested_count)
        return DFS_EAGAIN;
    if (p->slice_count == 0) {
        *p = (struct map_pass){.context = ld->context, .index = &ld->index, .slices = t->requested + t->loaded_count};
        p->slice_count = (uint32_t)min_u64(t->requested_count - t->loaded_count, PASS_SLICES_MAX);
    }
    int rc = map_pass_step(p, error);
    if (rc != 0)
        return rc;
    slice_table_set_loaded(t, p->slice_count);
    map_pass_release(p);
    vdisk_wake(ld->context);
    return DFS_EAGAIN;
}

/* Checks that each slice which has served reads is the same in the whole map. */
static void verify_slices(const struct vdisk_context *c)
{
    for (uint32_t i = 0; i < c->slices.loaded_count; i++) {
        const struct slice *s = c->slices.requested[i];
        struct block_run run;

        for (uint64_t block = s->first_block; block < s->end_block; block += run.count) {
            struct block_run whole = block_map_lookup(&c->layers.map, block, s->end_block - block);

            run = block_map_lookup(&c->layers.partial, block, whole.count);
            CHECK(run.location == whole.location);
        }
    }
}

/* Returns whether all are gone. */
static bool drop_retired_segments(struct segment_table *t)
{
    uint32_t slot;

    for (uint32_t i = 0; i < RUNS_PER_STEP && (slot = segment_table_first_dead(t)) != 0; i++)
        segment_table_remove(t, slot);
    return segment_table_first_dead(t) == 0;
}

/* No pass may run here, because slots are freed.  The loaded slices name only segments that stay. */
static int finish(struct map_loader *ld)
{
    struct vdisk_context *c = ld->context;

    map_pass_release(&ld->partial);
    vdisk_wake(c);
    if (!drop_retired_segments(&c->layers.segments))
        return DFS_EAGAIN;
    if (verify_enabled)
        verify_slices(c);
    slice_table_release(&c->slices);
    layers_end_loading(&c->layers);
    return 0;
}

int map_loader_step(struct map_loader *ld, char error[JOURNAL_ERROR_MAX])
{
    int rc = ld->progress == WHOLE_READING ? map_pass_step(&ld->whole, error) : DFS_EAGAIN;

    if (rc == 0)
        ld->progress = WHOLE_APPLIED;
    if (ld->progress == WHOLE_APPLIED)
        return finish(ld);
    return rc == DFS_EAGAIN ? load_slices(ld, error) : rc;
}
