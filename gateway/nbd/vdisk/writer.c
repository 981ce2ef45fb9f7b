/* Builds records from the queue of writes.  A record is built only when the journal can take it, so it carries all that has arrived
 * until then.
 *
 * Requests enter records in the order of their arrival, with two exceptions:
 * - A request that must first read a block is passed by those that do not overlap it.
 * - While the store is full, trims pass all writes.  Those have had no response, so no client can depend on the order. */
#include "gateway/nbd/vdisk/writer.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/nbd/vdisk/record_counts.h"
#include "needle/check.h"
#include "needle/err.h"

/* Of the active and the frozen layer.  A checkpoint is requested at the first size, and writes wait at the second. */
#define OVERLAY_CHECKPOINT_BYTES (66u << 20)
#define OVERLAYS_BYTES_MAX (96u << 20)
#define TRIMS_BYTES_MAX (8u << 20) /* that trims may add while the store is full */
/* A checkpoint is requested when trims have unmapped this much, so that the space is freed soon. */
#define FREED_CHECKPOINT_BLOCKS ((64u << 20) / VDISK_BLOCK_BYTES)
#define PASSED_MAX 64u /* requests that one record may pass, not counting the writes that a full store stalls */

/* Records are acknowledged in order, and a large one goes to the data directories, so all commits behind it wait for the hard
 * disks.  While a guest commits, its records therefore stay small enough for the SSDs, unless it also streams.  Small records are
 * stored twice, which a purely sequential writer is spared.  A database's log is sequential too, so its writes count as commits as
 * soon as any write goes elsewhere. */
#define SMALL_RECORD_BLOCKS 62u
#define COMMIT_BYTES_MAX (64u << 10) /* a larger write is no commit */
#define COMMIT_MS 1000u              /* longer than a commit waits for busy hard disks */
#define STREAM_BLOCKS ((4u << 20) / VDISK_BLOCK_BYTES) /* so many unacknowledged blocks make a stream */
#define STREAM_OVERLAYS_BYTES (80u << 20)              /* and so do writes that outrun the checkpoint, which would stall them */
#define STREAM_MS 250u
#define SPREAD_BLOCKS_MIN 4u /* a smaller share is not worth a request */
static_assert(SEGMENT_BYTES_MAX - (SEGMENT_BLOCKS_MAX - SMALL_RECORD_BLOCKS) * STORED_BLOCK_BYTES < JOURNAL_LARGE_BYTES,
               "such a record is small");

/* The blocks of the next record. */
struct record_size {
    uint32_t max;
    uint32_t enough; /* it takes no further request once it has so many */
};

struct record {
    TAILQ_ENTRY(record) link;
    struct vdisk_writer *writer;
    struct segment_builder segment;
    struct bytes payload;
    struct journal_write write;
    struct vdisk_queue requests; /* whose last bytes it has */
};

/* The old content of a block that a request changes in part. */
struct partial_block {
    LIST_ENTRY(partial_block) link;
    struct vdisk_writer *writer;
    struct vdisk_request *request; /* NULL: it is no longer needed, and is freed when its read ends */
    struct vdisk_request read;
    bool has_ended;
    char data[VDISK_BLOCK_BYTES];
};

static const char zero_block[VDISK_BLOCK_BYTES];

struct vdisk_record_counts vdisk_record_counts;

void vdisk_writer_init(struct vdisk_writer *w, struct vdisk_context *context, struct vdisk_reader *reader)
{
    *w = (struct vdisk_writer){.context = context, .reader = reader};
    vdisk_queue_init(&w->waiting);
    TAILQ_INIT(&w->records);
    LIST_INIT(&w->partials);
}

void vdisk_writer_submit(struct vdisk_writer *w, struct vdisk_request *r)
{
    if (r->op == VDISK_WRITE) {
        if (r->length <= COMMIT_BYTES_MAX)
            w->small_until_ms = loop_now_ms(w->context->loop) + COMMIT_MS;
        if (r->offset != w->last_end)
            w->commits_until_ms = w->small_until_ms;
        w->last_end = r->offset + r->length;
    }
    vdisk_queue_move(r, &w->waiting);
    vdisk_wake(w->context);
}

bool vdisk_writer_is_idle(const struct vdisk_writer *w)
{
    return vdisk_queue_first(&w->waiting) == NULL && TAILQ_EMPTY(&w->records) && LIST_EMPTY(&w->partials);
}

/* ---- partial blocks ---- */

static void partial_free(struct partial_block *p)
{
    LIST_REMOVE(p, link);
    free(p);
}

static void drop_partial(struct vdisk_request *r)
{
    struct partial_block *p = r->partial;

    if (p == NULL)
        return;
    r->partial = NULL;
    p->request = NULL;
    if (p->has_ended)
        partial_free(p);
    else
        vdisk_reader_cancel(p->writer->reader, &p->read, DFS_ECANCELLED);
}

void vdisk_writer_cancel(struct vdisk_writer *w, struct vdisk_request *r, int rc)
{
    if (r->queue != &w->waiting)
        return;
    drop_partial(r);
    vdisk_finish(w->context, r, rc);
}

static void on_partial_read(struct vdisk_request *read, int rc)
{
    struct partial_block *p = read->arg;

    vdisk_wake(p->writer->context);
    p->has_ended = true;
    if (p->request == NULL)
        partial_free(p);
    else if (rc != 0)
        vdisk_writer_cancel(p->writer, p->request, rc);
}

static int read_partial(struct vdisk_writer *w, struct vdisk_request *r, uint64_t block)
{
    struct partial_block *p = calloc(1, sizeof *p);

    if (p == NULL)
        return DFS_ENOMEM;
    p->writer = w;
    p->request = r;
    p->read = (struct vdisk_request){.op = VDISK_READ, .offset = block * VDISK_BLOCK_BYTES, .length = VDISK_BLOCK_BYTES,
                                     .data = p->data, .arg = p, .done = on_partial_read};
    LIST_INSERT_HEAD(&w->partials, p, link);
    r->partial = p;
    vdisk_reader_submit(w->reader, &p->read);
    return DFS_EAGAIN;
}

/* Sets *data to the content that the block has after all records so far, or to NULL for zeros.  DFS_EAGAIN: it is being read. */
static int find_old_content(struct vdisk_writer *w, struct vdisk_request *r, uint64_t block, const char **data)
{
    struct found_run found;
    struct record *record;

    if (r->partial != NULL) {
        *data = r->partial->data;
        return r->partial->has_ended ? 0 : DFS_EAGAIN;
    }
    TAILQ_FOREACH_REVERSE(record, &w->records, record_list, link)
        if (segment_find_block(&record->segment.view, block, data))
            return 0;
    found = layers_lookup(&w->context->layers, block, 1);
    *data = found.stored;
    bool is_zeros = found.run.location == LOCATION_NONE && !w->context->layers.is_loading;
    return found.stored != NULL || is_zeros ? 0 : read_partial(w, r, block);
}

/* Drops what other requests have read of blocks that a record is changing.  They will look for the old content again. */
static void invalidate_partials(struct vdisk_writer *w, uint64_t block, uint64_t count)
{
    for (struct partial_block *p = LIST_FIRST(&w->partials), *next; p != NULL; p = next) {
        uint64_t read_block = p->read.offset / VDISK_BLOCK_BYTES;

        next = LIST_NEXT(p, link);
        if (p->request != NULL && read_block >= block && read_block < block + count)
            drop_partial(p->request);
    }
}

/* ---- building a record ---- */

static void add_block(struct record *record, uint64_t block, const char *data)
{
    if (memcmp(data, zero_block, VDISK_BLOCK_BYTES) == 0)
        segment_add_zeros(&record->segment, block, 1);
    else
        segment_add_block(&record->segment, block, data);
}

/* Adds the request's next block, or its next run of zeros.  DFS_EAGAIN, DFS_ENOMEM. */
static int add_next(struct record *record, struct vdisk_request *r)
{
    uint64_t at = r->offset + r->taken_bytes, left = r->length - r->taken_bytes;
    uint64_t block = at / VDISK_BLOCK_BYTES, count = 1;
    uint64_t skip = at % VDISK_BLOCK_BYTES, bytes = min_u64(left, VDISK_BLOCK_BYTES - skip);
    const char *data = r->op == VDISK_WRITE ? (const char *)r->data + r->taken_bytes : zero_block;

    if (bytes < VDISK_BLOCK_BYTES) {
        char merged[VDISK_BLOCK_BYTES];
        const char *old;
        int rc = find_old_content(record->writer, r, block, &old);

        if (rc != 0)
            return rc;
        memcpy(merged, old != NULL ? old : zero_block, sizeof merged);
        memcpy(merged + skip, data, bytes);
        add_block(record, block, merged);
    } else if (r->op == VDISK_WRITE) {
        add_block(record, block, data);
    } else {
        count = left / VDISK_BLOCK_BYTES;
        bytes = count * VDISK_BLOCK_BYTES;
        segment_add_zeros(&record->segment, block, count);
    }
    invalidate_partials(record->writer, block, count);
    r->taken_bytes += bytes;
    return 0;
}

static uint64_t first_block_left(const struct vdisk_request *r)
{
    return (r->offset + r->taken_bytes) / VDISK_BLOCK_BYTES;
}

static uint64_t last_block(const struct vdisk_request *r)
{
    return (r->offset + r->length - 1) / VDISK_BLOCK_BYTES;
}

/* The blocks that the rest of a write takes in records, if none is zeros. */
static uint64_t blocks_left(const struct vdisk_request *r)
{
    return r->op == VDISK_WRITE ? last_block(r) - first_block_left(r) + 1 : 0;
}

static bool overlaps_any(const struct vdisk_request *r, struct vdisk_request *const *others, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        if (first_block_left(r) <= last_block(others[i]) && first_block_left(others[i]) <= last_block(r))
            return true;
    return false;
}

/* A large write that would be split begins a record of its own, so that aligned writes keep the map's pages as single runs.  Small
 * records are packed later, so there a write is kept whole only if that is possible. */
static bool wants_own_record(const struct record *record, const struct vdisk_request *r, struct record_size size)
{
    uint32_t used = record->segment.view.block_count;
    bool is_large = blocks_left(r) * VDISK_BLOCK_BYTES >= JOURNAL_LARGE_BYTES;
    bool stays_whole = size.max == SEGMENT_BLOCKS_MAX ? is_large : blocks_left(r) <= size.max;

    return used >= size.enough || (used > 0 && stays_whole && used + blocks_left(r) > size.max);
}

static void fill_record(struct record *record, bool only_trims, struct record_size size)
{
    struct vdisk_writer *w = record->writer;
    struct vdisk_request *passed[PASSED_MAX], *next;
    uint32_t passed_count = 0;

    for (struct vdisk_request *r = vdisk_queue_first(&w->waiting); r != NULL && passed_count < PASSED_MAX; r = next) {
        int rc;

        next = TAILQ_NEXT(r, link);
        if (only_trims && r->op == VDISK_WRITE)
            continue;
        if (wants_own_record(record, r, size))
            return;
        rc = overlaps_any(r, passed, passed_count) ? DFS_EAGAIN : 0;
        while (rc == 0 && r->taken_bytes < r->length) {
            if (segment_is_full(&record->segment) || record->segment.view.block_count == size.max)
                return;
            rc = add_next(record, r);
        }
        if (rc == 0)
            vdisk_queue_move(r, &record->requests);
        else if (rc == DFS_EAGAIN)
            passed[passed_count++] = r;
        else
            vdisk_writer_cancel(w, r, rc);
    }
}

/* ---- appending ---- */

static void end_record(struct record *record, int rc)
{
    struct vdisk_writer *w = record->writer;
    struct vdisk_request *r;

    while ((r = vdisk_queue_first(&record->requests)) != NULL)
        vdisk_finish(w->context, r, rc);
    TAILQ_REMOVE(&w->records, record, link);
    buffer_pool_put(&w->context->pool, record->segment.buffer, POOL_BUFFER_BYTES);
    free(record);
}

static void on_acknowledged(struct journal_write *write)
{
    struct record *record = write->arg;
    struct vdisk_context *c = record->writer->context;
    int rc = c->failure;

    CHECK(record == TAILQ_FIRST(&record->writer->records));
    if (rc == 0 && (rc = layers_apply(&c->layers, &record->segment.view, write->keep ? &write->needle : NULL)) != 0)
        vdisk_fail(c, rc, "cannot apply a write to disk '%s': %s", c->name, dfs_err_text(rc));
    end_record(record, rc == 0 ? 0 : DFS_ECANCELLED);
    vdisk_wake(c);

    const struct overlay *o = &c->layers.active;
    if (o->is_miscounted || o->freed_blocks >= FREED_CHECKPOINT_BLOCKS || overlay_bytes(o) >= OVERLAY_CHECKPOINT_BYTES ||
        (o->freed_blocks > 0 && journal_is_full(c->journal)))
        journal_want_checkpoint(c->journal);
}

/* The blocks that the waiting writes take in records.  The count ends once it has reached `enough`. */
static uint64_t waiting_blocks(const struct vdisk_writer *w, uint64_t enough)
{
    uint64_t blocks = 0;

    for (const struct vdisk_request *r = vdisk_queue_first(&w->waiting); r != NULL && blocks < enough; r = TAILQ_NEXT(r, link))
        blocks += blocks_left(r);
    return blocks;
}

static uint64_t overlays_bytes(const struct vdisk_context *c)
{
    return overlay_bytes(&c->layers.active) + overlay_bytes(&c->layers.frozen);
}

static struct record_size choose_size(struct vdisk_writer *w)
{
    static const struct record_size whole = {SEGMENT_BLOCKS_MAX, SEGMENT_BLOCKS_MAX};
    const struct journal *j = w->context->journal;
    uint64_t now_ms = loop_now_ms(w->context->loop);
    const struct record *record;

    if (now_ms >= w->commits_until_ms || !journal_is_on_ssd(j))
        return whole;
    uint64_t blocks = waiting_blocks(w, STREAM_BLOCKS);

    TAILQ_FOREACH(record, &w->records, link)
        blocks += record->segment.view.block_count;
    if (blocks >= STREAM_BLOCKS || overlays_bytes(w->context) >= STREAM_OVERLAYS_BYTES)
        w->streams_until_ms = now_ms + STREAM_MS;
    if (now_ms < w->streams_until_ms)
        return whole;
    uint32_t records = journal_spread_records(j);
    uint64_t share = records > 0 ? max_u64(blocks / records, SPREAD_BLOCKS_MIN) : SMALL_RECORD_BLOCKS;

    return (struct record_size){SMALL_RECORD_BLOCKS, (uint32_t)min_u64(share, SMALL_RECORD_BLOCKS)};
}

/* Sets w->unsent, unless no request can proceed. */
static void build_record(struct vdisk_writer *w, bool only_trims, struct record_size size)
{
    struct record *record = calloc(1, sizeof *record);
    char *buffer = record != NULL ? buffer_pool_get(&w->context->pool, POOL_BUFFER_BYTES) : NULL;

    if (buffer == NULL) {
        free(record);
        vdisk_writer_cancel(w, vdisk_queue_first(&w->waiting), DFS_ENOMEM);
        return;
    }
    record->writer = w;
    vdisk_queue_init(&record->requests);
    segment_begin(&record->segment, buffer);
    TAILQ_INSERT_TAIL(&w->records, record, link);
    fill_record(record, only_trims, size);
    if (record->segment.view.extent_count == 0) {
        end_record(record, 0);
        return;
    }
    record->payload = segment_finish(&record->segment);
    record->write = (struct journal_write){.pieces = &record->payload, .piece_count = 1, .arg = record, .done = on_acknowledged,
                                           .keep = record->payload.n >= JOURNAL_LARGE_BYTES};
    w->unsent = record;
    if (size.enough < size.max)
        metric_add(&vdisk_record_counts.spread, 1);
    else if (size.max < SEGMENT_BLOCKS_MAX && record->segment.view.block_count + waiting_blocks(w, size.max + 1) > size.max)
        metric_add(&vdisk_record_counts.kept_small, 1);
}

/* Estimates the size of the next record, as far as the journal cares: small or large.  Also tells whether a write is waiting. */
static uint32_t estimate_bytes(const struct vdisk_writer *w, struct record_size size)
{
    return (uint32_t)min_u64(waiting_blocks(w, JOURNAL_LARGE_BYTES / VDISK_BLOCK_BYTES), size.max) * STORED_BLOCK_BYTES;
}

static void set_stall(struct vdisk_writer *w, enum write_stall stall)
{
    if (w->stall == STALL_NONE && stall != STALL_NONE)
        w->stalled_since_ms = loop_now_ms(w->context->loop);
    w->stall = stall;
}

static void build_if_possible(struct vdisk_writer *w)
{
    struct vdisk_context *c = w->context;
    struct record_size size = choose_size(w);
    uint32_t bytes = estimate_bytes(w, size);
    bool is_full = journal_is_full(c->journal);
    uint64_t memory_max = OVERLAYS_BYTES_MAX + (is_full ? TRIMS_BYTES_MAX : 0);
    bool lacks_memory = overlays_bytes(c) >= memory_max;

    /* The step that ends a merge makes room, and is followed by another. */
    if (lacks_memory || (c->layers.is_loading && journal_tail_is_long(c->journal))) {
        set_stall(w, c->layers.is_loading ? STALL_LOADING : STALL_MEMORY);
        return;
    }
    set_stall(w, is_full && bytes > 0 ? STALL_STORE_FULL : STALL_NONE);
    if (is_full ? journal_can_append(c->journal, 0) : journal_can_append(c->journal, bytes) && !journal_tail_is_long(c->journal))
        build_record(w, is_full, size);
}

void vdisk_writer_step(struct vdisk_writer *w)
{
    struct vdisk_context *c = w->context;
    struct record *record;
    int rc;

    if (vdisk_queue_first(&w->waiting) == NULL)
        set_stall(w, STALL_NONE);
    else if (w->unsent == NULL)
        build_if_possible(w);
    record = w->unsent;
    if (record == NULL || !journal_can_append(c->journal, (uint32_t)record->payload.n))
        return;
    w->unsent = NULL;
    if ((rc = journal_append(c->journal, &record->write)) != 0)
        vdisk_fail(c, rc, "cannot append a record to disk '%s': %s", c->name, dfs_err_text(rc));
    if (vdisk_queue_first(&w->waiting) != NULL)
        vdisk_wake(c);
}

void vdisk_writer_cancel_all(struct vdisk_writer *w, int rc)
{
    struct vdisk_request *r;

    for (struct record *record = TAILQ_FIRST(&w->records), *next; record != NULL; record = next) {
        next = TAILQ_NEXT(record, link);
        end_record(record, rc);
    }
    w->unsent = NULL;
    while ((r = vdisk_queue_first(&w->waiting)) != NULL)
        vdisk_writer_cancel(w, r, rc);
}

void vdisk_writer_report(const struct vdisk_writer *w, struct journal_report *report)
{
    static const char *const reasons[] = {
        [STALL_STORE_FULL] = "The cluster has no free space, so writes wait; reads and trims continue.",
        [STALL_MEMORY] = "Writes wait for a checkpoint to store the blocks that are in memory.",
        [STALL_LOADING] = "Writes wait until the gateway has loaded the block map.",
    };

    if (w->stall == STALL_NONE)
        return;
    report->waiting_ms = max_u64(loop_now_ms(w->context->loop) - w->stalled_since_ms, 1);
    snprintf(report->waiting, sizeof report->waiting, "%s", reasons[w->stall]);
}
