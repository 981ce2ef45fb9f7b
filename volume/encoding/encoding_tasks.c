/* Connects the encoder and the verifier with a task, the local replica, the I/O budget and the client of holders. */
#include "volume/encoding/encoding_tasks.h"

#include <stdio.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "volume/base/budget.h"
#include "volume/base/fence.h"
#include "volume/encoding/encoder.h"
#include "volume/encoding/verifier.h"
#include "volume/engine/injected_bugs.h"
#include "volume/engine/store.h"
#include "volume/engine/store_raw.h"
#include "volume/sets/shard_sets.h"

/* A failure costs the whole shard set, so a busy replica or holder gets a few seconds. */
#define RETRIES_MAX              25u
#define RETRY_PAUSE_MS           200u
#define ENTRIES_PER_CANCEL_CHECK 4096u

struct work_state {
    const struct encoding_deps *deps;
    struct shard_task *task;
    struct coding_job job;
    struct shard_layout layout;
    uint32_t dir_index; /* of the local replica */

    /* the calls that are running */
    struct shard_batch *batch;
    struct shard_call *calls;
    uint32_t call_count;

    /* of the encoder */
    struct raw_volume *volume;
    row_fn *on_live;
    void *on_live_arg;
    uint64_t entries_seen;
};

static int check_cancelled(const struct work_state *w)
{
    return shard_task_is_cancelled(w->task) ? DFS_ECANCELLED : 0;
}

static int spend(const struct work_state *w, uint64_t bytes)
{
    return budget_spend_to_free(w->deps->budget, w->dir_index, bytes) != 0 ? DFS_ECANCELLED : check_cancelled(w);
}

/* Returns whether to try again after that result, and pauses first. */
static bool should_retry(const struct work_state *w, int rc, unsigned *retries)
{
    if ((rc != DFS_EUNAVAILABLE && rc != DFS_EBUSY && rc != DFS_ELOADING) || ++*retries > RETRIES_MAX || check_cancelled(w) != 0)
        return false;
    clock_sleep_ms(RETRY_PAUSE_MS);
    return true;
}

/* ---- the job's callbacks ---- */

/* Holders do not pace their reads.  Each call of a stripe goes to another disk, so one call is charged to the local budget. */
static int start_calls(void *arg, struct shard_call *calls, uint32_t count)
{
    struct work_state *w = arg;
    int rc = calls[0].kind == SHARD_CALL_READ ? spend(w, calls[0].bytes) : 0;

    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < count; i++) {
        calls[i].dir = w->task->set.holders[calls[i].shard].uuid;
        calls[i].volume_id = w->task->volume_id;
    }
    w->calls = calls;
    w->call_count = count;
    return shard_batch_start(w->deps->shard_client, &w->layout, calls, count, &w->batch);
}

static int check_wanted(void *arg)
{
    return check_cancelled(arg);
}

/* The commit of a large shard may take an hour to time out, and the next task must not wait for that. */
static int wait_for_batch(struct work_state *w)
{
    return shard_batch_wait_while(w->batch, check_wanted, w);
}

/* Every kind of call may be repeated. */
static int wait_for_calls(void *arg)
{
    struct work_state *w = arg;
    unsigned retries = 0;

    if (wait_for_batch(w) == 0)
        return 0;
    for (uint32_t i = 0; i < w->call_count; i++) {
        struct shard_call *call = &w->calls[i];

        while (should_retry(w, call->rc, &retries))
            if (shard_batch_start(w->deps->shard_client, &w->layout, call, 1, &w->batch) == 0)
                (void)wait_for_batch(w);
        if (call->rc != 0)
            return call->rc;
    }
    return 0;
}

static int report_progress(void *arg, uint64_t done_bytes, uint64_t total_bytes)
{
    struct work_state *w = arg;

    if (total_bytes != 0)
        shard_task_progress(w->task, done_bytes, total_bytes);
    return check_cancelled(w);
}

/* ---- the replica as the encoder's source ---- */

/* A record that is replaced or deleted meanwhile may be passed or not.  A conversion handles both cases. */
static int pass_if_live(void *arg, const struct idx_row *row)
{
    struct work_state *w = arg;
    struct idx_row live;
    int rc = ++w->entries_seen % ENTRIES_PER_CANCEL_CHECK == 0 ? check_cancelled(w) : 0;

    if (rc != 0 || idx_row_deletes(row))
        return rc;
    rc = raw_find(w->volume, row->key, &live);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    return live.offset.units8 == row->offset.units8 ? w->on_live(w->on_live_arg, &live) : 0;
}

static int each_live(void *arg, row_fn *fn, void *fn_arg)
{
    struct work_state *w = arg;

    w->on_live = fn;
    w->on_live_arg = fn_arg;
    return raw_each_entry(w->volume, 0, pass_if_live, w);
}

static int read_dat(void *arg, uint64_t pos, size_t n, void *out)
{
    struct work_state *w = arg;
    int rc = spend(w, n);

    return rc != 0 ? rc : raw_read_stored(w->volume, pos, n, out);
}

/* The holders may change during a long encode, so they are looked up each time. */
static int read_content(void *arg, uint64_t pos, size_t n, void *out)
{
    struct work_state *w = arg;
    struct shard_layout old;
    unsigned retries = 0;
    int rc = spend(w, n);

    if (rc != 0)
        return rc;
    do {
        rc = shard_layout_find(w->deps->sets, w->volume->info.shard_set, &old);
        if (rc == 0)
            rc = shard_client_read(w->deps->shard_client, &old, (struct shard_range){SHARD_CONTENT, pos, n}, 0, out);
    } while (should_retry(w, rc, &retries));
    return rc;
}

static void suspect(void *arg, uint64_t key)
{
    raw_suspect(((struct work_state *)arg)->volume, key);
}

static bool is_doubted(void *arg, const struct needle *n)
{
    return raw_is_doubted(((struct work_state *)arg)->volume, n);
}

/* ---- the workers ---- */

static int prepare_job(struct work_state *w, const struct volume_info *replica)
{
    const struct shard_set_info *set = &w->task->set;
    struct shard_manifest *m = &w->job.set;
    struct fencing_token cluster = fence_known(w->deps->fence);
    struct location_info location;

    if (erasure_code_make(set->data_shards, set->parity_shards, &m->geometry.code) != 0 || set->id == 0)
        return coding_job_fail(&w->job, DFS_EINVAL, "the shard set is invalid");
    for (unsigned i = 0; i < erasure_code_shards(m->geometry.code); i++)
        if (set->holders[i].peer == NULL)
            return coding_job_fail(&w->job, DFS_EUNAVAILABLE, "shard %u has no holder", i);
    snprintf(m->cluster_id, sizeof m->cluster_id, "%s", cluster.cluster_id);
    snprintf(m->collection, sizeof m->collection, "%s", replica->collection);
    m->set_id = set->id;
    m->volume_id = replica->id;
    m->ttl = replica->ttl;
    m->geometry.shard_bytes = set->shard_bytes;
    w->dir_index = replica->location_index;
    store_location_info(w->deps->store, w->dir_index, &location);
    w->job.temp_dir = location.dir;
    w->job.start = start_calls;
    w->job.wait = wait_for_calls;
    w->job.progress = report_progress;
    w->job.arg = w;
    return shard_layout_find(w->deps->sets, set->id, &w->layout);
}

static int end_job(struct work_state *w, int rc)
{
    if (rc != 0)
        snprintf(w->task->why, sizeof w->task->why, "%s", w->job.why[0] != '\0' ? w->job.why : dfs_err_text(rc));
    return rc;
}

static int encode_replica(struct work_state *w)
{
    const struct volume_info *replica = &w->volume->info;
    struct encode_source source = {
        .superblock.version = NEEDLE_V3,
        .live_bytes = replica->file_bytes - min_u64(replica->file_bytes, replica->deleted_bytes),
        .each_live = each_live,
        .read_dat = read_dat,
        .read_content = read_content,
        .suspect = suspect,
        .is_doubted = is_doubted,
        .arg = w,
    };
    int rc = prepare_job(w, replica);

    if (replica->version != NEEDLE_V3)
        return coding_job_fail(&w->job, DFS_EVERSION, "the volume is of version %u, not 3", replica->version);
    superblock_set_coded(&source.superblock, replica->shard_set, replica->stub_count * STUB_BYTES);
    return rc != 0 ? rc : encoder_run(&w->job, &source);
}

static int run_encode(void *arg, struct shard_task *task)
{
    struct work_state w = {.deps = arg, .task = task};
    unsigned retries = 0;
    int rc;

    do
        rc = raw_open(w.deps->store, task->volume_id, &w.volume);
    while (should_retry(&w, rc, &retries));
    if (rc != 0)
        return end_job(&w, coding_job_fail(&w.job, rc, "cannot open the replica: %s", dfs_err_text(rc)));
    rc = encode_replica(&w);
    raw_close(w.volume);
    return end_job(&w, rc);
}

static int run_verify(void *arg, struct shard_task *task)
{
    struct work_state w = {.deps = arg, .task = task};
    struct volume_info replica;
    int rc = store_volume_info(w.deps->store, task->volume_id, &replica) ? prepare_job(&w, &replica) : DFS_ENOVOLUME;

    return end_job(&w, rc != 0 || INJECTED(BUG_NO_VERIFICATION) ? rc : verifier_run(&w.job));
}

void encoding_tasks_register(struct encoding_deps *deps)
{
    sets_on_shard_task(deps->sets, DFS_PB__SHARD_TASK_KIND__SHARD_TASK_KIND_ENCODE, run_encode, deps);
    sets_on_shard_task(deps->sets, DFS_PB__SHARD_TASK_KIND__SHARD_TASK_KIND_VERIFY, run_verify, deps);
}
