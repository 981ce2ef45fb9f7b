/* Works on one batch at a time, for the file systems in turn: PlanCleaning, one read of each needle, one write, and a Move.  A
 * batch that fails is left to a later pass, and its needle is deleted with its grant. */
#include "gateway/fs/fs_cleaner.h"

#include <inttypes.h>
#include <stdlib.h>

#include "gateway/fs/base/rewrite.h"
#include "gateway/fs/rewriter.h"
#include "gateway/fs/store/rows.h"
#include "gateway/journal/fetch.h"
#include "gateway/service/chunk_put.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"

#define READS_MAX     4u
#define FULL_PAUSE_MS 250u /* after the reserve has rejected a needle */
#define FULL_TRIES    40u

/* A read of the blocks of one needle, from the first that the batch needs to the last. */
struct source {
    struct fs_cleaner *cleaner;
    uint32_t needle;       /* as in Extent.needle */
    uint32_t start, bytes; /* of the needle's content */
    struct fetch fetch;    /* it owns the buffer */
};

struct batch {
    struct arena arena;
    const Fs__Result *plan;
    char *stored; /* the new needle, which has the plan's extents in their order */
    uint32_t bytes;
    uint32_t started_needles, running_reads, tries;
    struct source sources[READS_MAX];
    struct chunk_put put;
    struct granted_id id;
    struct partition_call call;
};

struct fs_cleaner {
    struct fs_rewriter rewriter;
    uint64_t wanted[PARTITIONS_MAX]; /* the id of a file system that has work, or 0 */
    struct loop_timer next, retry;

    uint32_t partition;
    uint64_t file_system; /* 0: no batch is running */
    struct batch batch;
};

static void release_batch(struct batch *b)
{
    partition_cancel(&b->call);
    for (uint32_t i = 0; i < READS_MAX; i++) {
        journal_fetch_release(&b->sources[i].fetch);
        free(b->sources[i].fetch.req.buffer);
    }
    if (b->put.done != NULL)
        chunk_put_cancel(&b->put);
    granted_id_release(&b->id);
    arena_release(&b->arena);
    free(b->stored);
    *b = (struct batch){0};
}

/* After a failure the file system waits until its holder calls again.  A needle that is gone has just been replaced by a writer. */
static void end_batch(struct fs_cleaner *c, int rc)
{
    static struct log_gate gate;
    uint64_t suppressed;

    if (rc != 0 && rc != DFS_ENOTFOUND) {
        c->wanted[c->partition] = 0;
        if (log_every(&gate, GRANT_TROUBLE_LOG_MS, &suppressed))
            log_warning("fs partition %" PRIu32 ": cannot clean a file: %s", c->partition, dfs_err_text(rc));
    }
    release_batch(&c->batch);
    fs_rewriter_set_idle(&c->rewriter, c->partition);
    c->file_system = 0;
    loop_timer_set(&c->next, 0);
}

static void note_result(struct fs_cleaner *c, int rc)
{
    failing_collections_note(&c->rewriter.failures, c->batch.plan->collection, rc, loop_now_ms(c->rewriter.objects->loop));
}

static void call_holder(struct fs_cleaner *c, Fs__Call *call,
                        void (*done)(struct partition_call *call, int rc, struct bytes response))
{
    struct batch *b = &c->batch;

    call->file_system = c->file_system;
    b->call = (struct partition_call){.index = c->partition, .done = done};
    int rc = fs_rewriter_call(&c->rewriter, &b->call, call, &b->arena);
    if (rc != 0)
        end_batch(c, rc);
}

/* ---- moving ---- */

static void on_moved(struct partition_call *call, int rc, struct bytes response)
{
    struct fs_cleaner *c = CONTAINER_OF(call, struct fs_cleaner, batch.call);
    const Fs__Result *result = NULL;

    if (rc == 0)
        result = arena_unpack(&c->batch.arena, &fs__result__descriptor, response);
    if (result != NULL && result->error == FS_GRANT_CLOSED && c->batch.id.grant != NULL)
        granted_id_failed(&c->batch.id);
    end_batch(c, rc);
}

static void send_move(struct fs_cleaner *c)
{
    const struct batch *b = &c->batch;
    const Fs__Inode *inode = b->plan->inodes[0];
    Fs__Layout *layout = b->plan->layout;
    Fs__Needle *needle = FS_MESSAGE(Needle, needle, .volume = b->id.fid.volume_id, .key = b->id.fid.key, .cookie = b->id.fid.cookie,
                                    .size = b->bytes, .grant = b->id.grant_id);

    layout->n_extents = fs_rewrite_extents(layout->extents, layout->n_extents);
    Fs__Move *move =
        FS_MESSAGE(Move, move, .inode = inode->id, .version = inode->version, .n_needles = b->bytes != 0, .needles = &needle,
                   .n_extents = layout->n_extents, .extents = layout->extents, .ends_pass = b->plan->ends_pass);
    call_holder(c, FS_CALL(MOVE, move, move), on_moved);
}

/* ---- writing ---- */

static void seal(struct chunk_put *put, const struct fid *fid)
{
    struct batch *b = CONTAINER_OF(put, struct batch, put);

    fs_blocks_seal(b->stored, b->bytes, fid->key);
}

static void on_put(struct chunk_put *put, int rc, struct granted_id id)
{
    struct fs_cleaner *c = CONTAINER_OF(put, struct fs_cleaner, batch.put);

    c->batch.id = id;
    if (rc == 0) {
        note_result(c, 0);
        send_move(c);
    } else if (rc == DFS_ENOSPC && c->batch.tries < FULL_TRIES) {
        loop_timer_set(&c->retry, FULL_PAUSE_MS);
    } else {
        note_result(c, rc);
        end_batch(c, rc);
    }
}

static void write_needle(void *arg)
{
    struct fs_cleaner *c = arg;
    struct batch *b = &c->batch;

    CHECK(b->running_reads == 0 && b->started_needles == b->plan->layout->n_needles);
    granted_id_release(&b->id);
    b->tries++;
    b->put = (struct chunk_put){.partition = c->partition,
                                .collection = b->plan->collection,
                                .needle = bytes_of(b->stored, fs_stored_bytes(b->bytes)),
                                .prepare = seal,
                                .done = on_put};
    int rc = fs_rewriter_put(&c->rewriter, c->file_system, &b->put);
    if (rc != 0)
        end_batch(c, rc);
}

/* ---- reading ---- */

static void continue_reading(struct fs_cleaner *c);

static void copy_extents(struct batch *b, const struct source *s)
{
    const Fs__Layout *layout = b->plan->layout;
    char block[FS_BLOCK_BYTES];
    uint32_t at = 0;

    for (size_t i = 0; i < layout->n_extents; i++) {
        const Fs__Extent *e = layout->extents[i];

        for (uint32_t done = 0; e->needle == s->needle && done < e->length; done += FS_BLOCK_BYTES) {
            uint32_t n = (uint32_t)min_u64(FS_BLOCK_BYTES, e->length - done);

            fs_blocks_read(s->fetch.req.buffer, e->needle_offset - s->start + done, block, n);
            fs_blocks_write(b->stored, at + done, block, n);
        }
        at += e->length;
    }
}

/* The new needle gets new checksums, so a damaged block must never reach it.  A verified read finds an intact replica. */
static void on_fetched(struct fetch *f, int rc)
{
    struct source *s = CONTAINER_OF(f, struct source, fetch);
    struct fs_cleaner *c = s->cleaner;

    if (rc == 0 && !fs_blocks_are_intact(f->req.buffer, s->bytes, f->req.fid.key, s->start / FS_BLOCK_BYTES))
        rc = DFS_ECORRUPT;
    if (rc == DFS_ECORRUPT && f->req.is_unverified) {
        f->req.is_unverified = false;
        journal_fetch_start(c->rewriter.objects, f);
        return;
    }
    if (rc == DFS_EUNAVAILABLE || rc == DFS_ETIMEOUT) /* the needle is most likely in that collection too */
        note_result(c, rc);
    if (rc != 0) {
        end_batch(c, rc);
        return;
    }
    copy_extents(&c->batch, s);
    free(f->req.buffer);
    f->req.buffer = NULL;
    c->batch.running_reads--;
    continue_reading(c);
}

/* Leaves the source idle if no extent names the needle. */
static int start_read(struct fs_cleaner *c, struct source *s, uint32_t number)
{
    const Fs__Layout *layout = c->batch.plan->layout;
    const Fs__Needle *needle = layout->needles[number - 1];
    uint64_t start = needle->size;
    uint64_t end = 0;

    for (size_t i = 0; i < layout->n_extents; i++) {
        const Fs__Extent *e = layout->extents[i];

        if (e->needle == number) {
            start = min_u64(start, e->needle_offset);
            end = max_u64(end, e->needle_offset + e->length);
        }
    }
    if (end == 0)
        return 0;
    end = min_u64((end + FS_BLOCK_BYTES - 1) / FS_BLOCK_BYTES * FS_BLOCK_BYTES, needle->size);
    s->cleaner = c;
    s->needle = number;
    s->start = (uint32_t)(start / FS_BLOCK_BYTES * FS_BLOCK_BYTES);
    s->bytes = (uint32_t)end - s->start;
    s->fetch.req = (struct fetch_request){.fid = fs_needle_fid(needle),
                                          .buffer = malloc(fs_stored_bytes(s->bytes)),
                                          .offset = fs_stored_bytes(s->start),
                                          .length = fs_stored_bytes(s->bytes),
                                          .is_unverified = true,
                                          .patience_ms = FS_REWRITE_PATIENCE_MS,
                                          .done = on_fetched};
    if (s->fetch.req.buffer == NULL)
        return DFS_ENOMEM;
    c->batch.running_reads++;
    journal_fetch_start(c->rewriter.objects, &s->fetch);
    return 0;
}

static void continue_reading(struct fs_cleaner *c)
{
    struct batch *b = &c->batch;
    int rc = 0;

    for (struct source *s = b->sources; s < b->sources + READS_MAX; s++) {
        while (rc == 0 && s->fetch.req.buffer == NULL && b->started_needles < b->plan->layout->n_needles) {
            b->started_needles++;
            rc = start_read(c, s, b->started_needles);
        }
    }
    if (rc != 0)
        end_batch(c, rc);
    else if (b->running_reads == 0)
        write_needle(c);
}

/* ---- planning ---- */

/* Decodes and validates the plan, and allocates the new needle. */
static int take_plan(struct batch *b, struct bytes response)
{
    b->plan = arena_unpack(&b->arena, &fs__result__descriptor, response);
    if (b->plan == NULL)
        return DFS_EPROTO;
    const Fs__Layout *layout = b->plan->layout;

    if (layout == NULL)
        return b->plan->ends_pass ? DFS_EPROTO : 0;
    if (b->plan->n_inodes == 0 || max_u64(layout->n_extents, layout->n_needles) > FS_LAYOUT_EXTENTS_MAX)
        return DFS_EPROTO;
    for (size_t i = 0; i < layout->n_extents; i++) {
        const Fs__Extent *e = layout->extents[i];

        if (e->needle == 0 || e->needle > layout->n_needles || e->length == 0 || e->length > FS_NEEDLE_BYTES - b->bytes)
            return DFS_EPROTO;
        if ((uint64_t)e->needle_offset + e->length > min_u64(layout->needles[e->needle - 1]->size, FS_NEEDLE_BYTES))
            return DFS_EPROTO;
        b->bytes += e->length;
    }
    if (b->bytes == 0)
        return 0;
    b->stored = malloc(fs_stored_bytes(b->bytes));
    return b->stored != NULL ? 0 : DFS_ENOMEM;
}

static void on_planned(struct partition_call *call, int rc, struct bytes response)
{
    struct fs_cleaner *c = CONTAINER_OF(call, struct fs_cleaner, batch.call);
    struct batch *b = &c->batch;

    if (rc == 0)
        rc = take_plan(b, response);
    if (rc != 0) {
        end_batch(c, rc);
        return;
    }
    if (!b->plan->has_more)
        c->wanted[c->partition] = 0;
    if (b->bytes != 0)
        continue_reading(c);
    else if (b->plan->ends_pass)
        send_move(c);
    else
        end_batch(c, 0);
}

static void begin_batch(void *arg)
{
    struct fs_cleaner *c = arg;

    CHECK(c->file_system == 0);
    for (uint32_t i = 0; i < PARTITIONS_MAX && c->file_system == 0; i++) {
        c->partition = (c->partition + 1) % PARTITIONS_MAX;
        c->file_system = c->wanted[c->partition];
    }
    if (c->file_system == 0)
        return;
    char **avoided;
    size_t count =
        failing_collections_list(&c->rewriter.failures, loop_now_ms(c->rewriter.objects->loop), &c->batch.arena, &avoided);
    Fs__PlanCleaning *plan = FS_MESSAGE(PlanCleaning, plan_cleaning, .n_avoided = count, .avoided = avoided);

    call_holder(c, FS_CALL(PLAN_CLEANING, plan_cleaning, plan), on_planned);
}

void fs_cleaner_wake(void *cleaner, uint32_t partition, uint64_t file_system)
{
    struct fs_cleaner *c = cleaner;

    c->wanted[partition] = file_system;
    if (c->file_system == 0)
        loop_timer_set(&c->next, 0);
}

int fs_cleaner_new(const struct object_client *objects, struct partitions *partitions, struct fs_cleaner **out)
{
    struct fs_cleaner *c = calloc(1, sizeof *c);

    if (c == NULL)
        return DFS_ENOMEM;
    fs_rewriter_init(&c->rewriter, objects, partitions, true);
    loop_timer_init(&c->next, objects->loop, begin_batch, c);
    loop_timer_init(&c->retry, objects->loop, write_needle, c);
    *out = c;
    return 0;
}

void fs_cleaner_free(struct fs_cleaner *c)
{
    if (c == NULL)
        return;
    release_batch(&c->batch);
    fs_rewriter_release(&c->rewriter);
    loop_timer_release(&c->next);
    loop_timer_release(&c->retry);
    free(c);
}
