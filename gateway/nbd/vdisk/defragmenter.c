/* A capture remembers the needle from which each block came.  Needles never change, so the copy is current exactly if the map still
 * points to that needle, and writes, trims and the cleaner need not know of captures. */
#include "gateway/nbd/vdisk/defragmenter.h"

#include <stdlib.h>

#include "gateway/journal/space.h"
#include "gateway/nbd/vdisk/reader.h"
#include "needle/err.h"

#define REQUESTS_MAX       4u  /* a window that takes more is fragmented */
#define LONG_READ_BLOCKS   16u /* such a read is a sequence by itself */
#define FILLING_MAX        16u /* captures; random reads begin some that never complete */
#define BATCH_WINDOWS      16u /* of one checkpoint */
#define CHECKPOINT_WINDOWS 8u  /* that start one while the scan goes on */
#define IDLE_MS            1000u
#define STALE_MS           5000u /* a capture that has got no block for this long ends */

static_assert(WINDOW_BLOCKS * STORED_BLOCK_BYTES <= POOL_BUFFER_BYTES, "a buffer holds a window");

struct capture {
    uint64_t first_block;
    uint32_t wanted, captured; /* blocks */
    bool is_complete;
    bool is_inherited; /* some of its blocks are in the segments of an ancestor */
    uint64_t active_ms;
    char *blocks;
    struct fid needles[WINDOW_BLOCKS]; /* with volume 0 for the blocks that it lacks */
};

/* What reading a window from the volume servers takes. */
struct window_cost {
    uint32_t requests; /* counted up to REQUESTS_MAX + 1 */
    uint64_t request_ends[REQUESTS_MAX + 1];
    uint32_t blocks;
    bool is_inherited;
};

/* ---- choosing windows ---- */

/* Blocks share a request by the rule of the reader. */
static void add_run(struct window_cost *cost, struct block_run run)
{
    uint32_t i = 0;

    while (i < cost->requests && (run.location < cost->request_ends[i] || run.location > cost->request_ends[i] + GAP_BLOCKS_MAX))
        i++;
    cost->blocks += (uint32_t)run.count;
    if (i > REQUESTS_MAX)
        return;
    cost->requests += i == cost->requests;
    cost->request_ends[i] = run.location + run.count;
}

static struct window_cost cost_of(const struct layers *l, uint64_t first_block)
{
    struct window_cost cost = {0};
    struct found_run found;

    for (uint64_t i = 0; i < WINDOW_BLOCKS; i += found.run.count) {
        found = layers_lookup(l, first_block + i, WINDOW_BLOCKS - i);
        if (found.stored != NULL || found.run.location == LOCATION_NONE)
            continue;
        add_run(&cost, found.run);
        cost.is_inherited |= l->segments.slots[location_slot(found.run.location)].needle.depth != l->segments.depth;
    }
    return cost;
}

static bool has_room(const struct defragmenter *d, bool is_inherited)
{
    const struct vdisk_context *c = d->context;

    return journal_has_room_to_defragment(c->journal, layers_live_blocks(&c->layers) * VDISK_BLOCK_BYTES, is_inherited);
}

/* ---- captures ---- */

/* Returns capture_count if the block's window has none. */
static uint32_t find_capture(const struct defragmenter *d, uint64_t block)
{
    uint32_t i = 0;

    while (i < d->capture_count && d->captures[i]->first_block != block - block % WINDOW_BLOCKS)
        i++;
    return i;
}

/* The others keep their order. */
static void drop_capture(struct defragmenter *d, uint32_t i)
{
    buffer_pool_put(&d->context->pool, d->captures[i]->blocks, POOL_BUFFER_BYTES);
    free(d->captures[i]);
    d->capture_count--;
    for (; i < d->capture_count; i++)
        d->captures[i] = d->captures[i + 1];
}

static uint32_t count_complete(const struct defragmenter *d)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < d->capture_count; i++)
        count += d->captures[i]->is_complete;
    return count;
}

static void complete(struct defragmenter *d, struct capture *c)
{
    struct token_claim claim = {.bytes = (uint64_t)c->captured * VDISK_BLOCK_BYTES};

    c->is_complete = true;
    token_bucket_claim(&d->budget, &claim, loop_now_ms(d->context->loop));
}

/* Blocks that were overwritten meanwhile are read from memory, so a capture that lacks a few still counts. */
static void end_filling(struct defragmenter *d, uint32_t i)
{
    struct capture *c = d->captures[i];

    if (c->captured >= c->wanted - c->wanted / 8)
        complete(d, c);
    else
        drop_capture(d, i);
}

static void end_oldest_filling(struct defragmenter *d)
{
    uint32_t i = 0;

    while (d->captures[i]->is_complete)
        i++;
    end_filling(d, i);
}

static void begin_capture(struct defragmenter *d, uint64_t first_block)
{
    uint64_t now_ms = loop_now_ms(d->context->loop);

    token_bucket_set(&d->budget, DEFRAG_LIMIT, now_ms);
    if (find_capture(d, first_block) < d->capture_count || token_bucket_debt_ms(&d->budget, now_ms) > DEFRAG_DEBT_MS)
        return;
    struct window_cost cost = cost_of(&d->context->layers, first_block);

    if (cost.requests <= REQUESTS_MAX || !has_room(d, cost.is_inherited))
        return;
    if (d->capture_count - count_complete(d) == FILLING_MAX)
        end_oldest_filling(d);
    if (d->capture_count == DEFRAG_CAPTURES_MAX)
        return;
    struct capture *c = malloc(sizeof *c);

    if (c == NULL)
        return;
    *c =
        (struct capture){.first_block = first_block, .wanted = cost.blocks, .is_inherited = cost.is_inherited, .active_ms = now_ms};
    d->captures[d->capture_count++] = c;
}

/* Whether the read continues one of the latest. */
static bool continues_stream(struct defragmenter *d, uint64_t block, uint32_t count)
{
    for (uint32_t i = 0; i < DEFRAG_STREAMS_MAX; i++) {
        if (d->stream_ends[i] == block) {
            d->stream_ends[i] = block + count;
            return true;
        }
    }
    d->stream_ends[d->next_stream] = block + count;
    d->next_stream = (d->next_stream + 1) % DEFRAG_STREAMS_MAX;
    return false;
}

void defragmenter_note_read(struct defragmenter *d, uint64_t block, uint32_t count)
{
    uint64_t next_window = (block + WINDOW_BLOCKS - 1) / WINDOW_BLOCKS * WINDOW_BLOCKS;
    bool is_sequential = continues_stream(d, block, count) || count >= LONG_READ_BLOCKS;

    if (is_sequential && next_window < block + count && d->context->journal != NULL && !d->context->layers.is_loading)
        begin_capture(d, next_window);
}

void defragmenter_note_block(struct defragmenter *d, uint64_t block, const struct fid *needle, const char *stored)
{
    uint32_t i = find_capture(d, block);

    if (i == d->capture_count || d->captures[i]->is_complete)
        return;
    struct capture *c = d->captures[i];
    uint64_t position = block - c->first_block;

    if (c->blocks == NULL)
        c->blocks = buffer_pool_get(&d->context->pool, POOL_BUFFER_BYTES);
    if (c->blocks == NULL)
        return;
    memcpy(c->blocks + position * STORED_BLOCK_BYTES, stored, STORED_BLOCK_BYTES);
    c->captured += c->needles[position].volume_id == 0;
    c->needles[position] = *needle;
    c->active_ms = loop_now_ms(d->context->loop);
    d->active_ms = c->active_ms;
    if (c->captured == c->wanted)
        complete(d, c);
}

bool defragmenter_review(struct defragmenter *d)
{
    uint64_t now_ms = loop_now_ms(d->context->loop);

    for (uint32_t i = d->capture_count; i-- > 0;)
        if (!d->captures[i]->is_complete && now_ms >= d->captures[i]->active_ms + STALE_MS)
            end_filling(d, i);
    uint32_t waiting = count_complete(d);

    return waiting >= CHECKPOINT_WINDOWS || (waiting > 0 && now_ms >= d->active_ms + IDLE_MS);
}

void defragmenter_release(struct defragmenter *d)
{
    while (d->capture_count > 0)
        drop_capture(d, d->capture_count - 1);
}

/* ---- in a checkpoint ---- */

static bool is_current(const struct layers *l, const struct capture *c, uint32_t position)
{
    const struct fid *source = &c->needles[position];
    uint64_t location = block_map_lookup(&l->map, c->first_block + position, 1).location;

    if (source->volume_id == 0 || location == LOCATION_NONE)
        return false;
    const struct fid *mapped = &l->segments.slots[location_slot(location)].needle.stored.fid;

    return mapped->volume_id == source->volume_id && mapped->key == source->key;
}

static int add_to_frozen(struct layers *l, const struct capture *c)
{
    int rc = 0;

    for (uint32_t i = 0; i < WINDOW_BLOCKS && rc == 0; i++)
        if (is_current(l, c, i))
            rc = overlay_add_stored(&l->frozen, l->pool, c->first_block + i, 1, c->blocks + i * STORED_BLOCK_BYTES);
    return rc;
}

int defragmenter_step(struct defragmenter *d)
{
    struct layers *l = &d->context->layers;
    uint32_t i = 0;
    int rc = 0;

    while (i < d->capture_count && !d->captures[i]->is_complete)
        i++;
    if (i == d->capture_count || l->frozen.buffered_blocks > (BATCH_WINDOWS - 1) * WINDOW_BLOCKS)
        return 0;
    if (has_room(d, d->captures[i]->is_inherited))
        rc = add_to_frozen(l, d->captures[i]);
    drop_capture(d, i);
    if (rc != 0)
        return rc;
    vdisk_wake(d->context);
    return DFS_EAGAIN;
}
