/* A map blob, through the loader of a read-only disk.  What loads has consistent counts, and what decodes encodes to the same bytes.
 * The input is also tried with its CRC corrected.  The functions of the journal and the loop here replace the real ones. */
#include <stdlib.h>

#include "gateway/nbd/vdisk/loader.h"
#include "gateway/nbd/vdisk/map_blob.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct bytes blob;

void loop_post(struct loop *, struct loop_msg *)
{
}

/* The buffer pool's timer, which never fires here. */
void loop_timer_init(struct loop_timer *t, struct loop *loop, void (*fn)(void *arg), void *arg)
{
    *t = (struct loop_timer){.loop = loop, .fn = fn, .arg = arg};
}

void loop_timer_set(struct loop_timer *t, uint64_t)
{
    t->armed = true;
}

bool loop_timer_pending(const struct loop_timer *t)
{
    return t->armed;
}

void loop_timer_release(struct loop_timer *t)
{
    t->armed = false;
}

int journal_read_start(const struct journal_client *, struct journal *, struct journal_read *r)
{
    memcpy(r->buffer, blob.p, r->length);
    r->done(r, 0);
    return 0;
}

void journal_read_cancel(struct journal_read *)
{
}

int journal_retire(struct journal *, const struct journal_needle *)
{
    abort();
}

static void check_counts(const struct layers *l)
{
    uint64_t mapped = 0, live = 0;

    for (uint64_t block = 0; block < DISK_BLOCKS_MAX;) {
        struct block_run run = layers_lookup(l, block, DISK_BLOCKS_MAX - block).run;

        if (run.location != LOCATION_NONE) {
            const struct segment_slot *s = &l->segments.slots[location_slot(run.location)];

            CHECK(s->state == SEGMENT_IN_MAP && location_position(run.location) + run.count <= s->blocks);
            mapped += run.count;
        }
        block += run.count;
    }
    for (uint32_t slot = 1; slot < l->segments.slot_count; slot++)
        live += l->segments.slots[slot].live;
    CHECK(mapped == live && mapped == layers_live_blocks(l));
}

/* The manifest lists the blob twice, so that the loader meets segments that it knows. */
static void load(void)
{
    struct manifest_blob listed[2] = {{.needle.stored.bytes = (uint32_t)blob.n}, {.needle.stored.bytes = (uint32_t)blob.n}};
    struct disk_manifest m = {.size_bytes = VDISK_SIZE_MAX / 2, .depth = 1, .blobs = listed, .blob_count = 2};
    static struct vdisk_context c;
    char error[JOURNAL_ERROR_MAX];
    struct map_loader *loader;
    struct bytes manifest;
    int rc;

    layers_init(&c.layers, &c.pool);
    CHECK(disk_manifest_encode(&m, &manifest) == 0 && map_loader_new(&c, manifest, false, &loader) == 0);
    while ((rc = map_loader_step(loader, error)) == DFS_EAGAIN)
        ;
    CHECK(rc == 0 || rc == DFS_ECORRUPT);
    if (rc == 0)
        check_counts(&c.layers);
    map_loader_free(loader);
    while (!layers_release_some(&c.layers))
        ;
    disk_manifest_release(&c.manifest);
    free((void *)manifest.p);
}

static void try_blob(struct bytes in)
{
    static char buffer[MAP_BLOB_BYTES_MAX];
    struct map_blob_reader reader;
    struct map_blob_builder builder;
    struct map_extent e;

    if (map_blob_open(&reader, in) != 0)
        return;
    map_blob_begin(&builder, buffer);
    while (reader.rest.n > 0 && map_blob_room(&builder) > 0 && map_blob_next(&reader, &e) == 0)
        map_blob_add(&builder, &e);
    CHECK(reader.rest.n > 0 || bytes_eq(in, map_blob_finish(&builder)));
    blob = in;
    load();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *corrected;

    try_blob(bytes_of(data, size));
    if (size < 4)
        return 0;
    CHECK((corrected = malloc(size)) != NULL);
    memcpy(corrected, data, size);
    be32_put(corrected + size - 4, crc32c(0, data, size - 4));
    try_blob(bytes_of(corrected, size));
    free(corrected);
    return 0;
}
