/* Copies one disk out of a backup.  It builds the block map from the backup's needles, and then reads each segment once. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "cli/backup/saved.h"
#include "cli/nbd/disk_copy.h"
#include "gateway/nbd/vdisk/disk_manifest.h"
#include "gateway/nbd/vdisk/layers.h"
#include "gateway/nbd/vdisk/map_blob.h"
#include "needle/array.h"
#include "needle/err.h"

#define PAGE_BITS 8u

/* Live blocks that are neighbours both on the disk and in their segment. */
struct live_run {
    struct fid segment;
    uint32_t block;
    uint16_t position, count;
};

struct restoring {
    struct disk_copy *copy;
    struct backup_reader *backup;
    struct backup_record record; /* the one that was read last */
    struct block_map map;        /* the slot of a location is one more than an index into `segments` */
    struct fid *segments;        /* once for each blob that names it */
    uint32_t segment_count, segment_cap;
    struct live_run *runs;
    size_t run_count, run_cap;
    char blocks[SEGMENT_BLOCKS_MAX * VDISK_BLOCK_BYTES];
};

static int needle_failed(struct restoring *r, const struct fid *fid, int rc)
{
    char text[FID_TEXT_MAX];

    fid_format(fid, text);
    return rc == 0 ? 0
                   : journal_admin_fail(r->copy->admin, rc, "cannot use the needle %s of the backup: %s", text, dfs_err_text(rc));
}

/* The payload is valid until the next read. */
static int read_payload(struct restoring *r, const struct fid *fid, struct bytes *out)
{
    struct journal_header header;

    free(r->record.memory);
    r->record.memory = NULL;
    int rc = backup_reader_read(r->backup, fid, BACKUP_WRITTEN_ONCE, &r->record);
    if (rc != 0)
        return rc;
    return journal_header_decode(r->record.data, &header, out);
}

/* ---- the block map ---- */

static int apply_extent(struct restoring *r, const struct map_extent *e, uint32_t earlier_segments)
{
    struct block_run run = {e->block, e->count, LOCATION_NONE};

    if (e->is_first_use && !ARRAY_RESERVE(r->segments, r->segment_cap, r->segment_count + 1ull))
        return DFS_ENOMEM;
    if (e->is_first_use)
        r->segments[r->segment_count++] = e->needle.stored.fid;
    if (e->segment != 0 && (e->block + e->count) * VDISK_BLOCK_BYTES > r->copy->size_bytes)
        return DFS_ECORRUPT;
    if (e->segment != 0)
        run.location = location_in(earlier_segments + e->segment, e->position);
    return block_map_assign(&r->map, run);
}

static int apply_blob(struct restoring *r, const struct fid *fid)
{
    uint32_t earlier_segments = r->segment_count;
    struct map_blob_reader blob;
    struct map_extent e;
    struct bytes payload;
    int rc = read_payload(r, fid, &payload);

    if (rc == 0)
        rc = map_blob_open(&blob, payload);
    while (rc == 0 && blob.rest.n > 0 && (rc = map_blob_next(&blob, &e)) == 0)
        rc = apply_extent(r, &e, earlier_segments);
    return needle_failed(r, fid, rc);
}

static int compare_runs(const void *left, const void *right)
{
    const struct live_run *a = left, *b = right;

    if (a->segment.volume_id != b->segment.volume_id)
        return a->segment.volume_id < b->segment.volume_id ? -1 : 1;
    if (a->segment.key != b->segment.key)
        return a->segment.key < b->segment.key ? -1 : 1;
    return (a->block > b->block) - (a->block < b->block);
}

static int list_runs(struct restoring *r)
{
    struct block_run run;

    for (uint64_t block = 0; block < DISK_BLOCKS_MAX; block += run.count) {
        run = block_map_lookup(&r->map, block, DISK_BLOCKS_MAX - block);
        if (run.location == LOCATION_NONE)
            continue;
        if (!ARRAY_RESERVE(r->runs, r->run_cap, r->run_count + 1))
            return journal_admin_fail(r->copy->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
        r->runs[r->run_count++] = (struct live_run){r->segments[location_slot(run.location) - 1], (uint32_t)block,
                                                    (uint16_t)location_position(run.location), (uint16_t)run.count};
        r->copy->total_bytes += run.count * VDISK_BLOCK_BYTES;
    }
    if (r->run_count > 0)
        qsort(r->runs, r->run_count, sizeof *r->runs, compare_runs);
    return 0;
}

static int load_map(struct restoring *r, const struct fid *manifest)
{
    struct disk_manifest m = {0};
    struct bytes payload;
    int rc = read_payload(r, manifest, &payload);

    rc = needle_failed(r, manifest, rc != 0 ? rc : disk_manifest_decode(payload, &m));
    r->copy->size_bytes = m.size_bytes;
    for (uint32_t i = 0; i < m.blob_count && rc == 0; i++)
        rc = apply_blob(r, &m.blobs[i].needle.stored.fid);
    disk_manifest_release(&m);
    return rc != 0 ? rc : list_runs(r);
}

/* ---- the blocks ---- */

static int gather_blocks(struct restoring *r, const struct segment_view *segment, const struct live_run *run)
{
    if ((uint32_t)run->position + run->count > segment->block_count)
        return DFS_ECORRUPT;
    for (size_t i = 0; i < run->count; i++) {
        const char *stored = segment->blocks + (run->position + i) * STORED_BLOCK_BYTES;

        if (!stored_block_is_intact(stored, run->block + i))
            return DFS_ECORRUPT;
        memcpy(r->blocks + i * VDISK_BLOCK_BYTES, stored, VDISK_BLOCK_BYTES);
    }
    return 0;
}

static int copy_runs(void *arg, struct open_disk *d)
{
    struct restoring *r = arg;
    struct segment_view segment = {0};
    struct bytes payload;
    int rc = 0;

    for (size_t i = 0; i < r->run_count && rc == 0; i++) {
        const struct live_run *run = &r->runs[i];
        struct bytes data = bytes_of(r->blocks, (size_t)run->count * VDISK_BLOCK_BYTES);

        if (i == 0 || run->segment.key != run[-1].segment.key || run->segment.volume_id != run[-1].segment.volume_id) {
            if ((rc = open_disk_poll(d)) != 0)
                return rc;
            if ((rc = read_payload(r, &run->segment, &payload)) == 0)
                rc = segment_decode(payload, DISK_BLOCKS_MAX, &segment);
        }
        if (rc != 0 || (rc = gather_blocks(r, &segment, run)) != 0)
            return needle_failed(r, &run->segment, rc);
        rc = open_disk_write(d, (uint64_t)run->block * VDISK_BLOCK_BYTES, data);
        disk_copy_show(r->copy, r->copy->copied_bytes += data.n);
    }
    return rc;
}

/* Call close_checkpoint() in any case. */
static int open_checkpoint(struct disk_copy *c, struct backup_reader *backup, const struct fid *manifest, struct restoring **out)
{
    struct restoring *r = calloc(1, sizeof *r);

    *out = r;
    if (r == NULL) {
        journal_admin_fail(c->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
        return DFS_ENOMEM;
    }
    r->copy = c;
    r->backup = backup;
    block_map_init(&r->map, PAGE_BITS);
    int rc = load_map(r, manifest);
    while (!block_map_release_some(&r->map))
        continue;
    return rc;
}

static void close_checkpoint(struct restoring *r)
{
    if (r == NULL)
        return;
    free(r->record.memory);
    free(r->segments);
    free(r->runs);
    free(r);
}

static int restore_checkpoint(struct disk_copy *c, struct backup_reader *backup, const struct fid *manifest, const char *name)
{
    struct restoring *r;
    int rc = open_checkpoint(c, backup, manifest, &r);

    if (rc == 0)
        rc = disk_create_filled(c, name, copy_runs, r);
    close_checkpoint(r);
    return rc;
}

int disk_each_saved_segment(struct backup_reader *backup, const struct fid *manifest,
                            int (*visit)(void *arg, const struct fid *fid), void *arg)
{
    struct journal_admin errors = {.error = ""};
    struct disk_copy copy = {.admin = &errors};
    struct restoring *r;
    int rc = open_checkpoint(&copy, backup, manifest, &r);

    for (size_t i = 0; rc == 0 && i < r->run_count; i++)
        rc = visit(arg, &r->runs[i].segment);
    close_checkpoint(r);
    return rc;
}

/* ---- the saved root ---- */

/* A cluster that does not know the saved collection still gets the disk. */
static int choose_saved_collection(struct disk_copy *c, const struct journal_root *root, const char *name)
{
    int rc = journal_admin_check_collection(c->admin, JOURNAL_KIND_DISK, root->collection);

    if (rc == 0)
        c->collection = root->collection;
    if (rc != DFS_ENOTFOUND)
        return rc;
    tool_complain("restore", "warning: the disk '%s' goes to the base collection instead of '%s': %s", name, root->collection,
                  c->admin->error);
    return 0;
}

static int restore_root(struct disk_copy *c, struct backup_reader *backup, const struct journal_root *root, const char *snapshot,
                        const char *name)
{
    const struct journal_pin *pin = journal_pins_find(&root->pins, snapshot);

    if (snapshot[0] != '\0' && pin == NULL)
        return journal_admin_fail(c->admin, DFS_ENOTFOUND, "the backup has no such snapshot");
    if (c->replication[0] == '\0')
        c->replication = root->replication;
    int rc = c->collection == NULL ? choose_saved_collection(c, root, name) : 0;
    if (rc == 0)
        rc = restore_checkpoint(c, backup, pin != NULL ? &pin->manifest.fid : &root->manifest.fid, name);
    c->replication = NULL;
    c->collection = NULL;
    return rc;
}

int disk_restore(struct disk_copy *c, struct backup_reader *backup, const struct disk_name *source, const char *name)
{
    struct saved_journals saved = {0};
    int rc = saved_journals_of_reader(backup, &saved);

    if (rc != 0)
        return journal_admin_fail(c->admin, rc, "cannot read the journals in the backup: %s", dfs_err_text(rc));
    const struct journal_root *found = saved_journals_find_named(&saved, source->disk);
    if (found != NULL)
        rc = restore_root(c, backup, found, source->snapshot, name);
    else
        rc = journal_admin_fail(c->admin, DFS_ENOTFOUND, "the backup has no such disk");
    saved_journals_release(&saved);
    return rc;
}
