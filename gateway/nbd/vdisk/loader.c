/* Reads several blobs ahead, and applies them in order.  Blobs name a segment by its file id, so the loader keeps a hash table from
 * ids to slots.  Old blobs also name segments that have been retired since; these end without live blocks, and are dropped. */
#include "gateway/nbd/vdisk/loader.h"

#include <stdio.h>

#include "gateway/nbd/vdisk/map_blob.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define READS_MAX 8u
#define BLOB_BYTES_PER_BUCKET 64u
#define BUCKETS_MAX (1u << 24)

struct blob_read {
    struct journal_read read; /* its buffer is NULL if it is unused */
    bool has_ended;
    int rc;
};

struct map_loader {
    struct vdisk_context *context;
    bool skips_damage;
    uint32_t applied, requested;       /* blobs */
    struct blob_read reads[READS_MAX]; /* blob i has reads[i % READS_MAX] */

    bool is_applying; /* the next blob has arrived, and `blob` reads it */
    struct map_blob_reader blob;
    struct block_run rest; /* of its current extent */
    uint32_t *slots;       /* of the blob's segments, by their numbers */
    uint32_t slot_cap;

    uint32_t *buckets; /* the first slot of each chain, or 0 */
    uint32_t bucket_count;
    uint32_t *chain; /* by slot: the next one, or 0 */
    uint32_t chain_cap;
};

int map_loader_new(struct vdisk_context *context, struct bytes manifest, bool skips_damage, struct map_loader **out)
{
    struct map_loader *ld;
    uint64_t blob_bytes = 0;
    int rc = disk_manifest_decode(manifest, &context->manifest);

    if (rc != 0)
        return rc;
    if ((ld = calloc(1, sizeof *ld)) == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < context->manifest.blob_count; i++)
        blob_bytes += context->manifest.blobs[i].needle.stored.bytes;
    ld->context = context;
    ld->skips_damage = skips_damage;
    ld->bucket_count = (uint32_t)min_u64(blob_bytes / BLOB_BYTES_PER_BUCKET + 1, BUCKETS_MAX);
    if ((ld->buckets = calloc(ld->bucket_count, sizeof *ld->buckets)) == NULL) {
        free(ld);
        return DFS_ENOMEM;
    }
    context->layers.segments.depth = context->manifest.depth;
    vdisk_wake(context);
    *out = ld;
    return 0;
}

static void release_read(struct map_loader *ld, struct blob_read *r)
{
    if (r->read.buffer != NULL && !r->has_ended)
        journal_read_cancel(&r->read);
    buffer_pool_put(&ld->context->pool, r->read.buffer, POOL_BUFFER_BYTES);
    *r = (struct blob_read){0};
}

void map_loader_free(struct map_loader *ld)
{
    if (ld == NULL)
        return;
    for (uint32_t i = 0; i < READS_MAX; i++)
        release_read(ld, &ld->reads[i]);
    free(ld->slots);
    free(ld->buckets);
    free(ld->chain);
    free(ld);
}

uint32_t map_loader_applied(const struct map_loader *ld)
{
    return ld->applied;
}

static void on_read(struct journal_read *read, int rc)
{
    struct blob_read *r = CONTAINER_OF(read, struct blob_read, read);

    r->has_ended = true;
    r->rc = rc;
    vdisk_wake(read->arg);
}

static int read_ahead(struct map_loader *ld)
{
    struct vdisk_context *c = ld->context;

    for (; ld->requested < c->manifest.blob_count && ld->requested < ld->applied + READS_MAX; ld->requested++) {
        const struct journal_needle *needle = &c->manifest.blobs[ld->requested].needle.stored;
        struct journal_read *read = &ld->reads[ld->requested % READS_MAX].read;
        int rc;

        *read = (struct journal_read){.fid = needle->fid, .length = needle->bytes, .verify = true,
                                      .buffer = buffer_pool_get(&c->pool, POOL_BUFFER_BYTES), .arg = c, .done = on_read};
        if ((rc = read->buffer != NULL ? journal_read_start(c->client, c->journal, read) : DFS_ENOMEM) != 0)
            return rc;
    }
    return 0;
}

/* Gives the segment's number in this blob a slot: the one that an earlier blob gave the segment, or a new one. */
static int add_segment(struct map_loader *ld, const struct map_extent *e)
{
    struct segment_table *t = &ld->context->layers.segments;
    const struct fid *fid = &e->needle.stored.fid;
    uint32_t *bucket = &ld->buckets[(fid->key * UINT64_C(0x9e3779b97f4a7c15) >> 32) % ld->bucket_count], slot;
    int rc;

    if (e->needle.depth > t->depth)
        return DFS_ECORRUPT;
    for (slot = *bucket; slot != 0; slot = ld->chain[slot]) {
        const struct fid *known = &t->slots[slot].needle.stored.fid;

        if (known->key == fid->key && known->volume_id == fid->volume_id)
            break;
    }
    if (slot == 0) {
        if ((rc = segment_table_add(t, &e->needle, e->segment_blocks, SEGMENT_IN_MAP, &slot)) != 0)
            return rc;
        if (!ARRAY_RESERVE(ld->chain, ld->chain_cap, slot + 1))
            return DFS_ENOMEM;
        ld->chain[slot] = *bucket;
        *bucket = slot;
    }
    if (!ARRAY_RESERVE(ld->slots, ld->slot_cap, e->segment + 1))
        return DFS_ENOMEM;
    ld->slots[e->segment] = slot;
    return 0;
}

static int take_next_extent(struct map_loader *ld)
{
    const struct vdisk_context *c = ld->context;
    struct map_extent e;
    int rc = map_blob_next(&ld->blob, &e);

    if (rc != 0 || (e.is_first_use && (rc = add_segment(ld, &e)) != 0))
        return rc;
    ld->rest = (struct block_run){e.block, e.count, LOCATION_NONE};
    if (e.segment == 0)
        return 0;
    if (e.position + e.count > c->layers.segments.slots[ld->slots[e.segment]].blocks ||
        (e.block + e.count - 1) * VDISK_BLOCK_BYTES >= c->manifest.size_bytes)
        return DFS_ECORRUPT;
    ld->rest.location = location_in(ld->slots[e.segment], e.position);
    return 0;
}

static void end_blob(struct map_loader *ld, struct blob_read *r)
{
    release_read(ld, r);
    ld->rest.count = 0;
    ld->is_applying = false;
    ld->applied++;
}

/* Applies a part of the next blob, which has arrived. */
static int apply_blob(struct map_loader *ld, struct blob_read *r)
{
    int32_t budget = 2 * RUNS_PER_STEP; /* the disk does nothing else in this step */
    int rc = r->rc == DFS_ENOTFOUND ? DFS_ECORRUPT : r->rc;

    if (rc == 0 && !ld->is_applying)
        rc = map_blob_open(&ld->blob, bytes_of(r->read.buffer, r->read.length));
    ld->is_applying = true;
    while (rc == 0 && budget > 0) {
        if (ld->rest.count > 0) {
            rc = layers_assign(&ld->context->layers, &ld->rest, &budget);
        } else if (ld->blob.rest.n > 0) {
            rc = take_next_extent(ld);
        } else {
            end_blob(ld, r);
            break;
        }
    }
    return rc;
}

/* Returns whether all are gone. */
static bool drop_retired_segments(struct segment_table *t)
{
    uint32_t slot;

    for (uint32_t i = 0; i < RUNS_PER_STEP && (slot = segment_table_first_dead(t)) != 0; i++)
        segment_table_remove(t, slot);
    return segment_table_first_dead(t) == 0;
}

int map_loader_step(struct map_loader *ld, char error[JOURNAL_ERROR_MAX])
{
    struct vdisk_context *c = ld->context;
    struct blob_read *r = &ld->reads[ld->applied % READS_MAX];
    int rc;

    if (ld->applied == c->manifest.blob_count) {
        if (drop_retired_segments(&c->layers.segments)) {
            layers_end_merge(&c->layers);
            return 0;
        }
    } else if ((rc = read_ahead(ld)) == 0 && !r->has_ended) {
        return DFS_EAGAIN;
    } else if (rc != 0 || (rc = apply_blob(ld, r)) != 0) {
        char fid[FID_TEXT_MAX];

        fid_format(&c->manifest.blobs[ld->applied].needle.stored.fid, fid);
        snprintf(error, JOURNAL_ERROR_MAX, "cannot load the block map of disk '%s' from needle %s: %s", c->name, fid,
                 dfs_err_text(r->rc != 0 ? r->rc : rc));
        if (rc != DFS_ECORRUPT || !ld->skips_damage)
            return rc;
        log_warning("%s; the space of segments that only this needle names is not freed", error);
        end_blob(ld, r);
    }
    vdisk_wake(c);
    return DFS_EAGAIN;
}
