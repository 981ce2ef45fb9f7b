/* Fragments the only virtual disk for sizes.py: `fill_disk MASTERS COUNT` gives it the block map of COUNT writes of
 * one block, at random odd addresses.
 *
 * The disk's own code merges them and writes the checkpoints, one for each 64 MiB as under a guest.  Only the segments
 * are not stored: their ids are in volume 0, so these blocks cannot be read.  Those at even addresses keep their
 * content. */
#include "gateway/nbd/vdisk/checkpoint.h"
#include "gateway/nbd/vdisk/loader.h"
#include "needle/order.h"
#include "net/sys/rand.h"
#include "tests/bench/fill.h"

#define BLOCKS_PER_CHECKPOINT 16384u

static struct vdisk_context context;
static struct vdisk_checkpoint checkpoint;
static struct map_loader *loader;

static void step(struct loop_msg *msg)
{
    char error[JOURNAL_ERROR_MAX] = "";

    (void)msg;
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

static void on_load(void *arg, struct bytes manifest)
{
    (void)arg;
    context.journal = journal;
    must(map_loader_new(&context, manifest, false, &loader), "load the manifest");
}

static void on_checkpoint(void *arg)
{
    (void)arg;
    vdisk_checkpoint_begin(&checkpoint, context.manifest.size_bytes);
}

static void on_report(void *arg, struct journal_report *report)
{
    (void)arg;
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

int main(int argc, char **argv)
{
    static struct journal_ops ops = {.load = on_load, .checkpoint = on_checkpoint, .report = on_report};
    uint64_t count = argc == 3 ? strtoull(argv[2], NULL, 10) : 0;

    if (count == 0) {
        fprintf(stderr, "usage: fill_disk MASTERS COUNT\n");
        return 2;
    }
    uint64_t id = find_journal(argv[1], JOURNAL_KIND_DISK);
    context.client = &admin.client;
    context.loop = admin.client.objects->loop;
    context.large_map_bytes = VDISK_LARGE_MAP_BYTES;
    context.step.run = step;
    layers_init(&context.layers, &context.pool);
    vdisk_checkpoint_init(&checkpoint, &context);
    checkpoint.cleaner.is_stopped = true;
    take_journal(id, &ops);
    for (uint64_t first = 0; first < count; first += BLOCKS_PER_CHECKPOINT) {
        add_writes(first, (uint32_t)min_u64(count - first, BLOCKS_PER_CHECKPOINT));
        journal_want_checkpoint(journal);
        await_event("commit a checkpoint");
    }
    release_journal();
    return 0;
}
