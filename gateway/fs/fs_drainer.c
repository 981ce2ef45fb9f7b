/* A pass over a file system's queue consists of rounds.  A round is one PlanDrain, and then a needle and a Drain for each of its
 * contents, side by side, so that they share their flushes.  What fails stays in the queue, and its needle is deleted with its
 * grant. */
#include "gateway/fs/fs_drainer.h"

#include <inttypes.h>
#include <stdlib.h>

#include "gateway/fs/base/call.h"
#include "gateway/fs/base/format.h"
#include "gateway/fs/base/rewrite.h"
#include "gateway/fs/rewriter.h"
#include "gateway/service/chunk_put.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define PAUSE_MS          5000u /* after a failure */
#define AVOIDING_PAUSE_MS 1000u /* between passes that leave the writes to a collection in the queue */

/* The drain of one content. */
struct transfer {
    struct worker *worker;
    Fs__Drain *drain;
    char *stored; /* the needle */
    uint32_t bytes;
    struct chunk_put put;
    int put_rc;
    struct granted_id id;
    struct partition_call call;
};

struct round {
    struct arena arena; /* has the messages, the transfers and their needles */
    struct partition_call call;
    uint64_t feed_id; /* of the holder that has made the plan */
    struct transfer *transfers;
    uint32_t count;
    uint32_t running; /* first puts, and then calls */
    int rc;           /* of a transfer that has failed */
};

/* Works off the queue of one partition. */
struct worker {
    struct fs_drainer *drainer;
    uint32_t partition;
    uint64_t file_system;
    bool is_running;
    bool is_due_again;     /* the last Drain has left enough for another pass */
    uint64_t next_content; /* 0 at the end of the queue */
    bool has_avoided;      /* a collection, in this pass */
    uint64_t paused_until_ms;
    struct loop_timer next;
    struct round round;
};

struct fs_drainer {
    struct fs_rewriter rewriter;
    struct worker *workers[PARTITIONS_MAX];
    _Atomic uint64_t drained_bytes, failures;
};

static int call_holder(struct worker *w, struct partition_call *call, Fs__Call *message,
                       void (*done)(struct partition_call *call, int rc, struct bytes response))
{
    message->file_system = w->file_system;
    message->feed_id = w->round.feed_id;
    *call = (struct partition_call){.index = w->partition, .done = done};
    return fs_rewriter_call(&w->drainer->rewriter, call, message, &w->round.arena);
}

/* DFS_ECHANGED: the grant is closed.  DFS_ESTALE: the holder has changed, or the file system is removed.  DFS_EPROTO. */
static int decode_result(struct round *r, struct bytes response, const Fs__Result **out)
{
    *out = arena_unpack(&r->arena, &fs__result__descriptor, response);
    if (*out == NULL)
        return r->arena.failed ? DFS_ENOMEM : DFS_EPROTO;
    switch ((*out)->error) {
    case 0:
        return 0;
    case FS_GRANT_CLOSED:
        return DFS_ECHANGED;
    case ESTALE:
    case FS_REMOVED:
        return DFS_ESTALE;
    default:
        return DFS_EPROTO;
    }
}

/* ---- the end of a round ---- */

static void release_round(struct round *r)
{
    partition_cancel(&r->call);
    for (uint32_t i = 0; i < r->count; i++) {
        struct transfer *t = &r->transfers[i];

        partition_cancel(&t->call);
        chunk_put_cancel(&t->put);
        granted_id_release(&t->id);
    }
    arena_release(&r->arena);
    *r = (struct round){0};
}

static void note_failure(struct worker *w, int rc)
{
    static struct log_gate gate;
    uint64_t suppressed;

    w->drainer->failures++;
    w->paused_until_ms = clock_mono_ms() + clock_interval_ms(PAUSE_MS);
    if (log_every(&gate, GRANT_TROUBLE_LOG_MS, &suppressed))
        log_warning("fs partition %" PRIu32 ": cannot drain deferred writes, which stay in the metadata meanwhile: %s",
                    w->partition, dfs_err_text(rc));
}

/* After a failure, the holder's next wake continues the pass. */
static void end_round(struct worker *w, int rc)
{
    release_round(&w->round);
    if (rc != 0 && rc != DFS_ECHANGED && rc != DFS_ESTALE)
        note_failure(w, rc);
    if (w->has_avoided && w->next_content == 0) { /* what it has left would make the next pass due at once */
        w->has_avoided = false;
        w->is_due_again = false;
        w->paused_until_ms = max_u64(w->paused_until_ms, clock_mono_ms() + clock_interval_ms(AVOIDING_PAUSE_MS));
    }
    w->is_running = rc == 0 && (w->next_content != 0 || w->is_due_again);
    if (w->is_running)
        loop_timer_set(&w->next, 0);
    else
        fs_rewriter_set_idle(&w->drainer->rewriter, w->partition);
}

/* ---- transfers ---- */

static void end_transfer(struct transfer *t, int rc)
{
    struct round *r = &t->worker->round;

    CHECK(r->running != 0);
    r->running--;
    if (rc != 0)
        r->rc = rc;
    if (r->running == 0)
        end_round(t->worker, r->rc);
}

static void on_drained(struct partition_call *call, int rc, struct bytes response)
{
    struct transfer *t = CONTAINER_OF(call, struct transfer, call);
    struct worker *w = t->worker;
    const Fs__Result *result = NULL;

    if (rc == 0)
        rc = decode_result(&w->round, response, &result);
    if (rc == DFS_ECHANGED)
        granted_id_failed(&t->id);
    if (rc == 0) {
        w->drainer->drained_bytes += t->bytes;
        w->is_due_again = result->has_more;
    }
    end_transfer(t, rc);
}

static int send_drain(struct transfer *t)
{
    const struct fid *fid = &t->id.fid;
    Fs__Drain drain = *t->drain;

    drain.needle = FS_MESSAGE(Needle, needle, .volume = fid->volume_id, .key = fid->key, .cookie = fid->cookie, .size = t->bytes,
                              .grant = t->id.grant_id);
    return call_holder(t->worker, &t->call, FS_CALL(DRAIN, drain, &drain), on_drained);
}

/* Calls that start together share a record of the journal, so the commits of mounts wait for only one further flush. */
static void send_drains(struct worker *w)
{
    struct round *r = &w->round;

    for (struct transfer *t = r->transfers; t < r->transfers + r->count; t++) {
        int rc = t->put_rc;

        if (rc == 0)
            rc = send_drain(t);
        if (rc == 0)
            r->running++;
        else
            r->rc = rc;
    }
    if (r->running == 0)
        end_round(w, r->rc);
}

static void on_put(struct chunk_put *put, int rc, struct granted_id id)
{
    struct transfer *t = CONTAINER_OF(put, struct transfer, put);
    struct round *r = &t->worker->round;
    struct fs_rewriter *rewriter = &t->worker->drainer->rewriter;

    t->id = id;
    t->put_rc = rc;
    failing_collections_note(&rewriter->failures, t->drain->collection, rc, loop_now_ms(rewriter->objects->loop));
    r->running--;
    if (r->running == 0)
        send_drains(t->worker);
}

static void seal(struct chunk_put *put, const struct fid *fid)
{
    struct transfer *t = CONTAINER_OF(put, struct transfer, put);

    fs_blocks_seal(t->stored, t->bytes, fid->key);
}

/* Copies the data of the extents to a new needle, which they name afterwards. */
static int build_needle(struct transfer *t, struct arena *arena)
{
    Fs__Drain *drain = t->drain;
    uint32_t at = 0;

    for (size_t i = 0; i < drain->n_extents; i++) {
        const Fs__Extent *e = drain->extents[i];

        if (e->length == 0 || e->data.len != e->length || e->length > FS_NEEDLE_BYTES - t->bytes)
            return DFS_EPROTO;
        t->bytes += e->length;
    }
    if (t->bytes == 0)
        return DFS_EPROTO;
    t->stored = arena_alloc(arena, fs_stored_bytes(t->bytes));
    if (t->stored == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < drain->n_extents; i++) {
        const Fs__Extent *e = drain->extents[i];

        fs_blocks_write(t->stored, at, (const char *)e->data.data, e->length);
        at += e->length;
    }
    drain->n_extents = fs_rewrite_extents(drain->extents, drain->n_extents);
    return 0;
}

static int start_transfer(struct worker *w, Fs__Drain *drain)
{
    struct round *r = &w->round;
    struct transfer *t = &r->transfers[r->count];

    *t = (struct transfer){.worker = w, .drain = drain};
    int rc = build_needle(t, &r->arena);
    if (rc != 0)
        return rc;
    t->put = (struct chunk_put){.partition = w->partition,
                                .collection = drain->collection,
                                .needle = bytes_of(t->stored, fs_stored_bytes(t->bytes)),
                                .prepare = seal,
                                .done = on_put};
    r->count++;
    r->running++;
    return fs_rewriter_put(&w->drainer->rewriter, w->file_system, &t->put);
}

/* ---- planning ---- */

static int start_transfers(struct worker *w, struct bytes response)
{
    struct round *r = &w->round;
    const Fs__Result *plan;
    int rc = decode_result(r, response, &plan);

    if (rc != 0)
        return rc;
    if (plan->feed == NULL || plan->n_drains > FS_DRAINS_MAX)
        return DFS_EPROTO;
    r->feed_id = plan->feed->id;
    r->transfers = arena_array(&r->arena, plan->n_drains, sizeof *r->transfers);
    if (r->transfers == NULL)
        return DFS_ENOMEM;
    w->next_content = plan->next_content;
    w->has_avoided |= plan->has_avoided;
    for (size_t i = 0; i < plan->n_drains && rc == 0; i++)
        rc = start_transfer(w, plan->drains[i]);
    return rc;
}

static void on_planned(struct partition_call *call, int rc, struct bytes response)
{
    struct worker *w = CONTAINER_OF(call, struct worker, round.call);

    if (rc == 0)
        rc = start_transfers(w, response);
    if (rc != 0 || w->round.running == 0)
        end_round(w, rc);
}

static void begin_round(void *arg)
{
    struct worker *w = arg;
    struct fs_rewriter *r = &w->drainer->rewriter;
    Fs__PlanDrain *plan = FS_MESSAGE(PlanDrain, plan_drain, .first_content = w->next_content);

    plan->n_avoided = failing_collections_list(&r->failures, loop_now_ms(r->objects->loop), &w->round.arena, &plan->avoided);
    w->next_content = 0;
    w->is_due_again = false;
    int rc = call_holder(w, &w->round.call, FS_CALL(PLAN_DRAIN, plan_drain, plan), on_planned);
    if (rc != 0)
        end_round(w, rc);
}

/* ---- workers ---- */

static void free_worker(struct worker *w)
{
    release_round(&w->round);
    loop_timer_release(&w->next);
    free(w);
}

/* NULL: out of memory. */
static struct worker *new_worker(struct fs_drainer *d, uint32_t partition)
{
    struct worker *w = calloc(1, sizeof *w);

    if (w == NULL)
        return NULL;
    w->drainer = d;
    w->partition = partition;
    loop_timer_init(&w->next, d->rewriter.objects->loop, begin_round, w);
    return w;
}

void fs_drainer_wake(void *drainer, uint32_t partition, uint64_t file_system)
{
    struct fs_drainer *d = drainer;

    if (d->workers[partition] == NULL)
        d->workers[partition] = new_worker(d, partition);
    struct worker *w = d->workers[partition];

    if (w == NULL || w->is_running || clock_mono_ms() < w->paused_until_ms)
        return;
    w->is_running = true;
    w->file_system = file_system;
    loop_timer_set(&w->next, 0);
}

void fs_drainer_metrics(const struct fs_drainer *d, struct text_buffer *out)
{
    metric_put_counter(out, "dfs_fs_drained_bytes_total", "Bytes of deferred writes that were moved to needles.", d->drained_bytes);
    metric_put_counter(out, "dfs_fs_drain_failures_total", "Failed attempts to move deferred writes to needles.", d->failures);
}

int fs_drainer_new(const struct object_client *objects, struct partitions *partitions, struct fs_drainer **out)
{
    struct fs_drainer *d = calloc(1, sizeof *d);

    if (d == NULL)
        return DFS_ENOMEM;
    fs_rewriter_init(&d->rewriter, objects, partitions, false);
    *out = d;
    return 0;
}

void fs_drainer_free(struct fs_drainer *d)
{
    if (d == NULL)
        return;
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++)
        if (d->workers[i] != NULL)
            free_worker(d->workers[i]);
    fs_rewriter_release(&d->rewriter);
    free(d);
}
