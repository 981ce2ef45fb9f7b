/* Starts and stops the repair threads, and runs the watcher, which scans the replica sets and determines the task that each
 * volume needs. The watcher never waits for a disk or a peer. */
#include "volume/repair/repairer.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/sys/thread.h"
#include "volume/base/tasks.h"
#include "volume/engine/store_health.h"
#include "volume/repair/round.h"
#include "volume/repair/worker.h"

#define LOADING_PAUSE_MS 100u
/* Changes come in bursts, so after each scan the watcher sleeps 1 ms per this many volumes. */
#define VOLUMES_PER_REST_MS 64u

static_assert(STORE_LOCATIONS_MAX <= 64, "survey.backfilled_disks has a bit for each disk");

struct survey {
    uint64_t now_ms;
    uint64_t again_ms; /* the latest time for the next scan */
    uint64_t backfilled_disks; /* one bit for each disk that has a backfilling replica */
    bool rounds;
    bool found;
};

static enum repair_task task_for(struct repair_volume *t, const struct set_view *view, const struct replica_facts *facts,
                                 const struct survey *s)
{
    bool unchecked = view->role == SET_IN_SYNC && !view->checked;

    /* The check comes first, because it needs no digest if the data was written by a release without digests. */
    if (!facts->summed || atomic_load(&t->sum_unverified))
        return unchecked && !t->notes.check_needs_sum ? TASK_CHECK : TASK_SUM;
    if (view->role == SET_BACKFILLING)
        return t->notes.backfilled || t->notes.waits_for_space ? TASK_NONE : TASK_BACKFILL;
    if (unchecked)
        return TASK_CHECK;
    if (t->notes.differs || view->must_compare)
        return TASK_RECONCILE;
    return t->task == TASK_ROUND || (s->rounds && round_due(&t->notes, view, facts, s->now_ms)) ? TASK_ROUND : TASK_NONE;
}

static void plan_locked(struct repair_volume *t, const struct set_view *view, const struct replica_facts *facts, struct survey *s)
{
    if (t->notes.generation != view->generation || t->notes.opening != facts->opening) {
        t->notes = (struct repair_notes){.generation = view->generation, .opening = facts->opening};
        t->work_queue = QUEUE_QUICK;
        t->setback.failures = 0;
    }
    if (t->notes.retry_ms > s->now_ms) {
        s->again_ms = min_u64(s->again_ms, t->notes.retry_ms);
        return;
    }
    t->task = task_for(t, view, facts, s);
    t->peer_group = 0;
    for (uint32_t i = 0; i < view->full; i++)
        t->peer_group = rand_mix64(t->peer_group ^ (uintptr_t)view->peers[i]);
    s->found |= t->task != TASK_NONE;
}

static void survey_volume(struct repairer *repairer, uint32_t volume_id, struct survey *s)
{
    struct set_view view;
    struct replica_facts facts;

    sets_view(repairer->deps.sets, volume_id, &view);
    if (view.role != SET_IN_SYNC && view.role != SET_BACKFILLING)
        return;
    int rc = store_replica_facts(repairer->deps.store, volume_id, &facts);
    if (rc == DFS_ELOADING || (rc == DFS_ENOVOLUME && view.role == SET_BACKFILLING))
        s->again_ms = min_u64(s->again_ms, s->now_ms + LOADING_PAUSE_MS);

    struct repair_volume *t = rc == 0 ? repair_volume_get(repairer, volume_id) : NULL;
    bool is_low = view.role == SET_BACKFILLING && repair_is_low_on_space(repairer, volume_id);
    struct volume_info info;

    if (view.role == SET_BACKFILLING && store_volume_info(repairer->deps.store, volume_id, &info))
        s->backfilled_disks |= 1ull << store_disk_of(repairer->deps.store, info.location_index);
    pthread_mutex_lock(&repairer->lock);
    if (t != NULL && !t->running) {
        t->notes.waits_for_space &= is_low;
        plan_locked(t, &view, &facts, s);
    }
    pthread_mutex_unlock(&repairer->lock);
}

static void request_threads_locked(struct repairer *repairer)
{
    if (repairer->thread_count <= repairer->wanted_workers && !atomic_load(&repairer->stopping) &&
        !atomic_exchange(&repairer->starting, true))
        loop_post(repairer->deps.control, &repairer->start);
}

static void add_workers(struct repairer *repairer, uint32_t disks)
{
    uint64_t wanted = min_u64(REPAIR_SPARED_WORKERS + (disks + 1) * DISK_TRANSFERS_MAX, REPAIR_WORKERS_MAX);

    pthread_mutex_lock(&repairer->lock);
    if (wanted > repairer->wanted_workers) {
        repairer->wanted_workers = (uint32_t)wanted;
        request_threads_locked(repairer);
    }
    pthread_mutex_unlock(&repairer->lock);
}

static void survey_all(struct repairer *repairer, struct survey *s)
{
    uint32_t *ids, count;

    if (sets_list(repairer->deps.sets, &ids, &count) != 0)
        return;
    for (uint32_t i = 0; i < count; i++)
        survey_volume(repairer, ids[i], s);
    free(ids);
    add_workers(repairer, (uint32_t)__builtin_popcountll(s->backfilled_disks));
    if (s->found)
        pthread_cond_signal(&repairer->work);
    clock_sleep_ms(1 + count / VOLUMES_PER_REST_MS);
}

static void await_news(struct repairer *repairer, uint64_t until_ms)
{
    struct timespec deadline = thread_deadline(until_ms - min_u64(until_ms, clock_mono_ms()));

    pthread_mutex_lock(&repairer->lock);
    while (!repairer->changed && !atomic_load(&repairer->stopping) &&
           thread_wait(&repairer->news, &repairer->lock, &deadline) == 0) {
    }
    repairer->changed = false;
    pthread_mutex_unlock(&repairer->lock);
}

static void *watcher_main(void *arg)
{
    struct repairer *repairer = arg;
    uint64_t round_ms = 0;

    pthread_setname_np(pthread_self(), "vs-repair-watch");
    while (!atomic_load(&repairer->stopping)) {
        struct survey s = {.now_ms = clock_mono_ms()};

        s.rounds = s.now_ms >= round_ms;
        if (s.rounds)
            round_ms = s.now_ms + clock_interval_ms(ROUND_EVERY_MS);
        s.again_ms = round_ms;
        survey_all(repairer, &s);
        await_news(repairer, s.again_ms);
    }
    return NULL;
}

/* ---- lifecycle ---- */

static void start_threads(struct loop_msg *msg)
{
    struct repairer *repairer = CONTAINER_OF(msg, struct repairer, start);
    uint32_t *ids, count = 0;
    int rc = 0;

    atomic_store(&repairer->starting, false);
    if (!atomic_load(&repairer->stopping) && sets_list(repairer->deps.sets, &ids, &count) == 0)
        free(ids);
    pthread_mutex_lock(&repairer->lock);
    while (count > 0 && rc == 0 && repairer->thread_count <= repairer->wanted_workers && !atomic_load(&repairer->stopping)) {
        rc = thread_start(&repairer->threads[repairer->thread_count],
                          repairer->thread_count == 0 ? watcher_main : repair_worker_main, repairer);
        repairer->thread_count += rc == 0;
    }
    pthread_mutex_unlock(&repairer->lock);
    if (rc != 0)
        log_error("cannot start the threads that compare replicas: %s", dfs_err_text(rc));
}

static void on_change(void *arg)
{
    struct repairer *repairer = arg;

    pthread_mutex_lock(&repairer->lock);
    repairer->changed = true;
    pthread_cond_signal(&repairer->news);
    request_threads_locked(repairer);
    pthread_mutex_unlock(&repairer->lock);
}

void repairer_status(struct repairer *repairer, struct jsonw *w)
{
    static const char *const kinds[] = {[TASK_SUM] = "checksum",
                                        [TASK_CHECK] = "verify-replica",
                                        [TASK_BACKFILL] = "backfill",
                                        [TASK_RECONCILE] = "repair",
                                        [TASK_ROUND] = "compare"};

    pthread_mutex_lock(&repairer->lock);
    for (uint32_t i = 0; i < repairer->count; i++) {
        const struct repair_volume *v = repairer->volumes[i];

        if (v->task == TASK_NONE && v->notes.retry_ms <= clock_mono_ms())
            continue;
        struct task t = {.key.volume_id = v->id, .state = TASK_RUNNING, .failures = v->setback.failures};

        if (!v->running) {
            t.state = t.failures > 0 ? TASK_FAILED : TASK_WAITING;
            t.due_ms = v->notes.retry_ms;
        }
        snprintf(t.why, sizeof t.why, "%s", v->setback.why != NULL ? v->setback.why : "");
        task_status(&t, kinds[v->task != TASK_NONE ? v->task : v->setback.task], w);
    }
    pthread_mutex_unlock(&repairer->lock);
}

void repairer_metrics(const struct repairer *repairer, struct text_buffer *out)
{
    metric_put_counter(out, "dfs_volume_mend_read_bytes_total", "Bytes read from volumes to compare, repair and backfill replicas.",
                       metric_value(&repairer->read_bytes));
    metric_put_counter(out, "dfs_volume_mend_sent_bytes_total", "Bytes sent to peers to compare, repair and backfill replicas.",
                       metric_value(&repairer->sent_bytes));
    metric_put_counter(out, "dfs_volume_mend_received_bytes_total", "Bytes from peers to compare, repair and backfill replicas.",
                       metric_value(&repairer->received_bytes));
    metric_put_counter(out, "dfs_volume_mend_versions_total",
                       "Records and tombstones taken from peers, except by a scrub or by a repair in a set with legacy replicas.",
                       metric_value(&repairer->versions));
    metric_put_counter(out, "dfs_volume_mend_fills_total", "Replicas that were backfilled or caught up.",
                       metric_value(&repairer->backfills));
}

int repairer_new(const struct repair_deps *deps, struct repairer **out)
{
    struct repairer *repairer = calloc(1, sizeof *repairer);

    if (repairer == NULL)
        return DFS_ENOMEM;
    repairer->deps = *deps;
    repairer->start.run = start_threads;
    repairer->wanted_workers = REPAIR_WORKERS_MIN;
    pthread_mutex_init(&repairer->lock, NULL);
    pthread_cond_init(&repairer->news, NULL);
    pthread_cond_init(&repairer->work, NULL);
    sets_on_change(deps->sets, on_change, repairer);
    on_change(repairer);
    *out = repairer;
    return 0;
}

void repairer_stop(struct repairer *repairer)
{
    if (repairer == NULL)
        return;
    pthread_mutex_lock(&repairer->lock);
    atomic_store(&repairer->stopping, true);
    pthread_cond_broadcast(&repairer->news);
    pthread_cond_broadcast(&repairer->work);
    pthread_mutex_unlock(&repairer->lock);
    for (uint32_t i = 0; i < repairer->thread_count; i++)
        pthread_join(repairer->threads[i], NULL);
}

void repairer_free(struct repairer *repairer)
{
    if (repairer == NULL)
        return;
    for (uint32_t i = 0; i < repairer->count; i++) {
        free(repairer->volumes[i]->setback.why);
        free(repairer->volumes[i]);
    }
    free(repairer->volumes);
    pthread_cond_destroy(&repairer->work);
    pthread_cond_destroy(&repairer->news);
    pthread_mutex_destroy(&repairer->lock);
    free(repairer);
}
