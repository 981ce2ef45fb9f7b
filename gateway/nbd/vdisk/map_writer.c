/* Encodes runs of the block map into one blob at a time. */
#include "gateway/nbd/vdisk/map_writer.h"

#include "needle/array.h"
#include "needle/err.h"

static_assert(MAP_BLOB_BYTES_MAX <= POOL_BUFFER_BYTES, "a buffer holds a map blob");

/* In a full store a blob ends at this size, so that it may use the last part of the reserve. */
#define FULL_BLOB_BYTES (JOURNAL_LARGE_BYTES - (32u << 10))

void map_writer_release(struct map_writer *w)
{
    buffer_pool_put(&w->context->pool, w->blob.buffer, POOL_BUFFER_BYTES);
    w->blob.buffer = NULL;
    w->is_writing = false;
}

static void on_stored(struct journal_write *write)
{
    struct map_writer *w = write->arg;
    struct disk_manifest *m = &w->context->manifest;

    m->blobs[m->blob_count++] = (struct manifest_blob){{write->needle, m->depth}, w->slice_blocks};
    map_writer_release(w);
    vdisk_wake(w->context);
}

int map_writer_flush(struct map_writer *w)
{
    struct disk_manifest *m = &w->context->manifest;
    int rc;

    if (w->blob.buffer == NULL)
        return 0;
    if (w->is_writing)
        return DFS_EAGAIN;
    if (!ARRAY_RESERVE(m->blobs, m->blob_cap, m->blob_count + 1))
        return DFS_ENOMEM;
    w->payload = map_blob_finish(&w->blob);
    w->write = (struct journal_write){.pieces = &w->payload, .piece_count = 1, .arg = w, .done = on_stored};
    if ((rc = journal_write_blob(w->context->journal, &w->write)) != 0)
        return rc;
    w->is_writing = true;
    return DFS_EAGAIN;
}

static bool has_room(const struct map_writer *w, uint32_t extents)
{
    return map_blob_room(&w->blob) >= extents && (w->blob.bytes < FULL_BLOB_BYTES || !journal_is_full(w->context->journal));
}

int map_writer_reserve(struct map_writer *w, uint32_t extents)
{
    char *buffer;

    if (w->blob.buffer != NULL)
        return !w->is_writing && has_room(w, extents) ? 0 : map_writer_flush(w);
    if ((buffer = buffer_pool_get(&w->context->pool, POOL_BUFFER_BYTES)) == NULL)
        return DFS_ENOMEM;
    map_blob_begin(&w->blob, buffer);
    w->serial++;
    w->slice_blocks = 0;
    return 0;
}

void map_writer_add(struct map_writer *w, struct block_run run)
{
    struct map_extent e = {.block = run.block, .count = run.count};
    uint32_t bytes_before = w->blob.bytes;

    if (run.location != LOCATION_NONE) {
        struct segment_slot *s = &w->context->layers.segments.slots[location_slot(run.location)];

        if (s->last_blob != w->serial) {
            s->last_blob = w->serial;
            s->number = (uint16_t)(w->blob.segment_count + 1);
            e.is_first_use = true;
            e.needle = s->needle;
            e.segment_blocks = s->blocks;
        }
        e.segment = s->number;
        e.position = location_position(run.location);
    }
    map_blob_add(&w->blob, &e);
    w->added_bytes += w->blob.bytes - bytes_before;
}
