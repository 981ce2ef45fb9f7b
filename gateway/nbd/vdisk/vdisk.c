/* The life of a disk: it connects the journal's callbacks and the user's calls to the parts that do the work.  All work, and
 * every callback of the user, runs in a step that is posted to the loop.  So the requests of one loop iteration share a record,
 * and the user may call any function from a callback. */
#include "gateway/nbd/vdisk/vdisk.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/root_ops.h"
#include "gateway/journal/space.h"
#include "gateway/journal/takeover.h"
#include "gateway/nbd/vdisk/checkpoint.h"
#include "gateway/nbd/vdisk/context.h"
#include "gateway/nbd/vdisk/loader.h"
#include "gateway/nbd/vdisk/reader.h"
#include "gateway/nbd/vdisk/writer.h"
#include "needle/check.h"
#include "needle/err.h"

#define TICK_MS 1000u
#define TICKS_PER_POOL_PERIOD 5u
#define RESPONSES_PER_STEP 128u
#define TICKS_BEFORE_WHOLE_MAP 3u /* the first reads do not compete with the loading of the rest */
#define STALLED_CLIENT_MS      3000u

enum disk_state {
    DISK_OPENING,
    DISK_OPEN,     /* also while it completes its requests before it closes */
    DISK_CLOSING,  /* the journal is closing, or is being removed */
    DISK_ABORTING, /* the journal has been told to stop */
    DISK_ENDED,    /* the journal is gone; the disk ends its requests and frees its memory */
};

enum disk_goal { GOAL_SERVE, GOAL_CLOSE, GOAL_REMOVE };

struct vdisk {
    struct vdisk_context context;
    struct vdisk_options options; /* of its pointers, only the callbacks and `arg` stay valid */
    enum disk_state state;
    enum disk_goal goal;
    bool is_read_only;
    bool owes_opened, owes_release_request; /* callbacks for the next step */
    uint64_t size_bytes;                    /* that is committed */
    bool is_release_for_guest;
    uint64_t wanted_size_bytes;
    uint64_t reconnect_size_bytes; /* at which reconnect_requested() is due; 0: it is not */
    uint32_t ticks;
    uint64_t client_stalled_since_ms, client_stalled_until_ms;
    struct loop_timer tick;

    char journal_name[JOURNAL_NAME_MAX], snapshot[JOURNAL_NAME_MAX];
    struct root_read root_read; /* of the snapshot's manifest */
    struct map_loader *loader;
    bool is_on_demand; /* the journal has not waited for the loader */
    struct vdisk_reader reader;
    struct vdisk_writer writer;
    struct vdisk_checkpoint checkpoint;
};

/* ---- the end ---- */

static int cancel_code(const struct vdisk *d)
{
    return d->context.failure == DFS_ESTALE ? DFS_ESTALE : DFS_ECANCELLED;
}

/* Stops all operations.  The journal, if there is one, has ended, and is valid until this returns. */
static void end(struct vdisk *d)
{
    struct vdisk_context *c = &d->context;
    struct vdisk_request *r;

    d->state = DISK_ENDED;
    root_read_cancel(&d->root_read);
    root_read_release(&d->root_read);
    map_loader_free(d->loader);
    d->loader = NULL;
    vdisk_checkpoint_release(&d->checkpoint);
    vdisk_writer_cancel_all(&d->writer, cancel_code(d));
    vdisk_reader_cancel_all(&d->reader, cancel_code(d));
    while ((r = vdisk_queue_first(&c->awaiting_map)) != NULL || (r = vdisk_queue_first(&c->awaiting_lease)) != NULL)
        vdisk_finish(c, r, cancel_code(d));
    c->journal = NULL;
    vdisk_wake(c);
}

static bool is_idle(const struct vdisk *d)
{
    return vdisk_writer_is_idle(&d->writer) && vdisk_reader_is_idle(&d->reader) &&
           vdisk_queue_first(&d->context.finished) == NULL && vdisk_queue_first(&d->context.awaiting_lease) == NULL &&
           vdisk_queue_first(&d->context.awaiting_map) == NULL;
}

/* A large map takes many steps to free. */
static void free_if_idle(struct vdisk *d)
{
    struct vdisk_context *c = &d->context;
    bool are_layers_gone;

    if (!is_idle(d) || c->has_step)
        return;
    are_layers_gone = layers_release_some(&c->layers);
    buffer_pool_end_period(&c->pool, true);
    if (buffer_pool_shrink(&c->pool) || !are_layers_gone) {
        vdisk_wake(c);
        return;
    }
    loop_timer_release(&d->tick);
    slice_table_release(&c->slices);
    disk_manifest_release(&c->manifest);
    c->has_step = true; /* so that a call from closed() posts none */
    d->options.closed(d->options.arg, c->failure, c->error);
    free(d);
}

static void close_journal(struct vdisk *d)
{
    d->state = DISK_CLOSING;
    if (d->is_read_only)
        end(d);
    else if (d->goal == GOAL_REMOVE)
        journal_remove(d->context.journal);
    else
        journal_close(d->context.journal);
}

static void abort_journal(struct vdisk *d)
{
    d->state = DISK_ABORTING;
    if (d->is_read_only)
        end(d);
    else
        journal_abort(d->context.journal);
}

/* ---- loading ---- */

static void end_loading(struct vdisk *d, int rc, const char *error)
{
    struct vdisk_request *r;

    map_loader_free(d->loader);
    d->loader = NULL;
    d->size_bytes = d->context.manifest.size_bytes;
    if (!d->is_read_only && !d->is_on_demand) {
        journal_loaded(d->context.journal, rc, error);
    } else if (rc != 0) {
        vdisk_fail(&d->context, rc, "%s", error);
    } else if (d->is_on_demand) {
        while ((r = vdisk_queue_first(&d->context.awaiting_map)) != NULL)
            vdisk_finish(&d->context, r, 0);
    } else {
        d->state = DISK_OPEN;
        d->owes_opened = true;
    }
}

/* The recovery of a tail needs a checkpoint, and so the whole map. */
static bool may_open_early(const struct vdisk *d)
{
    const struct vdisk_context *c = &d->context;

    return d->options.loads_on_demand && !d->is_read_only && d->goal != GOAL_REMOVE &&
           !journal_may_inherit_tail(c->journal) && disk_manifest_blob_bytes(&c->manifest) > c->large_map_bytes;
}

static int open_early(struct vdisk *d)
{
    int rc = map_loader_serve(d->loader);

    if (rc != 0)
        return rc;
    d->is_on_demand = true;
    d->size_bytes = d->context.manifest.size_bytes;
    journal_loaded(d->context.journal, 0, NULL);
    return 0;
}

static void on_load(void *arg, struct bytes manifest)
{
    struct vdisk *d = arg;
    char error[JOURNAL_ERROR_MAX];
    struct bytes empty = BYTES_NONE;
    int rc = d->options.journal.skips_manifest ? vdisk_manifest_empty(VDISK_BLOCK_BYTES, &empty) : 0;

    if (manifest.n == 0 && !d->options.journal.skips_manifest) {
        end_loading(d, DFS_ENOTFOUND, "the disk has been removed");
        return;
    }
    if (rc == 0)
        rc = map_loader_new(&d->context, empty.n != 0 ? empty : manifest, d->options.removes, &d->loader);
    free((void *)empty.p);
    if (rc == 0 && may_open_early(d))
        rc = open_early(d);
    if (rc == 0)
        return;
    snprintf(error, sizeof error, "cannot load the manifest of disk '%s': %s", d->context.name, dfs_err_text(rc));
    end_loading(d, rc, error);
}

static void on_root_read(struct root_read *read, int rc)
{
    struct vdisk *d = read->arg;

    if (rc != 0)
        vdisk_fail(&d->context, rc, "%s", read->error);
    else
        on_load(d, read->manifest);
    root_read_release(read);
}

static void continue_loading(struct vdisk *d)
{
    char error[JOURNAL_ERROR_MAX] = "";

    /* A blob may be missing only because a successor has deleted it, and then the clients must not see a failure. */
    if (d->is_on_demand && !journal_has_lease(d->context.journal))
        return;
    bool is_awaited = d->checkpoint.is_uncommitted || vdisk_queue_first(&d->context.awaiting_map) != NULL;
    uint32_t loaded_slices = d->context.slices.loaded_count;
    bool first_read_waits = loaded_slices == 0 && d->context.slices.requested_count > 0;
    if (is_awaited || (d->ticks >= TICKS_BEFORE_WHOLE_MAP && !first_read_waits))
        map_loader_want_all(d->loader);
    int rc = map_loader_step(d->loader, error);
    if (rc == 0 || d->context.slices.loaded_count != loaded_slices)
        vdisk_reader_admit(&d->reader);
    if (rc != DFS_EAGAIN)
        end_loading(d, rc, error);
}

/* ---- the journal's callbacks ---- */

static int on_replay(void *arg, struct bytes payload)
{
    struct vdisk *d = arg;
    struct segment_view record;
    int rc;

    if (d->options.journal.skips_manifest)
        return 0;
    rc = segment_decode(payload, (d->size_bytes + VDISK_BLOCK_BYTES - 1) / VDISK_BLOCK_BYTES, &record);
    if (rc == 0 && (rc = layers_apply(&d->context.layers, &record, NULL)) != 0)
        vdisk_fail(&d->context, rc, "cannot replay a record of disk '%s': %s", d->context.name, dfs_err_text(rc));
    return rc;
}

static void on_opened(void *arg)
{
    struct vdisk *d = arg;

    if (d->state != DISK_OPENING)
        return;
    d->state = DISK_OPEN;
    d->owes_opened = true;
    d->checkpoint.cleaner.is_stopped = d->goal != GOAL_SERVE;
    if (d->options.full_since_s != 0)
        journal_assume_full(d->context.journal, d->options.full_since_s);
    vdisk_wake(&d->context);
}

/* The journal asks for this size when a checkpoint begins, and puts it in that checkpoint's root. */
static uint64_t next_size(const struct vdisk *d)
{
    return max_u64(d->size_bytes, d->wanted_size_bytes);
}

static void on_checkpoint(void *arg)
{
    struct vdisk *d = arg;
    bool removes = d->state == DISK_CLOSING && d->goal == GOAL_REMOVE;

    if (d->context.failure == 0)
        vdisk_checkpoint_begin(&d->checkpoint, removes ? 0 : next_size(d));
}

/* The disk grows only now, so no record lies beyond the size of the checkpoint before it. */
static void on_committed(void *arg)
{
    struct vdisk *d = arg;

    d->size_bytes = max_u64(d->size_bytes, d->context.manifest.size_bytes);
    d->checkpoint.is_uncommitted = false;
    vdisk_wake(&d->context);
}

static void on_progress(void *arg)
{
    struct vdisk *d = arg;

    vdisk_wake(&d->context);
}

static void on_request(void *arg, const struct journal_request *request)
{
    struct vdisk *d = arg;

    if (request->kind == JOURNAL_REQUEST_RELEASE) {
        d->is_release_for_guest = request->value != 0 || (d->owes_release_request && d->is_release_for_guest);
        d->owes_release_request = d->options.release_requested != NULL;
        vdisk_wake(&d->context);
    } else if (request->kind == JOURNAL_REQUEST_RESIZE && request->value <= VDISK_SIZE_MAX && request->value > next_size(d)) {
        d->wanted_size_bytes = request->value;
        journal_want_checkpoint(d->context.journal);
    } else if (request->kind == JOURNAL_REQUEST_PURGE && request->value > d->checkpoint.cleaner.purge) {
        d->checkpoint.cleaner.purge = request->value;
        d->checkpoint.cleaner.purge_slot = 1;
        vdisk_wake(&d->context);
    } else if (request->kind == JOURNAL_REQUEST_SUCCESSOR && d->options.successor_requested != NULL) {
        d->options.successor_requested(d->options.arg, request->value != 0);
    }
    if (request->kind == JOURNAL_REQUEST_RESIZE && request->name[0] != '\0' && d->options.reconnect_requested != NULL) {
        d->reconnect_size_bytes = request->value;
        vdisk_wake(&d->context);
    }
}

static void on_report(void *arg, struct journal_report *report)
{
    const struct vdisk *d = arg;
    const struct disk_manifest *m = &d->context.manifest;
    const struct layers *l = &d->context.layers;
    uint64_t stored_bytes = l->segments.own_bytes + (l->active.buffered_blocks + l->frozen.buffered_blocks) * STORED_BLOCK_BYTES;

    for (uint32_t i = 0; i < m->blob_count; i++)
        if (m->blobs[i].needle.depth == m->depth)
            stored_bytes += m->blobs[i].needle.stored.bytes;
    if (d->options.report_clients != NULL)
        d->options.report_clients(d->options.arg, report);
    report->usage.size_bytes = next_size(d);
    report->usage.live_bytes = min_u64(layers_live_blocks(l) * VDISK_BLOCK_BYTES, d->size_bytes);
    report->usage.stored_bytes = stored_bytes;
    if (l->is_loading) {
        struct journal_usage last = journal_checkpoint_usage(d->context.journal);

        report->usage.live_bytes = last.live_bytes;
        report->usage.stored_bytes = last.stored_bytes;
    }
    if (loop_now_ms(d->context.loop) < d->client_stalled_until_ms) {
        report->waiting_ms = loop_now_ms(d->context.loop) - d->client_stalled_since_ms;
        snprintf(report->waiting, sizeof report->waiting,
                 "its relay connects, but gets no request through; check the network between them for lost large packets");
    }
    vdisk_writer_report(&d->writer, report);
    segment_cleaner_report(&d->checkpoint.cleaner, report);
}

static void on_closed(void *arg, int rc, const char *error)
{
    struct vdisk *d = arg;

    if (rc != 0)
        vdisk_fail(&d->context, rc, "%s", error != NULL ? error : dfs_err_text(rc));
    end(d);
}

static const struct journal_ops journal_ops = {
    .load = on_load,
    .replay = on_replay,
    .opened = on_opened,
    .checkpoint = on_checkpoint,
    .committed = on_committed,
    .progress = on_progress,
    .request = on_request,
    .report = on_report,
    .closed = on_closed,
};

/* ---- the step ---- */

/* A read may complete only if the lease is valid after its data was read. */
static struct vdisk_request *next_to_complete(const struct vdisk *d)
{
    const struct vdisk_context *c = &d->context;
    struct vdisk_request *r = vdisk_queue_first(&c->finished);

    if (r != NULL || c->failure != 0)
        return r;
    r = vdisk_queue_first(&c->awaiting_lease);
    return r != NULL && (d->is_read_only || journal_has_lease(c->journal)) ? r : NULL;
}

static void call_user(struct vdisk *d)
{
    struct vdisk_request *r;

    if (d->owes_opened && d->state == DISK_OPEN) {
        d->owes_opened = false;
        d->options.opened(d->options.arg);
    }
    if (d->owes_release_request && d->state == DISK_OPEN && d->goal == GOAL_SERVE) {
        d->owes_release_request = false;
        d->options.release_requested(d->options.arg, d->is_release_for_guest);
    }
    if (d->reconnect_size_bytes != 0 && d->size_bytes >= d->reconnect_size_bytes && d->state == DISK_OPEN) {
        d->reconnect_size_bytes = 0;
        d->options.reconnect_requested(d->options.arg);
    }
    for (uint32_t i = 0; (r = next_to_complete(d)) != NULL; i++) {
        if (i == RESPONSES_PER_STEP) {
            vdisk_wake(&d->context);
            return;
        }
        vdisk_queue_move(r, NULL);
        r->done(r, r->rc);
    }
}

static bool is_working(const struct vdisk *d)
{
    return d->state <= DISK_CLOSING && d->context.failure == 0;
}

/* Only a checkpoint frees the blocks that the tail has overwritten, so a full store asks for one too. */
static bool can_free_space(const struct vdisk *d)
{
    const struct overlay *tail = &d->context.layers.active;

    return segment_cleaner_has_work(&d->checkpoint.cleaner) ||
           (journal_is_full(d->context.journal) && (tail->buffered_blocks > 0 || tail->segment_count > 0));
}

static void clean_if_needed(struct vdisk *d)
{
    if (d->state != DISK_OPEN || d->is_read_only || d->checkpoint.is_uncommitted || d->context.layers.is_loading)
        return;
    segment_cleaner_adapt(&d->checkpoint.cleaner);
    bool has_windows = defragmenter_review(&d->checkpoint.defragmenter) && d->goal == GOAL_SERVE;

    if (has_windows || can_free_space(d))
        journal_want_checkpoint(d->context.journal);
}

/* Requests go first, and background work last. */
static void step(struct loop_msg *msg)
{
    struct vdisk *d = CONTAINER_OF(msg, struct vdisk, context.step);
    struct vdisk_context *c = &d->context;

    c->has_step = false;
    if (c->failure != 0 && d->state <= DISK_CLOSING)
        abort_journal(d);
    if (is_working(d) && d->loader != NULL)
        continue_loading(d);
    if (is_working(d) && d->state == DISK_OPEN) {
        if (!d->is_read_only)
            vdisk_writer_step(&d->writer);
        vdisk_reader_step(&d->reader);
    }
    call_user(d);
    vdisk_reader_fill_cache(&d->reader);
    if (d->state == DISK_ENDED) {
        free_if_idle(d);
        return;
    }
    if (is_working(d)) {
        clean_if_needed(d);
        vdisk_checkpoint_step(&d->checkpoint);
    }
    if (is_working(d) && d->goal != GOAL_SERVE && is_idle(d) && d->state != DISK_CLOSING)
        close_journal(d);
    if (!c->layers.is_loading && !block_map_release_some(&c->layers.partial))
        vdisk_wake(c);
    if (buffer_pool_shrink(&c->pool))
        vdisk_wake(c);
}

static void on_tick(void *arg)
{
    struct vdisk *d = arg;

    if (++d->ticks % TICKS_PER_POOL_PERIOD == 0)
        buffer_pool_end_period(&d->context.pool, false);
    vdisk_wake(&d->context);
    loop_timer_set(&d->tick, TICK_MS);
}

/* ---- the user's calls ---- */

static bool copy_name(char out[JOURNAL_NAME_MAX], const char *name)
{
    return snprintf(out, JOURNAL_NAME_MAX, "%s", name != NULL ? name : "") < (int)JOURNAL_NAME_MAX;
}

static int start_opening(struct vdisk *d, const struct vdisk_options *options)
{
    struct vdisk_context *c = &d->context;
    char id[17];

    if (!copy_name(d->journal_name, options->journal.name) || !copy_name(d->snapshot, options->snapshot))
        return DFS_EINVAL;
    snprintf(id, sizeof id, "%016" PRIx64, options->journal.id);
    tenant_name(TENANT_DISK, bytes_str(d->journal_name), c->tenant);
    snprintf(c->name, sizeof c->name, "%s%s%s", d->journal_name[0] != '\0' ? d->journal_name : id,
             options->snapshot != NULL ? "@" : "", d->snapshot);
    if (!d->is_read_only)
        return journal_open(c->client, &options->journal, &journal_ops, d, &c->journal);
    if (options->manifest.n != 0) {
        on_load(d, options->manifest);
        return 0;
    }
    d->root_read = (struct root_read){.name = d->journal_name, .id = options->journal.id, .wants_manifest = true,
                                      .pin = d->snapshot, .arg = d, .done = on_root_read};
    return root_read_start(c->client->objects, &d->root_read);
}

int vdisk_open(const struct vdisk_options *options, struct vdisk **out)
{
    struct vdisk *d = calloc(1, sizeof *d);
    struct vdisk_context *c;
    int rc;

    if (d == NULL)
        return DFS_ENOMEM;
    d->options = *options;
    d->is_read_only = options->snapshot != NULL || options->manifest.n != 0;
    c = &d->context;
    c->client = options->client;
    c->loop = options->client->objects->loop;
    c->cache = options->cache;
    c->large_map_bytes = options->large_map_bytes != 0 ? options->large_map_bytes : VDISK_LARGE_MAP_BYTES;
    c->step.run = step;
    layers_init(&c->layers, &c->pool);
    vdisk_queue_init(&c->finished);
    vdisk_queue_init(&c->awaiting_map);
    vdisk_queue_init(&c->awaiting_lease);
    vdisk_reader_init(&d->reader, c, &d->checkpoint.defragmenter);
    vdisk_writer_init(&d->writer, c, &d->reader);
    vdisk_checkpoint_init(&d->checkpoint, c);
    d->checkpoint.cleaner.is_stopped = true; /* clients wait for the checkpoint of a takeover */
    d->checkpoint.cleaner.spares_pinned = options->spares_pinned;
    if ((rc = start_opening(d, options)) != 0) {
        free(d);
        return rc;
    }
    /* The first checkpoint must be the removal.  Any other would store a map that may be incomplete as if it were whole. */
    if (options->removes) {
        CHECK(!d->is_read_only);
        d->goal = GOAL_REMOVE;
        close_journal(d);
    }
    loop_timer_init(&d->tick, c->loop, on_tick, d);
    loop_timer_set(&d->tick, TICK_MS);
    *out = d;
    return 0;
}

void vdisk_close(struct vdisk *d)
{
    if (d->goal != GOAL_SERVE)
        return;
    d->goal = GOAL_CLOSE;
    d->checkpoint.cleaner.is_stopped = true;
    vdisk_wake(&d->context);
}

void vdisk_abort(struct vdisk *d)
{
    if (d->state != DISK_ENDED)
        vdisk_fail(&d->context, DFS_ECANCELLED, "disk '%s' was closed without a checkpoint", d->context.name);
}

uint64_t vdisk_size(const struct vdisk *d)
{
    return d->size_bytes;
}

struct journal *vdisk_journal(struct vdisk *d)
{
    return d->context.journal;
}

bool vdisk_is_cleaning(const struct vdisk *d)
{
    return d->state == DISK_OPEN && (d->checkpoint.is_uncommitted || segment_cleaner_is_behind(&d->checkpoint.cleaner));
}

bool vdisk_has_cleaned(const struct vdisk *d)
{
    return d->checkpoint.cleaner.has_cleaned;
}

uint32_t vdisk_loaded_blobs(const struct vdisk *d)
{
    return d->loader != NULL ? map_loader_applied(d->loader) : 0;
}

void vdisk_note_stalled_client(struct vdisk *d, uint64_t since_ms)
{
    d->client_stalled_since_ms = since_ms;
    d->client_stalled_until_ms = loop_now_ms(d->context.loop) + STALLED_CLIENT_MS;
}

bool vdisk_is_loading(const struct vdisk *d)
{
    return d->context.layers.is_loading;
}

static void await_whole_map(struct vdisk *d, struct vdisk_request *r)
{
    vdisk_queue_move(r, &d->context.awaiting_map);
    vdisk_wake(&d->context);
}

void vdisk_submit(struct vdisk *d, struct vdisk_request *r)
{
    bool changes = r->op == VDISK_WRITE || r->op == VDISK_ZERO;

    CHECK(r->op == VDISK_SYNC || (r->offset <= d->size_bytes && r->length <= d->size_bytes - r->offset));
    CHECK(r->length <= VDISK_PAYLOAD_MAX || r->op == VDISK_ZERO || r->op == VDISK_SYNC);
    r->queue = NULL;
    r->partial = NULL;
    r->taken_bytes = 0;
    r->parts = 0;
    if (d->state != DISK_OPEN || d->goal != GOAL_SERVE)
        vdisk_finish(&d->context, r, cancel_code(d));
    else if (changes && d->is_read_only)
        vdisk_finish(&d->context, r, DFS_EREADONLY);
    else if (r->op == VDISK_SYNC && d->context.layers.is_loading)
        await_whole_map(d, r);
    else if (r->op == VDISK_SYNC || r->length == 0)
        vdisk_finish(&d->context, r, 0);
    else if (changes)
        vdisk_writer_submit(&d->writer, r);
    else
        vdisk_reader_submit(&d->reader, r);
}

void vdisk_cancel(struct vdisk *d, struct vdisk_request *r)
{
    vdisk_writer_cancel(&d->writer, r, DFS_ECANCELLED);
    vdisk_reader_cancel(&d->reader, r, DFS_ECANCELLED);
    if (r->queue == &d->context.awaiting_map || r->queue == &d->context.awaiting_lease)
        vdisk_finish(&d->context, r, DFS_ECANCELLED);
}

uint64_t vdisk_extent(const struct vdisk *d, uint64_t offset, uint64_t length, bool *is_mapped)
{
    uint64_t block = offset / VDISK_BLOCK_BYTES, end = (offset + length + VDISK_BLOCK_BYTES - 1) / VDISK_BLOCK_BYTES;

    CHECK(length > 0 && offset <= d->size_bytes && length <= d->size_bytes - offset);
    CHECK(!d->context.layers.is_loading);
    struct block_run run = layers_lookup(&d->context.layers, block, end - block).run;
    *is_mapped = run.location != LOCATION_NONE;
    return min_u64((block + run.count) * VDISK_BLOCK_BYTES - offset, length);
}

static const struct fid *segment_at(const struct vdisk *d, uint64_t location)
{
    return &d->context.layers.segments.slots[location_slot(location)].needle.stored.fid;
}

uint64_t vdisk_compare(const struct vdisk *d, const struct vdisk *base, uint64_t offset, uint64_t length, bool *is_changed)
{
    uint64_t block = offset / VDISK_BLOCK_BYTES, end = (offset + length + VDISK_BLOCK_BYTES - 1) / VDISK_BLOCK_BYTES;

    CHECK(base->is_read_only && length > 0 && offset <= d->size_bytes && length <= d->size_bytes - offset);
    CHECK(!d->context.layers.is_loading);
    struct found_run now = layers_lookup(&d->context.layers, block, end - block);
    struct block_run then = layers_lookup(&base->context.layers, block, now.run.count).run;
    if (now.stored != NULL || now.run.location == LOCATION_NONE || then.location == LOCATION_NONE) {
        *is_changed = now.run.location != LOCATION_NONE || then.location != LOCATION_NONE;
    } else {
        const struct fid *a = segment_at(d, now.run.location), *b = segment_at(base, then.location);

        *is_changed = a->volume_id != b->volume_id || a->key != b->key ||
                      location_position(now.run.location) != location_position(then.location);
    }
    return min_u64((block + then.count) * VDISK_BLOCK_BYTES - offset, length);
}

void vdisk_each_needle(const struct vdisk *d, void (*visit)(void *arg, const struct journal_needle *needle, bool is_inherited),
                       void *arg)
{
    const struct disk_manifest *m = &d->context.manifest;
    const struct segment_table *t = &d->context.layers.segments;

    CHECK(d->is_read_only);
    for (uint32_t i = 0; i < m->blob_count; i++)
        visit(arg, &m->blobs[i].needle.stored, m->blobs[i].needle.depth != m->depth);
    for (uint32_t slot = 1; slot < t->slot_count; slot++)
        if (t->slots[slot].state != SEGMENT_FREE)
            visit(arg, &t->slots[slot].needle.stored, t->slots[slot].needle.depth != m->depth);
}
