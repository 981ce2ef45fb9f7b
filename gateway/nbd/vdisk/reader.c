/* Turns reads into fetches.  A fetch is one ranged read of a segment, for all blocks of a window that lie close together in it.
 *
 * A fetch starts in the same step in which its blocks were looked up, because the journal keeps a retired segment only for the
 * reads that have already begun.  For the same reason the blocks of a failed fetch are looked up again. */
#include "gateway/nbd/vdisk/reader.h"

#include <inttypes.h>
#include <stdlib.h>

#include "gateway/journal/read_cache.h"
#include "gateway/nbd/vdisk/defragmenter.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define FETCHES_MAX 64u
#define LARGE_FETCHES_MAX 32u
#define SMALL_FETCH_BLOCKS 16u /* a larger fetch takes a buffer of the pool */
#define UNWANTED UINT16_MAX

/* A step may do about 200 us of work, counted in copies of a block. */
#define WORK_PER_STEP 512
#define WORK_OF_FETCH 24
#define WORK_OF_BATCHED_FETCH 8

struct fetch {
    TAILQ_ENTRY(fetch) link;
    struct fetch_list *list;
    struct vdisk_reader *reader;
    struct vdisk_request *request; /* NULL: no request waits for it */
    uint64_t window_block;
    enum read_source source;
    struct cache_run run;
    uint16_t index[SEGMENT_BLOCKS_MAX]; /* for each block of the run, its index in the window, or UNWANTED */
    union {
        struct cache_read cache;
        struct journal_read server;
    } read;
    char *buffer;
    char small_buffer[];
};

void vdisk_reader_init(struct vdisk_reader *rd, struct vdisk_context *context, struct defragmenter *defragmenter)
{
    *rd = (struct vdisk_reader){.context = context, .defragmenter = defragmenter};
    vdisk_queue_init(&rd->awaiting_slices);
    vdisk_queue_init(&rd->waiting);
    vdisk_queue_init(&rd->started);
    read_batch_init(&rd->batch);
    TAILQ_INIT(&rd->running);
    TAILQ_INIT(&rd->failed);
    TAILQ_INIT(&rd->to_cache);
}

/* Returns whether the request's blocks can be looked up, now and later.  Otherwise it asks the loader for their
 * slices. */
static bool request_slices(struct vdisk_context *c, const struct vdisk_request *r)
{
    uint64_t end_block = (r->offset + r->length + VDISK_BLOCK_BYTES - 1) / VDISK_BLOCK_BYTES;

    return !c->layers.is_loading || slice_table_request(&c->slices, r->offset / VDISK_BLOCK_BYTES, end_block);
}

void vdisk_reader_submit(struct vdisk_reader *rd, struct vdisk_request *r)
{
    vdisk_queue_move(r, request_slices(rd->context, r) ? &rd->waiting : &rd->awaiting_slices);
    vdisk_wake(rd->context);
}

void vdisk_reader_admit(struct vdisk_reader *rd)
{
    for (struct vdisk_request *r = vdisk_queue_first(&rd->awaiting_slices), *next; r != NULL; r = next) {
        next = TAILQ_NEXT(r, link);
        if (request_slices(rd->context, r))
            vdisk_queue_move(r, &rd->waiting);
    }
}

bool vdisk_reader_is_idle(const struct vdisk_reader *rd)
{
    return rd->fetch_count == 0 && vdisk_queue_first(&rd->waiting) == NULL && vdisk_queue_first(&rd->started) == NULL &&
           vdisk_queue_first(&rd->awaiting_slices) == NULL;
}

/* Copies the part of a block that the request covers.  NULL stands for zeros. */
static void copy_block(const struct vdisk_request *r, uint64_t block, const char *data)
{
    uint64_t start = block * VDISK_BLOCK_BYTES;
    uint64_t from = max_u64(start, r->offset), to = min_u64(start + VDISK_BLOCK_BYTES, r->offset + r->length);
    char *out = (char *)r->data + (from - r->offset);

    if (data != NULL)
        memcpy(out, data + (from - start), to - from);
    else
        memset(out, 0, to - from);
}

/* The window or a fetch is done with the request. */
static void end_part(struct vdisk_reader *rd, struct vdisk_request *r)
{
    if (--r->parts == 0 && r->queue == &rd->started)
        vdisk_finish(rd->context, r, 0);
}

static void move_fetch(struct fetch *f, struct fetch_list *to)
{
    if (f->list != NULL)
        TAILQ_REMOVE(f->list, f, link);
    f->list = to;
    if (to != NULL)
        TAILQ_INSERT_TAIL(to, f, link);
}

static struct fetch *fetch_new(struct vdisk_reader *rd, uint32_t blocks)
{
    bool is_small = blocks <= SMALL_FETCH_BLOCKS;
    struct fetch *f = malloc(sizeof *f + (is_small ? blocks * STORED_BLOCK_BYTES : 0));

    if (f == NULL)
        return NULL;
    *f = (struct fetch){.reader = rd};
    f->buffer = is_small ? f->small_buffer : buffer_pool_get(&rd->context->pool, POOL_BUFFER_BYTES);
    if (f->buffer == NULL) {
        free(f);
        return NULL;
    }
    memset(f->index, 0xff, blocks * sizeof *f->index);
    rd->fetch_count++;
    rd->large_fetch_count += !is_small;
    return f;
}

/* From now on the fetch does not count against the limits. */
static void release_buffer(struct fetch *f)
{
    struct vdisk_reader *rd = f->reader;

    if (f->buffer == NULL)
        return;
    if (f->buffer != f->small_buffer) {
        buffer_pool_put(&rd->context->pool, f->buffer, POOL_BUFFER_BYTES);
        rd->large_fetch_count--;
    }
    rd->fetch_count--;
    f->buffer = NULL;
}

static void fetch_free(struct fetch *f)
{
    move_fetch(f, NULL);
    release_buffer(f);
    free(f);
}

static void cancel_fetches(struct vdisk_reader *rd, struct fetch_list *list, const struct vdisk_request *r)
{
    for (struct fetch *f = TAILQ_FIRST(list), *next; f != NULL; f = next) {
        next = TAILQ_NEXT(f, link);
        if (f->request != r)
            continue;
        if (list == &rd->running && f->source == SOURCE_CACHE) {
            f->request = NULL;
            continue;
        }
        if (list == &rd->running)
            journal_read_cancel(&f->read.server);
        fetch_free(f);
    }
}

void vdisk_reader_cancel(struct vdisk_reader *rd, struct vdisk_request *r, int rc)
{
    if (r->queue != &rd->waiting && r->queue != &rd->started && r->queue != &rd->awaiting_slices)
        return;
    if (rd->window.request == r)
        rd->window.request = NULL;
    cancel_fetches(rd, &rd->running, r);
    cancel_fetches(rd, &rd->failed, r);
    vdisk_finish(rd->context, r, rc);
}

void vdisk_reader_cancel_all(struct vdisk_reader *rd, int rc)
{
    struct vdisk_request *r;

    while ((r = vdisk_queue_first(&rd->started)) != NULL || (r = vdisk_queue_first(&rd->waiting)) != NULL ||
           (r = vdisk_queue_first(&rd->awaiting_slices)) != NULL)
        vdisk_reader_cancel(rd, r, rc);
}

/* Copies a wanted block of the run to the request if it is intact. */
static bool copy_if_intact(const struct fetch *f, uint32_t i)
{
    const char *stored = f->buffer + i * STORED_BLOCK_BYTES;
    uint64_t block = f->window_block + f->index[i];

    if (!stored_block_is_intact(stored, block))
        return false;
    copy_block(f->request, block, stored);
    return true;
}

/* On a worker loop.  The blocks stay wanted, so if this response is rejected, a later one replaces them. */
static bool copy_all_blocks(struct journal_read *read)
{
    const struct fetch *f = read->arg;

    for (uint32_t i = 0; i < f->run.count; i++)
        if (f->index[i] != UNWANTED && !copy_if_intact(f, i))
            return false;
    return true;
}

/* Copies the intact blocks to the request, and marks them as unwanted.  Returns whether all were intact. */
static bool copy_intact_blocks(struct fetch *f)
{
    bool are_copied = f->source != SOURCE_CACHE && f->read.server.is_checked;
    bool are_intact = true;

    for (uint32_t i = 0; i < f->run.count; i++) {
        const char *stored = f->buffer + i * STORED_BLOCK_BYTES;

        if (f->index[i] == UNWANTED)
            continue;
        if (are_copied || copy_if_intact(f, i)) {
            if (f->source != SOURCE_CACHE)
                defragmenter_note_block(f->reader->defragmenter, f->window_block + f->index[i], &f->run.fid, stored);
            f->index[i] = UNWANTED;
        } else {
            are_intact = false;
        }
    }
    return are_intact;
}

static void log_lost_blocks(const struct fetch *f, int rc)
{
    static struct log_gate gate;
    char fid[FID_TEXT_MAX];
    uint64_t suppressed;

    if (!log_every(&gate, 1000, &suppressed))
        return;
    fid_format(&f->run.fid, fid);
    log_error("cannot read %" PRIu64 " bytes at offset %" PRIu64 " of disk '%s' from any replica of needle %s: %s",
              f->request->length, f->request->offset, f->reader->context->name, fid, dfs_err_text(rc));
}

static void end_fetch(struct fetch *f, int rc)
{
    struct vdisk_reader *rd = f->reader;
    struct vdisk_request *r = f->request;

    vdisk_wake(rd->context);
    if (r == NULL) {
        fetch_free(f);
        return;
    }
    if (rc == 0 && !copy_intact_blocks(f))
        rc = DFS_ECORRUPT;

    if (rc == 0) {
        f->request = NULL;
        if (rd->context->cache != NULL && f->source != SOURCE_CACHE)
            move_fetch(f, &rd->to_cache);
        else
            fetch_free(f);
        end_part(rd, r);
    } else if (f->source == SOURCE_VERIFIED) {
        log_lost_blocks(f, rc);
        fetch_free(f);
        vdisk_reader_cancel(rd, r, DFS_EIO);
    } else {
        if (f->source == SOURCE_CACHE && rc == DFS_ECORRUPT)
            read_cache_drop(rd->context->cache, &f->run);
        release_buffer(f);
        move_fetch(f, &rd->failed);
    }
}

static void on_cache_read(struct cache_read *read, int rc)
{
    end_fetch(read->arg, rc);
}

static void on_server_read(struct journal_read *read, int rc)
{
    end_fetch(read->arg, rc);
}

static bool start_from_cache(struct fetch *f)
{
    struct read_cache *cache = f->reader->context->cache;

    f->read.cache =
        (struct cache_read){.loop = f->reader->context->loop, .run = f->run, .buffer = f->buffer, .arg = f, .done = on_cache_read};
    return cache != NULL && read_cache_read(cache, &f->read.cache) == 0;
}

static int start_from_server(struct fetch *f)
{
    const struct vdisk_context *c = f->reader->context;

    if (f->source == SOURCE_CACHE)
        f->source = SOURCE_RANGE;
    f->read.server = (struct journal_read){
        .fid = f->run.fid,
        .offset = f->run.offset,
        .length = f->run.count * STORED_BLOCK_BYTES,
        .buffer = f->buffer,
        .verify = f->source == SOURCE_VERIFIED,
        .tenant = c->tenant,
        .batch = f->source == SOURCE_RANGE && f->run.count <= SMALL_FETCH_BLOCKS ? &f->reader->batch : NULL,
        .arg = f,
        .done = on_server_read,
        .check = copy_all_blocks,
    };
    return journal_read_start(c->client, c->journal, &f->read.server);
}

/* Fetches the window's block `first`, and the later ones that follow it closely in the same segment.  A packed segment is sorted by
 * address, so these need not be neighbours on the disk. */
static int start_fetch(struct vdisk_reader *rd, const uint64_t *locations, uint32_t first)
{
    struct read_window *w = &rd->window;
    uint64_t start = locations[first], last = start;
    uint16_t members[WINDOW_BLOCKS] = {(uint16_t)first};
    uint32_t member_count = 1, blocks;
    struct fetch *f;
    int rc;

    for (uint32_t i = first + 1; i < w->count; i++) {
        if (w->is_wanted[i] && locations[i] > last && locations[i] - last <= GAP_BLOCKS_MAX + 1) {
            members[member_count++] = (uint16_t)i;
            last = locations[i];
        }
    }
    blocks = (uint32_t)(last - start + 1);
    if ((f = fetch_new(rd, blocks)) == NULL)
        return DFS_ENOMEM;
    f->request = w->request;
    f->window_block = w->block;
    f->source = w->source;
    f->run = (struct cache_run){.fid = rd->context->layers.segments.slots[location_slot(start)].needle.stored.fid,
                                .offset = segment_block_offset(location_position(start)),
                                .count = blocks};
    for (uint32_t i = 0; i < member_count; i++) {
        f->index[locations[members[i]] - start] = members[i];
        w->is_wanted[members[i]] = false;
    }
    if ((f->source != SOURCE_CACHE || !start_from_cache(f)) && (rc = start_from_server(f)) != 0) {
        fetch_free(f);
        return rc;
    }
    move_fetch(f, &rd->running);
    w->request->parts++;
    return 0;
}

/* Copies the wanted blocks that are zeros or in memory, and sets the locations of the others. */
static void look_up_window(struct vdisk_reader *rd, uint64_t *locations, int32_t *work)
{
    struct read_window *w = &rd->window;

    for (uint32_t i = 0; i < w->count;) {
        struct found_run found;

        if (!w->is_wanted[i]) {
            i++;
            continue;
        }
        found = layers_lookup(&rd->context->layers, w->block + i, w->count - i);
        for (uint32_t k = 0; k < found.run.count; k++, i++) {
            locations[i] = found.run.location + k;
            if (w->is_wanted[i] && (found.stored != NULL || found.run.location == LOCATION_NONE)) {
                copy_block(w->request, w->block + i, found.stored != NULL ? found.stored + k * STORED_BLOCK_BYTES : NULL);
                w->is_wanted[i] = false;
                (*work)--;
            }
        }
    }
}

static bool can_fetch(const struct vdisk_reader *rd)
{
    return rd->fetch_count < FETCHES_MAX && rd->large_fetch_count < LARGE_FETCHES_MAX;
}

/* The window stays in use if a limit is reached before all its blocks have a fetch. */
static void serve_window(struct vdisk_reader *rd, int32_t *work)
{
    struct read_window *w = &rd->window;
    struct vdisk_request *r = w->request;
    uint64_t locations[WINDOW_BLOCKS] = {0};

    look_up_window(rd, locations, work);
    for (uint32_t i = 0; i < w->count; i++) {
        uint32_t batched_count = rd->batch.unsent_count;
        int rc;

        if (!w->is_wanted[i])
            continue;
        if (*work <= 0 || !can_fetch(rd))
            return;
        if ((rc = start_fetch(rd, locations, i)) != 0) {
            vdisk_reader_cancel(rd, r, rc);
            return;
        }
        *work -= rd->batch.unsent_count > batched_count ? WORK_OF_BATCHED_FETCH : WORK_OF_FETCH;
    }
    w->request = NULL;
    end_part(rd, r);
}

/* The window takes over the failed fetch's part of its request. */
static void retry_in_window(struct vdisk_reader *rd, struct fetch *f)
{
    struct read_window *w = &rd->window;

    *w = (struct read_window){.request = f->request, .block = f->window_block, .source = f->source + 1};
    for (uint32_t i = 0; i < f->run.count; i++) {
        if (f->index[i] != UNWANTED) {
            w->is_wanted[f->index[i]] = true;
            w->count = f->index[i] + 1u;
        }
    }
    fetch_free(f);
}

/* A request with more blocks goes to the end of the queue, so that a long read does not delay the short ones. */
static void take_into_window(struct vdisk_reader *rd, struct vdisk_request *r)
{
    struct read_window *w = &rd->window;
    uint64_t block = (r->offset + r->taken_bytes) / VDISK_BLOCK_BYTES;
    uint64_t end = min_u64(r->offset + r->length, (block + WINDOW_BLOCKS) * VDISK_BLOCK_BYTES);

    w->request = r;
    w->block = block;
    w->count = (uint32_t)((end - 1) / VDISK_BLOCK_BYTES - block + 1);
    w->source = SOURCE_CACHE;
    memset(w->is_wanted, true, w->count);
    defragmenter_note_read(rd->defragmenter, block, w->count);
    r->taken_bytes = end - r->offset;
    r->parts++;
    vdisk_queue_move(r, r->taken_bytes < r->length ? &rd->waiting : &rd->started);
}

static void serve_requests(struct vdisk_reader *rd)
{
    int32_t work = WORK_PER_STEP;

    if (rd->window.request == NULL && !TAILQ_EMPTY(&rd->failed))
        retry_in_window(rd, TAILQ_FIRST(&rd->failed));
    while (work > 0) {
        if (!can_fetch(rd))
            return;
        if (rd->window.request == NULL) {
            if (!TAILQ_EMPTY(&rd->failed))
                break; /* the next step begins with it */
            if (vdisk_queue_first(&rd->waiting) == NULL)
                return;
            take_into_window(rd, vdisk_queue_first(&rd->waiting));
        }
        serve_window(rd, &work);
    }
    vdisk_wake(rd->context);
}

void vdisk_reader_step(struct vdisk_reader *rd)
{
    serve_requests(rd);
    read_batch_send(&rd->batch);
}

void vdisk_reader_fill_cache(struct vdisk_reader *rd)
{
    int32_t work = WORK_PER_STEP / 2;
    bool was_at_limit = !can_fetch(rd);

    for (struct fetch *f = TAILQ_FIRST(&rd->to_cache), *next; f != NULL && work > 0; f = next) {
        next = TAILQ_NEXT(f, link);
        read_cache_fill(rd->context->cache, &f->run, f->buffer);
        work -= (int32_t)f->run.count;
        fetch_free(f);
    }
    if (!TAILQ_EMPTY(&rd->to_cache) || (was_at_limit && can_fetch(rd)))
        vdisk_wake(rd->context);
}
