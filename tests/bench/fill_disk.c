/* Fragments the only virtual disk for sizes.py: `fill_disk MASTERS COUNT` gives it the block map of COUNT writes of
 * one block, at random odd addresses.
 *
 * The disk's own code merges them and writes the checkpoints, one for each 64 MiB as under a guest.  Only the segments
 * are not stored: their ids are in volume 0, so these blocks cannot be read.  Those at even addresses keep their
 * content.
 *
 * `fill_disk MASTERS all` models a disk whose every block was written so, which would take hours and 45 GB.  It stores
 * what a read of block 0 needs if that is in the oldest slice: this slice, and the changes of all later checkpoints.  The
 * manifest has its full length, but names the same needle for all other slices. */
#include "gateway/nbd/vdisk/checkpoint.h"
#include "gateway/nbd/vdisk/loader.h"
#include "gateway/nbd/vdisk/map_blob.h"
#include "needle/array.h"
#include "needle/order.h"
#include "net/sys/rand.h"
#include "tests/bench/fill.h"

#define BLOCKS_PER_CHECKPOINT 16384u

static struct vdisk_context context;
static struct vdisk_checkpoint checkpoint;
static struct map_loader *loader;

static void step(struct loop_msg *)
{
    char error[JOURNAL_ERROR_MAX] = "";

    context.has_step = false;
    int rc = loader != NULL ? map_loader_step(loader, error) : DFS_EAGAIN;
    if (rc != DFS_EAGAIN) {
        map_loader_free(loader);
        loader = NULL;
        journal_loaded(journal, rc, error);
    }
    vdisk_checkpoint_step(&checkpoint);
    must(context.failure, context.error);
}

static void on_load(void *, struct bytes manifest)
{
    context.journal = journal;
    must(map_loader_new(&context, manifest, false, &loader), "load the manifest");
}

static void on_checkpoint(void *)
{
    vdisk_checkpoint_begin(&checkpoint, context.manifest.size_bytes);
}

static void on_report(void *, struct journal_report *report)
{
    report->usage.size_bytes = context.manifest.size_bytes;
    report->usage.live_bytes = layers_live_blocks(&context.layers) * VDISK_BLOCK_BYTES;
}

static void add_segment(const uint64_t *blocks, uint32_t count, uint64_t key)
{
    static const char content[STORED_BLOCK_BYTES];
    static char buffer[SEGMENT_BYTES_MAX];
    struct segment_builder segment;

    segment_begin(&segment, buffer);
    for (uint32_t i = 0; i < count; i++)
        segment_add_stored(&segment, blocks[i], 1, content);
    struct bytes payload = segment_finish(&segment);
    struct journal_needle needle = {.fid.key = key, .bytes = (uint32_t)payload.n, .born = journal_born(journal)};
    must(layers_apply(&context.layers, &segment.view, &needle), "apply a segment");
}

/* A checkpoint packs small writes in the order of their addresses. */
static void add_writes(uint64_t first, uint32_t count)
{
    static uint64_t blocks[BLOCKS_PER_CHECKPOINT];

    for (uint32_t i = 0; i < count; i++)
        blocks[i] = rand_mix64(first + i) % (context.manifest.size_bytes / VDISK_BLOCK_BYTES) | 1;
    qsort(blocks, count, sizeof *blocks, order_by_u64);
    for (uint32_t i = 0; i < count; i += SEGMENT_BLOCKS_MAX)
        add_segment(blocks + i, (uint32_t)min_u64(count - i, SEGMENT_BLOCKS_MAX), first + i + 1);
}

static void fragment(uint64_t count)
{
    for (uint64_t first = 0; first < count; first += BLOCKS_PER_CHECKPOINT) {
        add_writes(first, (uint32_t)min_u64(count - first, BLOCKS_PER_CHECKPOINT));
        journal_want_checkpoint(journal);
        await_event("commit a checkpoint");
    }
}

/* ---- the model of a disk that is fragmented everywhere ---- */

static struct map_blob_builder blob;
static char blob_buffer[MAP_BLOB_BYTES_MAX];

static void on_stored(struct journal_write *write)
{
    on_event(write);
}

static struct journal_needle store_blob(void)
{
    struct bytes payload = map_blob_finish(&blob);
    struct journal_write write = {.pieces = &payload, .piece_count = 1, .done = on_stored};

    must(journal_write_blob(journal, &write), "write a blob");
    await_event("store a blob");
    return write.needle;
}

/* Position 0 begins another segment. */
static void add_extent(uint64_t block, uint32_t position)
{
    static uint64_t key;
    struct map_extent e = {.block = block, .count = 1, .position = position, .is_first_use = position == 0};

    e.segment = blob.segment_count + e.is_first_use;
    e.segment_blocks = SEGMENT_BLOCKS_MAX;
    e.needle.stored = (struct journal_needle){.fid.key = ++key, .bytes = SEGMENT_BYTES_MAX};
    map_blob_add(&blob, &e);
}

/* Each block has a segment of its own.  The first keeps its content. */
static struct manifest_blob store_slice(void)
{
    uint64_t location = block_map_lookup(&context.layers.map, 0, 1).location;
    uint64_t blocks = 1;

    must(location != LOCATION_NONE ? 0 : DFS_ENOTFOUND, "find block 0");
    const struct segment_slot *slot = &context.layers.segments.slots[location_slot(location)];
    map_blob_begin(&blob, blob_buffer);
    map_blob_add(&blob, &(struct map_extent){.count = 1,
                                             .segment = 1,
                                             .position = location_position(location),
                                             .is_first_use = true,
                                             .needle = slot->needle,
                                             .segment_blocks = slot->blocks});
    while (map_blob_room(&blob) > 0)
        add_extent(blocks++, 0);
    return (struct manifest_blob){.needle.stored = store_blob(), .slice_blocks = blocks};
}

/* The blob ends after the first block of its checkpoint's slice. */
static struct manifest_blob store_changes(uint64_t seed)
{
    uint64_t stride = context.manifest.size_bytes / VDISK_BLOCK_BYTES / BLOCKS_PER_CHECKPOINT;

    map_blob_begin(&blob, blob_buffer);
    for (uint32_t i = 0; i < BLOCKS_PER_CHECKPOINT; i++)
        add_extent((i * stride + rand_mix64(seed + i) % stride) | 1, i % SEGMENT_BLOCKS_MAX);
    return (struct manifest_blob){.needle.stored = store_blob(), .slice_blocks = 1};
}

/* Returns the addresses that its slice covers. */
static uint64_t list_blob(struct manifest_blob b, uint64_t checkpoint_number)
{
    struct disk_manifest *m = &context.manifest;

    must(ARRAY_RESERVE(m->blobs, m->blob_cap, m->blob_count + 1) ? 0 : DFS_ENOMEM, "list a blob");
    b.needle.stored.born = checkpoint_number;
    m->blobs[m->blob_count++] = b;
    return b.slice_blocks;
}

static void fragment_everywhere(void)
{
    struct disk_manifest *m = &context.manifest;
    uint64_t disk_blocks = m->size_bytes / VDISK_BLOCK_BYTES;
    uint64_t changes_bytes = 0, covered = 0;
    struct bytes encoded;

    journal_want_checkpoint(journal);
    await_event("begin a checkpoint");
    struct manifest_blob slice = store_slice();
    m->blob_count = 0;
    for (uint64_t number = 1; changes_bytes < MAP_CHANGES_BYTES_MAX; number++) {
        covered += list_blob(store_changes(number * BLOCKS_PER_CHECKPOINT), number);
        changes_bytes += blob.bytes;
        while (covered < disk_blocks * changes_bytes / MAP_CHANGES_BYTES_MAX)
            covered += list_blob(slice, number);
    }
    m->blobs[m->blob_count - 1].slice_blocks += DISK_BLOCKS_MAX - covered;
    m->next_slice = DISK_BLOCKS_MAX - 1; /* so the second blob begins with block 0 */
    must(disk_manifest_encode(m, &encoded), "encode the manifest");
    must(journal_checkpoint_finish(journal, encoded), "finish the checkpoint");
    await_event("commit the checkpoint");
    free((void *)encoded.p);
}

int main(int argc, char **argv)
{
    static struct journal_ops ops = {.load = on_load, .checkpoint = on_checkpoint, .report = on_report};
    bool is_everywhere = argc == 3 && strcmp(argv[2], "all") == 0;
    uint64_t count = argc == 3 ? strtoull(argv[2], NULL, 10) : 0;

    if (count == 0 && !is_everywhere) {
        fprintf(stderr, "usage: fill_disk MASTERS COUNT|all\n");
        return 2;
    }
    if (is_everywhere)
        ops.checkpoint = on_event;
    uint64_t id = find_journal(argv[1], JOURNAL_KIND_DISK);
    context.client = &admin.client;
    context.loop = admin.client.objects->loop;
    context.large_map_bytes = VDISK_LARGE_MAP_BYTES;
    context.step.run = step;
    layers_init(&context.layers, &context.pool);
    vdisk_checkpoint_init(&checkpoint, &context);
    checkpoint.cleaner.is_stopped = true;
    take_journal(id, &ops);
    if (is_everywhere)
        fragment_everywhere();
    else
        fragment(count);
    release_journal();
    return 0;
}
