/* Keeps the recent vacuum results and each volume's backoff, and writes them for /dir/status. */
#include "master/vacuum/vacuum_history.h"

#include <stdio.h>

#include "master/topology/topology.h"
#include "master/vacuum/vacuum.h"
#include "net/sys/log.h"

/* Failing volumes that the status names. */
#define FAILING_SHOWN 100u
/* A server repeats its failures with each heartbeat interval.  One that has not done so for this long has restarted, or is gone. */
#define HEARD_MS 60000u

static void note(struct vacuum_history *h, struct vacuum_result result, const char *outcome)
{
    (void)snprintf(result.outcome, sizeof result.outcome, "%s", outcome);
    h->results[h->result_count++ % VACUUM_RESULTS_KEPT] = result;
}

void vacuum_history_done(struct vacuums *vacuums, uint32_t volume_id, double garbage, uint64_t before_bytes, uint64_t after_bytes)
{
    struct vacuum_result r = {.volume_id = volume_id, .garbage = garbage, .before_bytes = before_bytes, .after_bytes = after_bytes};

    note(&vacuums->history, r, "vacuumed");
    vacuums->history.vacuumed++;
}

void vacuum_history_failed(struct vacuums *vacuums, uint32_t volume_id, const char *why)
{
    struct topo_volume *v = topology_find(vacuums->topology, volume_id);
    struct volume_work w;

    note(&vacuums->history, (struct vacuum_result){.volume_id = volume_id}, why);
    if (v == NULL)
        return;
    vacuums->history.any_failing = true;
    w = topo_volume_work(v);
    if (vacuum_backoff_failed(&w.vacuum_backoff, loop_now_ms(vacuums->loop),
                              (uint64_t)vacuums->self->options.vacuum_interval_s * 1000, why))
        log_warning("cannot vacuum volume %u: %s; retrying at increasing intervals", v->id, why);
    if (topo_volume_set_work(v, w) != 0)
        (void)vacuum_backoff_clear(&w.vacuum_backoff);
}

/* Returns whether it had one. */
static bool end_backoff(struct topo_volume *v)
{
    struct volume_work w = topo_volume_work(v);

    return vacuum_backoff_clear(&w.vacuum_backoff) && topo_volume_set_work(v, w) == 0;
}

void vacuum_history_ok(struct topology *t, uint32_t volume_id)
{
    struct topo_volume *v = topology_find(t, volume_id);

    if (v != NULL && end_backoff(v))
        log_info("volume %u: its vacuum is no longer blocked", v->id);
}

static void hear_failure(struct vacuums *vacuums, struct topo_volume *v, const char *url, const MasterPb__VacuumResult *told)
{
    struct vacuum_backoff *b = topo_volume_work(v).vacuum_backoff;
    char why[VACUUM_WHY_BYTES];

    (void)snprintf(why, sizeof why, "compaction at %.40s: %.160s", url, told->why);
    if (b == NULL || b->failures < told->failures)
        vacuum_history_failed(vacuums, v->id, why);
    b = topo_volume_work(v).vacuum_backoff;
    if (b == NULL)
        return;
    if (b->failures < told->failures)
        b->failures = told->failures;
    b->heard_ms = loop_now_ms(vacuums->loop);
    b->until_ms = loop_now_ms(vacuums->loop) + min_u64((uint64_t)told->next_try_seconds * 1000, VACUUM_BACKOFF_MAX_MS);
}

void vacuum_history_hear(struct vacuums *vacuums, const struct data_node *n, const MasterPb__VacuumResult *told)
{
    struct topo_volume *v = topology_find(vacuums->topology, told->volume_id);

    if (v == NULL || topo_volume_replica(v, n) == NULL)
        return;
    if (told->failures > 0) {
        hear_failure(vacuums, v, n->url, told);
        return;
    }
    if (told->after_bytes != 0 && told->garbage >= 0 && told->garbage <= 1)
        vacuum_history_done(vacuums, v->id, told->garbage, told->before_bytes, told->after_bytes);
    vacuum_history_ok(vacuums->topology, v->id);
}

struct failing_list {
    struct jsonw *w;
    uint64_t now_ms;
    uint32_t count;
};

static void put_failing(struct topo_volume *v, void *arg)
{
    const struct vacuum_backoff *b = topo_volume_work(v).vacuum_backoff;
    struct failing_list *l = arg;

    if (b != NULL && b->heard_ms != 0 && l->now_ms > b->heard_ms + HEARD_MS)
        (void)end_backoff(v);
    else if (b != NULL && l->count++ < FAILING_SHOWN)
        vacuum_backoff_status(b, v->id, l->now_ms, l->w);
}

/* The volumes that periodic vacuums currently skip. */
static void put_all_failing(struct vacuums *vacuums, struct jsonw *w)
{
    struct failing_list l = {.w = w, .now_ms = loop_now_ms(vacuums->loop)};

    jsonw_put_array(w, "Failing");
    for (uint32_t cursor = 0; vacuums->history.any_failing && topology_scan(vacuums->topology, &cursor, put_failing, &l);)
        continue;
    vacuums->history.any_failing = l.count > 0;
    jsonw_array_end(w);
    jsonw_put_u64(w, "FailingCount", l.count);
}

void vacuum_history_status(struct vacuums *vacuums, struct jsonw *w)
{
    const struct vacuum_history *h = &vacuums->history;
    uint32_t n = h->result_count < VACUUM_RESULTS_KEPT ? h->result_count : VACUUM_RESULTS_KEPT;

    jsonw_put_u64(w, "StartedAtSecond", h->started_s);
    jsonw_put_u64(w, "LookedAt", h->looked_at);
    jsonw_put_u64(w, "Vacuumed", h->vacuumed);
    put_all_failing(vacuums, w);
    jsonw_put_array(w, "Results");
    for (uint32_t i = 0; i < n; i++) {
        const struct vacuum_result *res = &h->results[(h->result_count - 1 - i) % VACUUM_RESULTS_KEPT];

        jsonw_object(w);
        jsonw_put_u64(w, "Id", res->volume_id);
        jsonw_put_double(w, "Garbage", res->garbage);
        jsonw_put_u64(w, "Before", res->before_bytes);
        jsonw_put_u64(w, "After", res->after_bytes);
        jsonw_put_str(w, "Outcome", res->outcome);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}
