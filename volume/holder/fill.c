/* Rebuilds or moves a shard.  The next batch of blocks is fetched while the previous one is checked and written. */
#include "volume/holder/fill.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "net/sys/memory.h"
#include "volume/base/budget.h"
#include "volume/base/node.h"

#define CALL_BYTES  SHARD_PIECE_BYTES
#define BATCH_CALLS 8u
#define BATCH_BYTES ((size_t)BATCH_CALLS * CALL_BYTES)

struct batch {
    uint64_t offset;
    size_t bytes;
    uint8_t *buf;
    struct shard_call calls[BATCH_CALLS];
    struct shard_batch *running; /* or NULL */
};

struct fill {
    const struct block_sources *from;
    struct shard_task *task;
    struct shard_manifest manifest;
    uint32_t lost_blocks;
    struct batch batches[2];
};

static int check_wanted(void *arg, uint64_t)
{
    const struct fill *f = arg;
    struct block_sources now;

    if (atomic_load(&f->from->holder->deps.node->stopping))
        return DFS_ECANCELLED;
    if (f->task != NULL)
        return shard_task_is_cancelled(f->task) ? DFS_ECANCELLED : 0;
    return block_sources_find(f->from->holder, f->from->place, &now) == 0 && block_sources_expects(&now) ? 0 : DFS_ECANCELLED;
}

/* ---- fetching ---- */

static int start_batch(const struct fill *f, struct batch *b, uint64_t offset)
{
    const struct block_sources *from = f->from;
    const struct shard_holder *present = &from->set.holders[from->place.index];
    bool can_copy = present->peer != NULL && !present->stopped && present->dir_index != from->place.dir_index;
    uint32_t count = 0;

    b->offset = offset;
    b->bytes = (size_t)min_u64(f->manifest.geometry.shard_bytes - offset, BATCH_BYTES);
    for (size_t at = 0; at < b->bytes; at += CALL_BYTES)
        b->calls[count++] = (struct shard_call){.kind = SHARD_CALL_READ,
                                                .shard = from->place.index,
                                                .offset = offset + at,
                                                .bytes = min_u64(b->bytes - at, CALL_BYTES),
                                                .buf = b->buf + at,
                                                .flags = can_copy ? 0 : SHARD_RECONSTRUCTED};
    return count == 0 ? 0 : shard_batch_start(from->holder->deps.client, &from->layout, b->calls, count, &b->running);
}

/* The results are in the calls. */
static void await_batch(struct batch *b)
{
    if (b->running != NULL)
        (void)shard_batch_wait(b->running);
    b->running = NULL;
}

static int check_block(void *arg, uint64_t block, const void *data)
{
    const struct fill *f = arg;

    return shard_manifest_block_matches(&f->manifest, f->from->place.index, block, data) ? 0 : DFS_ECORRUPT;
}

static int fetch_alone(struct fill *f, uint64_t block, uint8_t *buf)
{
    int rc = check_wanted(f, 0);

    if (rc == 0)
        rc = block_sources_fetch(f->from, block, buf, check_block, f);
    if (rc != DFS_ECORRUPT)
        return rc;
    memset(buf, 0, SHARD_BLOCK_BYTES);
    return ++f->lost_blocks > shard_block_count(&f->manifest.geometry) / 2 ? rc : 0;
}

static int complete_batch(struct fill *f, struct batch *b)
{
    int rc = 0;

    for (size_t at = 0; rc == 0 && at < b->bytes; at += SHARD_BLOCK_BYTES) {
        uint64_t block = (b->offset + at) / SHARD_BLOCK_BYTES;

        if (b->calls[at / CALL_BYTES].rc != 0 || check_block(f, block, b->buf + at) != 0)
            rc = fetch_alone(f, block, b->buf + at);
    }
    return rc;
}

/* ---- writing ---- */

static int write_at(struct fill *f, uint64_t offset, struct bytes data)
{
    const struct holder_deps *deps = &f->from->holder->deps;
    int rc = check_wanted(f, 0);

    if (rc == 0)
        rc = budget_spend(deps->budget, f->from->place.dir_index, BUDGET_REPAIR, data.n);
    return rc == 0 ? store_shard_write(deps->store, f->from->place, offset, data, 0) : rc;
}

static int write_blocks(struct fill *f)
{
    uint64_t shard_bytes = f->manifest.geometry.shard_bytes;
    int rc = start_batch(f, &f->batches[0], 0);

    for (uint64_t i = 0; rc == 0 && i * BATCH_BYTES < shard_bytes; i++) {
        struct batch *b = &f->batches[i % 2];

        await_batch(b);
        rc = start_batch(f, &f->batches[(i + 1) % 2], b->offset + b->bytes);
        if (rc == 0)
            rc = complete_batch(f, b);
        if (rc == 0)
            rc = write_at(f, b->offset, bytes_of(b->buf, b->bytes));
        if (rc == 0 && f->task != NULL)
            shard_task_progress(f->task, b->offset + b->bytes, shard_bytes);
    }
    await_batch(&f->batches[0]);
    await_batch(&f->batches[1]);
    return rc;
}

static int write_file(struct fill *f)
{
    const struct shard_geometry *g = &f->manifest.geometry;
    uint8_t footer[SHARD_FOOTER_BYTES];
    int rc = write_blocks(f);

    shard_manifest_encode_footer(&f->manifest, f->from->place.index, footer);
    if (rc == 0)
        rc = write_at(f, g->shard_bytes, shard_manifest_table(&f->manifest));
    if (rc == 0)
        rc = write_at(f, shard_file_bytes(g) - sizeof footer, bytes_of(footer, sizeof footer));
    if (rc == 0)
        rc = store_shard_commit(f->from->holder->deps.store, f->from->place, shard_file_bytes(g), f->lost_blocks,
                                (struct shard_pace){check_wanted, f});
    return rc;
}

int holder_fill(const struct block_sources *from, struct shard_task *task)
{
    char name[SHARD_NAME_MAX];
    uint8_t *buf = memory_io_buffer(2 * BATCH_BYTES);

    if (buf == NULL)
        return DFS_ENOMEM;
    struct fill f = {.from = from, .task = task, .batches = {{.buf = buf}, {.buf = buf + BATCH_BYTES}}};
    int rc = block_sources_manifest(from, &f.manifest);

    if (rc == 0) {
        holder_keep_key(from->holder);
        rc = write_file(&f);
        shard_manifest_release(&f.manifest);
    }
    free(buf);
    if (rc != 0) {
        (void)store_shard_abandon(from->holder->deps.store, from->place);
        return rc;
    }
    metric_add(&from->holder->rebuilt_shards, 1);
    log_at(f.lost_blocks > 0 ? LOG_ERROR : LOG_INFO, "shard %s of volume %" PRIu32 " is stored; %" PRIu32 " of its blocks are lost",
           shard_name_format(from->place.set_id, from->place.index, name), from->set.volume_id, f.lost_blocks);
    return 0;
}

/* ---- the leader's task ---- */

/* A file that is already there may be old, so it counts only after a scrub. */
static bool has_intact(struct fill *f)
{
    struct stored_shard *shard;

    if (store_shard_get(f->from->holder->deps.store, f->from->place, &shard) != 0)
        return false;
    bool intact = stored_shard_scrub(shard, (struct shard_pace){check_wanted, f}) == 0 && stored_shard_confirm(shard) == 0;
    stored_shard_unref(shard);
    return intact;
}

int holder_rebuild(void *holder, struct shard_task *task)
{
    struct block_sources from;
    int rc = block_sources_find(holder, (struct shard_place){task->set.id, task->shard, task->dir_index}, &from);

    if (rc == 0 && !has_intact(&(struct fill){.from = &from, .task = task}))
        rc = holder_fill(&from, task);
    if (rc == DFS_ECORRUPT)
        (void)snprintf(task->why, sizeof task->why, "too few of the other shards are intact, or the disk corrupts what is written");
    else if (rc == DFS_EUNAVAILABLE)
        (void)snprintf(task->why, sizeof task->why, "too few of the other shards can be reached, or the disk is not healthy");
    else if (rc == DFS_EEXIST)
        (void)snprintf(task->why, sizeof task->why, "a file of another cluster or release has the shard's name");
    return rc;
}
