/* Deletes the ids that a committed root calls dead and that no committed pin keeps.  That needs no lease, because such an id never
 * comes back into use.
 *
 * Only the runs in the root are deleted.  When many of them must wait, they move to a dead list.  When a list is due, it is read,
 * and if any of its runs can be deleted they all move back.  So the size of the root depends neither on the number of pins nor much
 * on what they keep.  One of these three jobs runs at a time. */
#include "gateway/journal/state.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/clock/possible_times.h"
#include "net/delete_run.h"
#include "net/load/delay_window.h"
#include "net/mux.h"
#include "net/sys/log.h"
#include "net/tls/tls.h"

#define DELETE_QUERY "?cm=false&fsync=true" /* the id is forgotten afterwards, so the delete must be durable */
#define DELETE_TIMEOUT_MS 10000u
#define BATCH_RUNS_MAX 65536u /* so that the ids of a batch can be counted in 32 bits */
#define DELETES_WORTH_A_COMMIT 4096u /* which keeps a successor from repeating them */
#define RETRY_S 10u
#define LIST_PATIENCE_MS 30000u
#define HANDOVER_PATIENCE_MS 500u
#define CONTRADICTION_LOG_MS 3600000u

/* Deletes that wait for a flush share it, so their rate grows with their number.  Deletes that wait for seeks, as they do
 * without a version table, get no faster, and more of them would only delay the clients' reads.  So all the time of a delete
 * counts as delay for the window.  Each id costs the same, also if it shares a request. */
#define ID_COST ((uint64_t)WINDOW_GROW_DIVISOR)
#define WINDOW_MIN (24 * ID_COST)
#define WINDOW_IDS_MAX 120u /* below the default of -clientConnections; the writes need connections too */
#define WINDOW_DELAY_MS 80u
#define IDS_ENOUGH_PER_MS 8u /* no more connections are taken for a higher rate */
#define MEAN_IDS 16u /* over which the times are smoothed, because a batch may mix quick and slow volumes */

/* The journals of a process share their connections, so only this one may exceed the least window. */
static _Atomic(const struct journal *) widened;

static uint64_t now_s(const struct journal *j)
{
    return loop_wall_s(j->client->objects->loop);
}

/* A journal that is about to lose its register cannot wait a day for late writes. */
static bool is_due(const struct journal *j, uint64_t due_s)
{
    return due_s <= now_s(j) || (due_s > now_s(j) + RETRY_S && journal_is_vanishing(j));
}

static bool must_wait(const struct journal *j, const struct dead_run *run)
{
    return !is_due(j, run->due_s) || journal_pins_keep(&j->root.pins, run);
}

static bool can_delete(const struct journal *j, const struct dead_run *run)
{
    return run->version <= reads_oldest_version(j) && !must_wait(j, run);
}

/* A run that only waits for a read stays in the root, unless that read has been stalled for very long. */
static bool can_move_to_list(const struct journal *j, const struct dead_run *run)
{
    return run->version <= j->reg.version && (must_wait(j, run) || j->root.dead.count > 2 * DEAD_LIST_RUNS_MAX);
}

/* Chooses up to `max` runs of the root, if at least `min` qualify. */
static bool choose(struct journal *j, bool (*qualifies)(const struct journal *j, const struct dead_run *run), uint32_t min,
                   uint32_t max)
{
    struct garbage *g = &j->garbage;
    const struct dead_runs *dead = &j->root.dead;

    CHECK(g->state == GARBAGE_IDLE);
    g->chosen_count = 0;
    for (uint32_t i = 0; dead->count >= min && i < dead->count && g->chosen_count < max; i++) {
        if (!qualifies(j, &dead->v[i]))
            continue;
        if (!journal_allocated(j, ARRAY_RESERVE(g->chosen, g->chosen_cap, g->chosen_count + 1ull) ? 0 : DFS_ENOMEM))
            return false;
        g->chosen[g->chosen_count++] = (struct chosen_run){.first = dead->v[i].first, .index = i, .count = dead->v[i].count};
    }
    return g->chosen_count >= min;
}

static void begin_job(struct garbage *g, enum garbage_state job)
{
    CHECK(g->state == GARBAGE_IDLE && job != GARBAGE_IDLE);
    g->state = job;
}

/* Removes the runs that have no ids left, and looks for the next job. */
static void end_job(struct journal *j)
{
    struct dead_runs *dead = &j->root.dead;
    uint32_t kept = 0;

    for (uint32_t i = 0; i < dead->count; i++)
        if (dead->v[i].count > 0)
            dead->v[kept++] = dead->v[i];
    dead->count = kept;
    CHECK(j->garbage.state != GARBAGE_IDLE);
    j->garbage.state = GARBAGE_IDLE;
    journal_wake(j);
}

/* ---- deleting ---- */

static bool contains(const struct dead_run *run, const struct fid *fid)
{
    return fid->volume_id == run->first.volume_id && fid->cookie == run->first.cookie && fid->key - run->first.key < run->count;
}

/* The runs may be from a stored root, so one that the same root still needs is an error and not a failed check. */
static bool is_still_needed(struct journal *j, const struct dead_run *run)
{
    static struct log_gate gate;
    char fid[FID_TEXT_MAX];
    uint64_t more;

    if (!contains(run, &j->root.manifest.fid) && !contains(run, &j->root.pin_table) && !journal_pins_keep(&j->root.pins, run))
        return false;
    fid_format(&run->first, fid);
    snprintf(j->garbage.error, sizeof j->garbage.error, "the root lists the ids from %s as dead, but still needs one of them", fid);
    if (log_every(&gate, CONTRADICTION_LOG_MS, &more))
        log_error("journal '%s': %s", j->root.name, j->garbage.error);
    return true;
}

static struct fid next_id(const struct garbage *g)
{
    struct fid fid = g->chosen[g->next_run].first;

    fid.key += g->next_id;
    return fid;
}

/* Moves on to the id after the next one.  Returns false if the next one is to be skipped. */
static bool take_id(struct journal *j)
{
    struct garbage *g = &j->garbage;
    struct chosen_run *chosen = &g->chosen[g->next_run];
    const struct dead_run *run = &j->root.dead.v[chosen->index];

    CHECK(g->next_id < run->count && run->version <= reads_oldest_version(j));
    chosen->has_failed = chosen->has_failed || is_still_needed(j, run);
    if (++g->next_id == chosen->count) {
        g->next_run++;
        g->next_id = 0;
    }
    for (uint32_t i = 0; i < g->failed_count; i++)
        chosen->has_failed |= g->failed_volumes[i] == run->first.volume_id;
    return !chosen->has_failed;
}

/* Takes the ids that can share the request for `first`, and returns them as in net/delete_run.h.  They may belong to several runs,
 * because the records of one range have gaps where other ranges had their turn. */
static uint64_t take_further_keys(struct journal *j, const struct fid *first)
{
    struct garbage *g = &j->garbage;
    uint64_t further_keys = 0;

    if (g->deletes_singly || first->volume_id != g->joining_volume)
        return 0;
    while (g->next_run < g->chosen_count) {
        struct fid fid = next_id(g);
        uint64_t bit = fid.key - first->key - 1;

        if (fid.volume_id != first->volume_id || fid.cookie != first->cookie || fid.key <= first->key || bit >= FURTHER_KEYS_MAX)
            break;
        further_keys |= (uint64_t)take_id(j) << bit;
    }
    return further_keys;
}

/* The window counts ids, and the batch counts requests.  The last run may exceed the window, but its needles are neighbors. */
static void limit_requests(struct garbage *g)
{
    uint32_t ids = (uint32_t)(g->window / ID_COST);

    g->batch.limit = ids > g->further_in_flight ? ids - g->further_in_flight : 1;
}

/* The batch has an index for each id, so those that are left over in the end are skipped. */
static bool prepare_delete(struct delete_batch *b, uint32_t, uint32_t slot, struct object_request *req)
{
    struct journal *j = CONTAINER_OF(b, struct journal, garbage.batch);
    struct garbage *g = &j->garbage;

    CHECK(g->state == GARBAGE_DELETING);
    if (g->next_run == g->chosen_count)
        return false;
    req->fid = next_id(g);
    req->arg = &g->chosen[g->next_run];
    req->is_of_gateway = req->trusts_absence = true;
    req->query = BYTES_LIT(DELETE_QUERY);
    if (!take_id(j))
        return false;

    uint64_t further_keys = take_further_keys(j, &req->fid);
    if (further_keys != 0) {
        snprintf(g->queries[slot], sizeof g->queries[slot], DELETE_QUERY "&" FURTHER_KEYS_PARAMETER "=%" PRIu64, further_keys);
        req->query = bytes_str(g->queries[slot]);
        g->further_in_flight += (uint32_t)__builtin_popcountll(further_keys);
        limit_requests(g);
    }
    return true;
}

static void give_up_wide_window(const struct journal *j)
{
    (void)atomic_compare_exchange_strong(&widened, &j, NULL);
}

static void apply_window(struct journal *j)
{
    struct garbage *g = &j->garbage;
    const struct journal *owner = NULL;

    g->window = max_u64(g->window, WINDOW_MIN);
    if (g->window == WINDOW_MIN)
        give_up_wide_window(j);
    else if (!atomic_compare_exchange_strong(&widened, &owner, j) && owner != j)
        g->window = WINDOW_MIN;
    if (tls_is_likely_towards(ADDR_OF_VOLUME_SERVER)) /* a call that finds no free channel costs a handshake */
        g->window = min_u64(g->window, MUX_CHANNELS_MAX / 2 * ID_COST);
    limit_requests(g);
}

static void count_deleted(struct garbage *g, uint32_t ids, uint64_t taken_ms)
{
    g->mean_delete_ms += ((double)taken_ms - g->mean_delete_ms) * (double)min_u64(ids, MEAN_IDS) / MEAN_IDS;
    uint64_t service_ms = (uint64_t)g->mean_delete_ms;
    uint64_t useful = min_u64(service_ms * IDS_ENOUGH_PER_MS, WINDOW_IDS_MAX) * ID_COST;
    const struct window_rule rule = {.min = WINDOW_MIN, .max = max_u64(useful, WINDOW_MIN), .delay_ms = WINDOW_DELAY_MS};

    g->window = window_adjusted(g->window, rule, (struct window_sample){ids * ID_COST, service_ms, g->next_run < g->chosen_count});
}

static bool on_deleted(struct delete_batch *b, uint32_t, const struct object_op *op)
{
    struct journal *j = CONTAINER_OF(b, struct journal, garbage.batch);
    struct garbage *g = &j->garbage;
    struct chosen_run *chosen = op->req.arg;
    const struct fid *first = &op->req.fid;
    uint64_t further_keys = further_keys_in_target(op->req.query), last_key = first->key + further_keys_reach(further_keys);
    uint32_t further_count = (uint32_t)__builtin_popcountll(further_keys);
    bool has_failed = op->rc != 0 && !op->is_gone, is_unconfirmed = !has_failed && further_keys != 0 && !op->deletes_runs;

    g->further_in_flight -= further_count;
    if (has_failed) {
        if (!chosen->has_failed && g->failed_count < ARRAY_LEN(g->failed_volumes))
            g->failed_volumes[g->failed_count++] = first->volume_id;
        snprintf(g->error, sizeof g->error, "%s", op->error);
    } else {
        g->joining_volume = op->deletes_runs ? first->volume_id : 0;
        count_deleted(g, 1 + further_count, journal_now_ms(j) - op->started_ms);
    }
    do {
        chosen->has_failed |= has_failed;
        chosen->is_unconfirmed |= is_unconfirmed;
        chosen++;
    } while ((has_failed || is_unconfirmed) && further_keys != 0 && chosen < g->chosen + g->chosen_count &&
             chosen->first.volume_id == first->volume_id && chosen->first.key <= last_key);
    apply_window(j);
    return true;
}

static void on_batch_done(struct delete_batch *b, int rc)
{
    struct journal *j = CONTAINER_OF(b, struct journal, garbage.batch);
    struct garbage *g = &j->garbage;
    bool is_vanishing = journal_is_vanishing(j);

    give_up_wide_window(j);
    if (rc != 0)
        return;
    g->deletes_singly = false;
    for (const struct chosen_run *chosen = g->chosen; chosen < g->chosen + g->chosen_count; chosen++) {
        struct dead_run *run = &j->root.dead.v[chosen->index];

        g->deletes_singly |= chosen->is_unconfirmed;
        if (chosen->has_failed) {
            run->due_s = now_s(j) + (is_vanishing ? 1 : RETRY_S);
            g->has_failed = true;
            continue;
        }
        g->progress_ms = journal_now_ms(j);
        if (chosen->is_unconfirmed || run->count > chosen->count) /* or it has grown meanwhile; the next batch deletes it again */
            continue;
        if (run->is_doubtful && !is_vanishing)
            run->due_s = clock_latest_s() + LATE_WRITE_S;
        else
            run->count = 0;
        run->is_doubtful = false;
    }
    j->commit.is_wanted |= b->count >= DELETES_WORTH_A_COMMIT;
    end_job(j);
}

/* The deletes of one volume share a flush, and neighboring keys share a page of its version table or its .dat. */
static int order_by_place(const void *a, const void *b)
{
    const struct fid *x = &((const struct chosen_run *)a)->first, *y = &((const struct chosen_run *)b)->first;

    return x->volume_id != y->volume_id ? order_by_u32(&x->volume_id, &y->volume_id) : order_by_u64(&x->key, &y->key);
}

static void start_deleting(struct journal *j)
{
    struct garbage *g = &j->garbage;

    if (g->queries == NULL)
        g->queries = calloc(WINDOW_IDS_MAX, sizeof *g->queries);
    if (!journal_allocated(j, g->queries != NULL ? 0 : DFS_ENOMEM))
        return;
    g->client = *j->client->objects;
    g->client.timeout_ms = DELETE_TIMEOUT_MS;
    g->client.retries = 1;
    g->next_run = g->next_id = g->failed_count = g->further_in_flight = 0;
    qsort(g->chosen, g->chosen_count, sizeof *g->chosen, order_by_place);
    g->batch =
        (struct delete_batch){.window = WINDOW_IDS_MAX, .prepare = prepare_delete, .result = on_deleted, .done = on_batch_done};
    apply_window(j);
    for (uint32_t i = 0; i < g->chosen_count; i++)
        g->batch.count += g->chosen[i].count;
    begin_job(g, GARBAGE_DELETING);

    int rc = delete_batch_start(&g->client, &g->batch);
    if (rc == DFS_EAGAIN)
        return;
    give_up_wide_window(j);
    if (journal_allocated(j, rc))
        on_batch_done(&g->batch, 0);
}

/* ---- dead lists ---- */

static void summarize(const struct journal *j, const struct dead_run *run, struct dead_list *list)
{
    list->died_before = max_u64(list->died_before, run->died + (run->died != UINT64_MAX));
    if (journal_pins_keep(&j->root.pins, run))
        list->pinned_bytes += run->bytes;
    else
        list->due_s = min_u64(list->due_s, run->due_s);
}

static void on_list_abandoned(struct writer_put *p, const struct fid *fid)
{
    journal_discard_now(CONTAINER_OF(p, struct journal, garbage.put), fid, true);
}

static void on_list_written(struct writer_put *p, int rc)
{
    struct journal *j = CONTAINER_OF(p, struct journal, garbage.put);
    struct garbage *g = &j->garbage;
    struct dead_lists *lists = &j->root.lists;
    struct dead_list list = {.fid = p->fid, .due_s = DEAD_NEVER, .version = j->reg.version};

    CHECK(rc == 0 && g->state == GARBAGE_WRITING);
    if (!journal_allocated(j, ARRAY_RESERVE(lists->v, lists->cap, lists->count + 1ull) ? 0 : DFS_ENOMEM))
        return;
    for (const struct chosen_run *chosen = g->chosen; chosen < g->chosen + g->chosen_count; chosen++) {
        struct dead_run *run = &j->root.dead.v[chosen->index];

        summarize(j, run, &list);
        run->first.key += chosen->count;
        run->count -= chosen->count;
    }
    lists->v[lists->count++] = list;
    j->commit.is_wanted = true;
    end_job(j);
}

static void start_writing(struct journal *j)
{
    struct garbage *g = &j->garbage;
    struct dead_run *runs = calloc(g->chosen_count + 1, sizeof *runs);

    for (uint32_t i = 0; runs != NULL && i < g->chosen_count; i++)
        runs[i] = j->root.dead.v[g->chosen[i].index];
    int rc = runs != NULL ? dead_list_encode(&j->root, runs, g->chosen_count, &g->put.needle) : DFS_ENOMEM;
    free(runs);
    if (!journal_allocated(j, rc))
        return;
    begin_job(g, GARBAGE_WRITING);
    g->put.abandoned = on_list_abandoned;
    g->put.done = on_list_written;
    writer_put_start(&j->writer, &g->put);
}

static void dissolve_list(struct journal *j, struct dead_list *list, struct dead_runs *runs)
{
    for (uint32_t i = 0; i < runs->count; i++) {
        runs->v[i].version = list->version;
        journal_allocated(j, dead_runs_add(&j->root.dead, &runs->v[i]));
    }
    journal_discard(j, &list->fid, false);
    *list = j->root.lists.v[--j->root.lists.count];
    j->commit.is_wanted = true;
}

static void on_list_read(struct fetch *f, int rc)
{
    struct journal *j = CONTAINER_OF(f, struct journal, garbage.fetch);
    struct dead_list *list = &j->root.lists.v[j->garbage.list];
    struct dead_runs runs = {0};

    CHECK(j->garbage.state == GARBAGE_READING);
    if (rc == 0)
        rc = dead_list_decode(&j->root, f->needle, &runs);
    if (rc == 0) {
        list->due_s = DEAD_NEVER;
        list->pinned_bytes = 0;
        for (uint32_t i = 0; i < runs.count; i++)
            summarize(j, &runs.v[i], list);
        if (is_due(j, list->due_s))
            dissolve_list(j, list, &runs);
    } else if (rc == DFS_ENOTFOUND || rc == DFS_ECORRUPT) { /* as after a restore from a backup */
        log_warning("journal '%s': a dead list is lost, so its needles will not be deleted: %s", j->root.name, dfs_err_text(rc));
        dissolve_list(j, list, &runs);
    } else {
        snprintf(j->garbage.error, sizeof j->garbage.error, "cannot read a dead list: %.500s", f->op.error);
        list->due_s = now_s(j) + RETRY_S;
        j->garbage.has_failed = true;
    }
    free(runs.v);
    journal_fetch_release(f);
    end_job(j);
}

static void start_reading(struct journal *j)
{
    struct garbage *g = &j->garbage;

    for (g->list = 0; g->list < j->root.lists.count; g->list++) {
        const struct dead_list *list = &j->root.lists.v[g->list];

        if (is_due(j, list->due_s) && list->version <= reads_oldest_version(j)) {
            begin_job(g, GARBAGE_READING);
            g->fetch.req = (struct fetch_request){.fid = list->fid, .patience_ms = LIST_PATIENCE_MS, .done = on_list_read};
            journal_fetch_start(j->client->objects, &g->fetch);
            return;
        }
    }
}

/* Requests wait while a map closes, and its next holder continues the deletes.  A disk may stay without a holder. */
static bool is_left_to_successor(struct journal *j)
{
    return j->goal == GOAL_CLOSE && journal_kind_is_map(j->root.kind) && !j->root.is_removed &&
           journal_time_has_come(j, j->closing.since_ms + HANDOVER_PATIENCE_MS);
}

/* A list that is being written is completed, because no root names its id yet. */
static void interrupt_job(struct journal *j)
{
    struct garbage *g = &j->garbage;

    if (g->state != GARBAGE_DELETING && g->state != GARBAGE_READING)
        return;
    delete_batch_cancel(&g->batch);
    journal_fetch_release(&g->fetch);
    end_job(j);
}

void garbage_step(struct journal *j)
{
    if (is_left_to_successor(j)) {
        interrupt_job(j);
        return;
    }
    if (j->garbage.state != GARBAGE_IDLE || j->rollback.request != NULL || (!journal_may_commit(j) && j->phase != PHASE_RELEASED))
        return;
    /* A job may take longer to fail than the pause before it is repeated.  Two such jobs would take turns without a gap, and the
     * journal could never close, so closing_step() gets a turn after each failure. */
    if (j->garbage.has_failed) {
        j->garbage.has_failed = false;
        journal_wake(j);
        return;
    }
    if (choose(j, can_delete, 1, BATCH_RUNS_MAX))
        start_deleting(j);
    else if (journal_may_commit(j) && choose(j, can_move_to_list, INLINE_RUNS_MAX, LIST_RUNS))
        start_writing(j);
    else if (journal_may_commit(j))
        start_reading(j);
}

/* The oldest checkpoint that a pin names now and none will name; UINT64_MAX if there is none. */
static uint64_t oldest_unpinned(const struct journal_pins *now, const struct journal_pins *next)
{
    for (uint32_t i = 0, k = 0; i < now->count; i++) {
        while (k < next->count && next->v[k].checkpoint < now->v[i].checkpoint)
            k++;
        if (k == next->count || next->v[k].checkpoint != now->v[i].checkpoint)
            return now->v[i].checkpoint;
    }
    return UINT64_MAX;
}

/* A mirror drops a recent pin every few seconds, which must not cause the lists of old snapshots to be read. */
void garbage_review_lists(struct journal *j, const struct journal_pins *next)
{
    uint64_t checkpoint = oldest_unpinned(&j->root.pins, next);

    for (uint32_t i = 0; i < j->root.lists.count && checkpoint != UINT64_MAX; i++) {
        struct dead_list *list = &j->root.lists.v[i];

        if (list->died_before == 0 || checkpoint < list->died_before - 1)
            list->due_s = 0;
    }
}

uint64_t garbage_pinned_bytes(const struct journal *j)
{
    struct dead_list sum = {0};

    for (uint32_t i = 0; i < j->root.dead.count; i++)
        summarize(j, &j->root.dead.v[i], &sum);
    for (uint32_t i = 0; i < j->root.lists.count; i++)
        sum.pinned_bytes += j->root.lists.v[i].pinned_bytes;
    return sum.pinned_bytes;
}

void garbage_stop(struct journal *j)
{
    struct garbage *g = &j->garbage;

    delete_batch_cancel(&g->batch);
    journal_fetch_release(&g->fetch);
    writer_put_cancel(&g->put);
    free(g->chosen);
    g->chosen = NULL;
    free(g->queries);
    g->queries = NULL;
}
