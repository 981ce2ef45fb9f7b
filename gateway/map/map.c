/* Opens and ends a map, connects it to its journal, and runs the steps of its parts. */
#include "gateway/map/map.h"

#include <stdlib.h>

#include "gateway/journal/purge_request.h"
#include "gateway/map/state.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

static void run_steps(void *arg)
{
    struct map *m = arg;

    if (m->state == MAP_OPEN && m->journal != NULL)
        lsm_expiry_step(m);
    if (m->state == MAP_OPEN || m->state == MAP_DRAINING)
        lsm_txns_step(m);
    if (m->state == MAP_DRAINING && lsm_txns_are_done(m)) {
        m->state = MAP_CLOSING;
        journal_close(m->journal);
    }
    if (m->state != MAP_ENDING && m->journal != NULL)
        lsm_checkpoint_step(m);
    if (m->state != MAP_ENDING)
        lsm_fetcher_step(&m->fetcher);
}

static void on_fetched(struct lsm_fetcher *f)
{
    struct map *m = CONTAINER_OF(f, struct map, fetcher);

    m->txns.has_fetched = true;
    lsm_wake(m);
}

/* ---- the journal's callbacks ---- */

static void on_load(void *arg, struct bytes manifest)
{
    struct map *m = arg;
    int rc = lsm_manifest_decode(manifest, &m->tree);

    m->tree.unique = max_u64(m->tree.unique, clock_wall_ns() / NS_PER_MS * MAP_UNIQUE_PER_MS);
    m->compaction.may_be_due = true;
    journal_loaded(m->journal, rc, rc == DFS_ECORRUPT ? "its manifest is not that of a map" : NULL);
}

static int on_replay(void *arg, struct bytes payload)
{
    struct map *m = arg;

    return lsm_log_replay(m, payload);
}

static void on_opened(void *arg)
{
    struct map *m = arg;

    m->state = MAP_OPEN;
    m->has_opened = true;
    lsm_wake(m);
    m->events->opened(m->arg);
}

static void on_checkpoint(void *arg)
{
    lsm_checkpoint_begin(arg);
}

static void on_committed(void *arg)
{
    struct map *m = arg;

    m->checkpoint.state = LSM_CHECKPOINT_IDLE;
    if (m->checkpoint.label == LSM_LABEL_COMMITTING)
        m->checkpoint.label = LSM_LABEL_COMMITTED;
    lsm_wake(m);
}

static void on_request(void *arg, const struct journal_request *request)
{
    struct map *m = arg;

    if (request->kind == JOURNAL_REQUEST_RELEASE) {
        map_close(m);
    } else if (request->kind == JOURNAL_REQUEST_PURGE && request->value > m->purge.checkpoint) {
        m->purge = (struct lsm_purge){.checkpoint = request->value, .is_running = true};
        m->compaction.may_be_due = true;
        lsm_wake(m);
    }
}

static bool admits_pin(void *arg, const char *name)
{
    const struct map *m = arg;

    return !m->has_opened || m->events->admits_pin == NULL || m->events->admits_pin(m->arg, name);
}

static void on_verdict(void *arg, const char *excluded_gateways, const char *rejection)
{
    const struct map *m = arg;

    if (m->events->verdict != NULL)
        m->events->verdict(m->arg, excluded_gateways, rejection);
}

static void on_report(void *arg, struct journal_report *report)
{
    struct map *m = arg;

    report->usage.stored_bytes = lsm_memtable_bytes(m->memtable) + lsm_memtable_bytes(m->frozen);
    for (const struct lsm_level *level = m->tree.levels; level <= &m->tree.levels[LSM_UNFINISHED]; level++) {
        report->usage.stored_bytes += level->bytes;
        for (uint32_t i = 0; i < level->count; i++)
            report->common.unreadable_tables += level->v[i]->is_unreadable;
    }
    report->common.index_percent = lsm_capacity_percent(m);
    report->purge_checkpoint = m->purge.checkpoint;
    if (m->has_opened && m->events->report != NULL)
        m->events->report(m->arg, report);
    if (m->purge.is_running)
        purge_request_report(report, m->compaction.retry_ms[m->purge.level] != 0);
}

static void release_parts(struct map *m)
{
    lsm_compaction_stop(m);
    lsm_rewrite_stop(&m->checkpoint.flush);
    lsm_fetcher_stop(&m->fetcher);
    for (const struct lsm_level *level = m->tree.levels; level <= &m->tree.levels[LSM_UNFINISHED]; level++)
        for (uint32_t i = 0; i < level->count; i++)
            lsm_cache_forget(m->cache, level->v[i]);
    lsm_manifest_release(&m->tree);
    lsm_log_stop(m);
    lsm_gaps_release(&m->gaps);
    lsm_memtable_free(m->memtable);
    lsm_memtable_free(m->frozen);
    m->cache->memtable_bytes -= m->checkpoint.counted_bytes;
}

/* The map gives its pages back before closed(), so that the user may free the cache there. */
static void on_closed(void *arg, int rc, const char *error)
{
    struct map *m = arg;

    m->state = MAP_ENDED;
    lsm_txns_stop(m);
    release_parts(m);
    if (m->events != NULL)
        m->events->closed(m->arg, m->rc != 0 ? m->rc : rc, m->rc != 0 ? dfs_err_text(m->rc) : error);
    loop_timer_release(&m->timer);
    free(m);
}

/* ---- opening and closing ---- */

static struct map *new_map(const struct journal_client *client, struct map_cache *cache)
{
    struct map *m = calloc(1, sizeof *m);
    struct lsm_memtable *memtable = m != NULL ? lsm_memtable_new() : NULL;

    if (memtable == NULL) {
        free(m);
        return NULL;
    }
    m->memtable = memtable;
    m->cache = cache;
    m->loop = client->objects->loop;
    m->fetcher = (struct lsm_fetcher){.cache = cache, .client = client, .fetched = on_fetched};
    TAILQ_INIT(&m->fetcher.queue);
    TAILQ_INIT(&m->log.pending);
    fair_queue_init(&m->txns.runnable, (struct fair_queue_options){0});
    TAILQ_INIT(&m->txns.fetching);
    TAILQ_INIT(&m->txns.throttled);
    TAILQ_INIT(&m->txns.oversized);
    TAILQ_INIT(&m->txns.ended);
    TAILQ_INIT(&m->txns.late);
    TAILQ_INIT(&m->txns.waiting);
    loop_timer_init(&m->timer, m->loop, run_steps, m);
    return m;
}

int map_open(const struct journal_client *client, const struct journal_open_options *options, struct map_cache *cache,
             const struct map_events *events, void *arg, struct map **out)
{
    static const struct journal_ops ops = {.load = on_load, .replay = on_replay, .opened = on_opened, .checkpoint = on_checkpoint,
                                           .committed = on_committed, .progress = run_steps, .request = on_request,
                                           .admits_pin = admits_pin, .verdict = on_verdict, .report = on_report,
                                           .closed = on_closed};
    struct map *m = new_map(client, cache);
    int rc = m != NULL ? journal_open(client, options, &ops, m, &m->journal) : DFS_ENOMEM;

    if (rc != 0) {
        map_free(m);
        return rc;
    }
    m->events = events;
    m->arg = arg;
    m->fetcher.journal = m->journal;
    *out = m;
    return 0;
}

int map_open_checkpoint(const struct journal_client *client, struct bytes manifest, struct map_cache *cache, struct map **out)
{
    struct map *m = new_map(client, cache);
    int rc = m != NULL ? lsm_manifest_decode(manifest, &m->tree) : DFS_ENOMEM;

    if (rc != 0) {
        map_free(m);
        return rc;
    }
    m->state = MAP_OPEN;
    *out = m;
    return 0;
}

uint64_t map_epoch(const struct map *m)
{
    return journal_epoch(m->journal);
}

struct journal *map_journal(const struct map *m)
{
    return m->journal;
}

void map_close(struct map *m)
{
    CHECK(m->journal != NULL);
    if (m->state == MAP_OPENING) {
        m->state = MAP_CLOSING;
        journal_close(m->journal);
    } else if (m->state == MAP_OPEN) {
        m->state = MAP_DRAINING;
        lsm_wake(m);
    }
}

void map_abort(struct map *m)
{
    CHECK(m->journal != NULL);
    lsm_succeeded(m, DFS_ECANCELLED);
}

void map_free(struct map *m)
{
    if (m == NULL)
        return;
    if (m->journal != NULL)
        journal_free(m->journal);
    on_closed(m, DFS_ECANCELLED, "the map was stopped");
}
