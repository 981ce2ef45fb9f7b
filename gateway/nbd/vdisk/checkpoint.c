/* The phases of a checkpoint.  Each returns 0 when it has set the next phase, or DFS_EAGAIN when it needs another step.
 *
 * A checkpoint retires exactly the segments that have no live block in its map.  The loader depends on that: it takes
 * a segment without live blocks for one that has been retired.  So a checkpoint does nothing before the map is loaded
 * completely. */
#include "gateway/nbd/vdisk/checkpoint.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "needle/verify.h"

#define SLICES_PER_LARGE_MAP 64u /* at most, so a slice has at least 64 KiB */
#define SLICE_PER_CHANGES 2u
/* Each blob enlarges all later manifests, so the slices of a large map grow with the manifest. */
#define SLICE_PER_MANIFEST 4u

void vdisk_checkpoint_init(struct vdisk_checkpoint *k, struct vdisk_context *context)
{
    *k = (struct vdisk_checkpoint){
        .context = context,
        .map_writer.context = context,
        .merge = {.context = context, .map_writer = &k->map_writer},
        .defragmenter.context = context,
        .cleaner = {.context = context, .room_bytes = UINT64_MAX, .allowed_blocks = UINT64_MAX},
    };
}

void vdisk_checkpoint_release(struct vdisk_checkpoint *k)
{
    segment_cleaner_release(&k->cleaner);
    defragmenter_release(&k->defragmenter);
    layer_merge_release(&k->merge);
    map_writer_release(&k->map_writer);
    k->phase = CHECKPOINT_IDLE;
}

void vdisk_checkpoint_begin(struct vdisk_checkpoint *k, uint64_t size_bytes)
{
    CHECK(k->phase == CHECKPOINT_IDLE);
    k->is_uncommitted = true;
    k->size_bytes = size_bytes;
    k->earlier_blobs = k->context->manifest.blob_count;
    k->bytes_at_start = k->map_writer.added_bytes;
    k->next_slot = 1;
    k->phase = size_bytes != 0 ? CHECKPOINT_AWAIT_MAP : CHECKPOINT_RETIRE_ALL;
    if (size_bytes != 0)
        layers_freeze(&k->context->layers);
    journal_expect_blobs(k->context->journal, k->context->layers.frozen.buffered_blocks * STORED_BLOCK_BYTES);
    vdisk_wake(k->context);
}

/* The loader's last step is followed by another. */
static int await_map(struct vdisk_checkpoint *k)
{
    if (k->context->layers.is_loading)
        return DFS_EAGAIN;
    layers_begin_merge(&k->context->layers);
    k->phase = CHECKPOINT_MERGE_TAIL;
    return 0;
}

static int merge_frozen(struct vdisk_checkpoint *k)
{
    int rc;

    k->merge.is_optional = k->phase != CHECKPOINT_MERGE_TAIL;
    if ((rc = layer_merge_step(&k->merge)) != 0)
        return rc;
    journal_expect_blobs(k->context->journal, 0);
    if (k->phase == CHECKPOINT_MERGE_TAIL && !k->cleaner.is_stopped) {
        k->phase = CHECKPOINT_DEFRAGMENT;
        return 0;
    }
    if (k->phase != CHECKPOINT_MERGE_CLEANED)
        segment_cleaner_begin(&k->cleaner);
    else
        segment_cleaner_end_batch(&k->cleaner, k->merge.was_rejected);
    k->merge.was_rejected = false;
    k->phase = CHECKPOINT_CLEAN;
    return 0;
}

/* It comes before the cleaner, which would move the blocks and so outdate their copies. */
static int defragment(struct vdisk_checkpoint *k)
{
    int rc = defragmenter_step(&k->defragmenter);

    if (rc == 0)
        k->phase = CHECKPOINT_MERGE_DEFRAGMENTED;
    return rc;
}

static void plan_slice(struct vdisk_checkpoint *k)
{
    const struct vdisk_context *c = k->context;
    uint64_t map_bytes = disk_manifest_blob_bytes(&c->manifest);
    uint64_t changes = k->map_writer.added_bytes - k->bytes_at_start;
    uint64_t per_changes = max_u64(SLICE_PER_CHANGES, map_bytes / MAP_CHANGES_BYTES_MAX);
    uint64_t for_manifest = SLICE_PER_MANIFEST * disk_manifest_bytes(&c->manifest);
    uint64_t least = max_u64(c->large_map_bytes / SLICES_PER_LARGE_MAP, for_manifest);

    k->bytes_at_end = k->map_writer.added_bytes + max_u64(per_changes * changes, least);
    k->slice_left = changes > 0 ? DISK_BLOCKS_MAX : 0;
    k->separates_changes = map_bytes > c->large_map_bytes;
}

static int clean(struct vdisk_checkpoint *k)
{
    int rc = segment_cleaner_step(&k->cleaner);

    if (rc != 0)
        return rc;
    if (k->context->layers.frozen.buffered_blocks > 0) {
        k->phase = CHECKPOINT_MERGE_CLEANED;
        return 0;
    }
    plan_slice(k);
    k->phase = CHECKPOINT_SLICE;
    return 0;
}

/* In a large map, the blob with the changes ends after the first run of the slice.  The manifest then shows that the
 * following blobs have no changes, so a read that needs another slice passes over them. */
static int separate_changes(struct vdisk_checkpoint *k)
{
    if (!k->separates_changes || k->slice_left == DISK_BLOCKS_MAX)
        return 0;
    int rc = map_writer_flush(&k->map_writer);
    k->separates_changes = rc != 0;
    return rc;
}

/* A slice omits unmapped runs.  Whatever an earlier blob maps there was unmapped by a later one, which lives at least as long. */
static int write_slice(struct vdisk_checkpoint *k)
{
    struct vdisk_context *c = k->context;
    struct map_writer *w = &k->map_writer;
    int rc;

    for (uint32_t i = 0; k->slice_left > 0 && w->added_bytes < k->bytes_at_end; i++) {
        struct block_run run;

        if (i == RUNS_PER_STEP) {
            vdisk_wake(c);
            return DFS_EAGAIN;
        }
        if ((rc = separate_changes(k)) != 0 || (rc = map_writer_reserve(w, 1)) != 0)
            return rc;
        run = block_map_lookup(&c->layers.map, c->manifest.next_slice, k->slice_left);
        if (run.location != LOCATION_NONE)
            map_writer_add(w, run);
        c->manifest.next_slice = (uint32_t)((run.block + run.count) % DISK_BLOCKS_MAX);
        w->slice_blocks += run.count;
        k->slice_left -= run.count;
    }
    if ((rc = map_writer_flush(w)) == 0)
        k->phase = CHECKPOINT_RETIRE;
    return rc;
}

static int retire_segment(struct vdisk_context *c, uint32_t slot)
{
    int rc = vdisk_retire(c, &c->layers.segments.slots[slot].needle);

    if (rc == 0)
        segment_table_remove(&c->layers.segments, slot);
    return rc;
}

static int retire_oldest_blobs(struct vdisk_context *c, uint32_t count)
{
    struct disk_manifest *m = &c->manifest;
    int rc;

    if (count == 0)
        return 0;
    for (uint32_t i = 0; i < count; i++)
        if ((rc = vdisk_retire(c, &m->blobs[i].needle)) != 0)
            return rc;
    m->blob_count -= count;
    memmove(m->blobs, m->blobs + count, m->blob_count * sizeof *m->blobs);
    return 0;
}

static int finish(struct vdisk_checkpoint *k)
{
    struct vdisk_context *c = k->context;
    struct bytes manifest = BYTES_NONE;
    int rc;

    c->manifest.size_bytes = k->size_bytes;
    if (k->size_bytes != 0 && (rc = disk_manifest_encode(&c->manifest, &manifest)) != 0)
        return rc;
    k->phase = CHECKPOINT_IDLE;
    rc = journal_checkpoint_finish(c->journal, manifest);
    free((void *)manifest.p);
    return rc;
}

static int retire_unused(struct vdisk_checkpoint *k)
{
    struct vdisk_context *c = k->context;
    uint32_t slot;
    int rc;

    for (uint32_t i = 0; (slot = segment_table_first_dead(&c->layers.segments)) != 0; i++) {
        if (i == RUNS_PER_STEP) {
            vdisk_wake(c);
            return DFS_EAGAIN;
        }
        CHECK(c->layers.segments.slots[slot].live == 0 && c->layers.segments.slots[slot].state != SEGMENT_IN_TAIL);
        if ((rc = retire_segment(c, slot)) != 0)
            return rc;
    }
    if (verify_enabled)
        layers_verify(&c->layers);
    rc = retire_oldest_blobs(c, (uint32_t)min_u64(disk_manifest_obsolete_blobs(&c->manifest), k->earlier_blobs));
    return rc != 0 ? rc : finish(k);
}

static int retire_all(struct vdisk_checkpoint *k)
{
    struct vdisk_context *c = k->context;
    const struct segment_table *t = &c->layers.segments;
    int rc;

    CHECK(k->size_bytes == 0 && !c->layers.is_loading);
    for (uint32_t i = 0; k->next_slot < t->slot_count; i++, k->next_slot++) {
        if (i == RUNS_PER_STEP) {
            vdisk_wake(c);
            return DFS_EAGAIN;
        }
        if (t->slots[k->next_slot].state != SEGMENT_FREE && (rc = retire_segment(c, k->next_slot)) != 0)
            return rc;
    }
    rc = retire_oldest_blobs(c, c->manifest.blob_count);
    return rc != 0 ? rc : finish(k);
}

void vdisk_checkpoint_step(struct vdisk_checkpoint *k)
{
    static int (*const phases[])(struct vdisk_checkpoint *) = {
        [CHECKPOINT_AWAIT_MAP] = await_map,
        [CHECKPOINT_MERGE_TAIL] = merge_frozen,
        [CHECKPOINT_DEFRAGMENT] = defragment,
        [CHECKPOINT_MERGE_DEFRAGMENTED] = merge_frozen,
        [CHECKPOINT_CLEAN] = clean,
        [CHECKPOINT_MERGE_CLEANED] = merge_frozen,
        [CHECKPOINT_SLICE] = write_slice,
        [CHECKPOINT_RETIRE] = retire_unused,
        [CHECKPOINT_RETIRE_ALL] = retire_all,
    };
    int rc;

    if (k->phase == CHECKPOINT_IDLE)
        return;
    rc = phases[k->phase](k);
    if (rc == 0)
        vdisk_wake(k->context);
    else if (rc != DFS_EAGAIN)
        vdisk_fail(k->context, rc, "cannot write a checkpoint of disk '%s': %s", k->context->name, dfs_err_text(rc));
}
