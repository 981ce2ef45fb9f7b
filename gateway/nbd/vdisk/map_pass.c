/* Reads several blobs ahead, and applies them in order.  A segment gets its slot when an extent of it is applied, so a
 * partial pass takes no memory for the addresses that it passes over. */
#include "gateway/nbd/vdisk/map_pass.h"

#include <stdio.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define BLOB_BYTES_PER_BUCKET 64u
#define BUCKETS_MAX           (1u << 24)
#define DECODES_PER_RUN       8 /* decoding this many extents takes as long as applying one */
#define SKIPS_PER_DECODE      8

struct blob_segment {
    struct disk_needle needle;
    uint32_t blocks;
    uint32_t slot; /* 0: not looked up yet */
};

/* ---- segments ---- */

int segment_index_init(struct segment_index *index, const struct disk_manifest *m)
{
    uint32_t count = (uint32_t)min_u64(disk_manifest_blob_bytes(m) / BLOB_BYTES_PER_BUCKET + 1, BUCKETS_MAX);

    *index = (struct segment_index){.buckets = calloc(count, sizeof *index->buckets), .bucket_count = count};
    return index->buckets != NULL ? 0 : DFS_ENOMEM;
}

void segment_index_release(struct segment_index *index)
{
    free(index->buckets);
    free(index->chain);
    *index = (struct segment_index){0};
}

/* Sets s->slot to the one that an earlier blob or pass gave the segment, or to a new one. */
static int find_slot(struct map_pass *p, struct blob_segment *s)
{
    struct segment_table *t = &p->context->layers.segments;
    struct segment_index *index = p->index;
    const struct fid *fid = &s->needle.stored.fid;
    uint32_t *bucket = &index->buckets[(fid->key * UINT64_C(0x9e3779b97f4a7c15) >> 32) % index->bucket_count];

    if (s->needle.depth > t->depth)
        return DFS_ECORRUPT;
    for (s->slot = *bucket; s->slot != 0; s->slot = index->chain[s->slot]) {
        const struct fid *known = &t->slots[s->slot].needle.stored.fid;

        if (known->key == fid->key && known->volume_id == fid->volume_id)
            return 0;
    }
    int rc = segment_table_add(t, &s->needle, s->blocks, SEGMENT_IN_MAP, &s->slot);
    if (rc != 0)
        return rc;
    if (!ARRAY_RESERVE(index->chain, index->chain_cap, s->slot + 1))
        return DFS_ENOMEM;
    index->chain[s->slot] = *bucket;
    *bucket = s->slot;
    return 0;
}

/* ---- extents ---- */

static int take_extent(struct map_pass *p, struct map_extent *e)
{
    int rc = map_blob_next(&p->blob, e);

    if (rc != 0 || !e->is_first_use)
        return rc;
    if (!ARRAY_RESERVE(p->segments, p->segment_cap, e->segment + 1))
        return DFS_ENOMEM;
    p->segments[e->segment] = (struct blob_segment){.needle = e->needle, .blocks = e->segment_blocks};
    return 0;
}

static int run_of(struct map_pass *p, const struct map_extent *e, struct block_run *out)
{
    const struct vdisk_context *c = p->context;

    *out = (struct block_run){e->block, e->count, LOCATION_NONE};
    if (e->segment == 0)
        return 0;
    struct blob_segment *s = &p->segments[e->segment];
    int rc = s->slot == 0 ? find_slot(p, s) : 0;
    if (rc != 0)
        return rc;
    if (e->position + e->count > c->layers.segments.slots[s->slot].blocks ||
        (e->block + e->count - 1) * VDISK_BLOCK_BYTES >= c->manifest.size_bytes)
        return DFS_ECORRUPT;
    out->location = location_in(s->slot, e->position);
    return 0;
}

/* Applies the parts of an extent of that blob which lie in the slices of the pass. */
static int apply_to_slices(struct map_pass *p, uint32_t blob, const struct map_extent *e, int32_t *budget)
{
    for (uint32_t i = 0; i < p->slice_count; i++) {
        const struct slice *s = p->slices[i];
        struct block_run run;

        if (e->block >= s->end_block || e->block + e->count <= s->first_block || blob < s->blob)
            continue;
        int rc = run_of(p, e, &run);
        if (rc != 0)
            return rc;
        block_run_skip(&run, max_u64(s->first_block, run.block) - run.block);
        run.count = min_u64(run.count, s->end_block - run.block);
        rc = block_map_assign(&p->context->layers.partial, run);
        if (rc != 0)
            return rc;
        *budget -= DECODES_PER_RUN;
    }
    (*budget)--;
    return 0;
}

/* A checkpoint's changes are sorted, so the extents after one at `block` mostly lie between the same two slices. */
static void skip_between_slices(struct map_pass *p, uint64_t block, int32_t *budget)
{
    uint64_t first = 0, end = DISK_BLOCKS_MAX;

    for (uint32_t i = 0; i < p->slice_count; i++) {
        const struct slice *s = p->slices[i];

        if (s->end_block <= block)
            first = max_u64(first, s->end_block);
        else
            end = min_u64(end, s->first_block);
    }
    if (*budget <= 0)
        return;
    uint32_t skipped = map_blob_skip(&p->blob, first, end, (uint32_t)*budget * SKIPS_PER_DECODE);
    *budget -= (int32_t)(skipped / SKIPS_PER_DECODE);
}

static int apply_next_extent(struct map_pass *p, uint32_t blob, int32_t *budget)
{
    struct map_extent e;
    int rc = take_extent(p, &e);

    if (rc != 0)
        return rc;
    if (p->slice_count == 0)
        return run_of(p, &e, &p->rest);
    rc = apply_to_slices(p, blob, &e, budget);
    if (rc == 0)
        skip_between_slices(p, e.block, budget);
    return rc;
}

/* ---- blobs ---- */

static void release_read(struct map_pass *p, struct blob_read *r)
{
    if (r->read.buffer == NULL)
        return;
    if (!r->has_ended)
        journal_read_cancel(&r->read);
    buffer_pool_put(&p->context->pool, r->read.buffer, POOL_BUFFER_BYTES);
    *r = (struct blob_read){0};
}

void map_pass_release(struct map_pass *p)
{
    for (uint32_t i = 0; i < PASS_READS_MAX; i++)
        release_read(p, &p->reads[i]);
    free(p->segments);
    *p = (struct map_pass){0};
}

static void on_read(struct journal_read *read, int rc)
{
    struct blob_read *r = CONTAINER_OF(read, struct blob_read, read);

    r->has_ended = true;
    r->rc = rc;
    vdisk_wake(read->arg);
}

static bool is_needed(const struct map_pass *p, uint32_t blob)
{
    bool has_changes = disk_manifest_may_have_changes(&p->context->manifest, blob);

    for (uint32_t i = 0; i < p->slice_count; i++)
        if (blob == p->slices[i]->blob || (blob > p->slices[i]->blob && has_changes))
            return true;
    return p->slice_count == 0;
}

/* A read that cannot start has ended with that error. */
static void start_read(struct map_pass *p, uint32_t blob)
{
    struct vdisk_context *c = p->context;
    const struct journal_needle *needle = &c->manifest.blobs[blob].needle.stored;
    struct blob_read *r = &p->reads[p->requested++ % PASS_READS_MAX];

    *r = (struct blob_read){.blob = blob};
    r->read = (struct journal_read){.fid = needle->fid, .length = needle->bytes, .verify = true, .done = on_read};
    r->read.arg = c;
    r->read.buffer = buffer_pool_get(&c->pool, POOL_BUFFER_BYTES);
    int rc = r->read.buffer != NULL ? journal_read_start(c->client, c->journal, &r->read) : DFS_ENOMEM;
    if (rc != 0)
        on_read(&r->read, rc);
}

static void read_ahead(struct map_pass *p)
{
    for (; p->next_blob < p->context->manifest.blob_count && p->requested < p->applied + PASS_READS_MAX; p->next_blob++)
        if (is_needed(p, p->next_blob))
            start_read(p, p->next_blob);
}

static void end_blob(struct map_pass *p, struct blob_read *r)
{
    release_read(p, r);
    p->rest.count = 0;
    p->is_applying = false;
    p->applied++;
}

/* Applies a part of the next blob, which has arrived. */
static int apply_blob(struct map_pass *p, struct blob_read *r)
{
    int32_t budget = 2 * RUNS_PER_STEP * (p->slice_count > 0 ? DECODES_PER_RUN : 1);
    int rc = r->rc == DFS_ENOTFOUND ? DFS_ECORRUPT : r->rc;

    if (rc == 0 && !p->is_applying)
        rc = map_blob_open(&p->blob, bytes_of(r->read.buffer, r->read.length));
    p->is_applying = true;
    while (rc == 0 && budget > 0) {
        if (p->rest.count > 0) {
            rc = layers_assign(&p->context->layers, &p->rest, &budget);
        } else if (p->blob.rest.n > 0) {
            rc = apply_next_extent(p, r->blob, &budget);
        } else {
            end_blob(p, r);
            break;
        }
    }
    return rc;
}

int map_pass_step(struct map_pass *p, char error[JOURNAL_ERROR_MAX])
{
    struct vdisk_context *c = p->context;
    struct blob_read *r = &p->reads[p->applied % PASS_READS_MAX];

    read_ahead(p);
    if (p->applied == p->requested)
        return 0;
    if (!r->has_ended)
        return DFS_EAGAIN;
    int rc = apply_blob(p, r);
    if (rc != 0) {
        char fid[FID_TEXT_MAX];

        fid_format(&r->read.fid, fid);
        snprintf(error, JOURNAL_ERROR_MAX, "cannot load the block map of disk '%s' from needle %s: %s", c->name, fid,
                 dfs_err_text(r->rc != 0 ? r->rc : rc));
        if (rc != DFS_ECORRUPT || !p->skips_damage)
            return rc;
        log_warning("%s; the space of segments that only this needle names is not freed", error);
        end_blob(p, r);
    }
    vdisk_wake(c);
    return DFS_EAGAIN;
}
