/* The planner's counts and history as JSON, HTML and metrics. */
#include "master/health/replica_status.h"

#include "master/health/cluster_findings.h"
#include "master/health/coding_health.h"
#include "master/health/health.h"
#include "master/health/min_replicas_status.h"
#include "master/repair/balancer.h"
#include "needle/check.h"
#include "net/page/html.h"

static const struct {
    enum trait trait;
    const char *key, *label;
} shown[] = {
    {TRAIT_UNDER_REPLICATED, "Lacking", "lacking"}, {TRAIT_UNAVAILABLE, "Unavailable", "unavailable"},
    {TRAIT_BACKFILLING, "Filling", "filling"},      {TRAIT_OVER_REPLICATED, "Surplus", "surplus"},
    {TRAIT_MISPLACED, "Misplaced", "misplaced"},    {TRAIT_INCONSISTENT, "Differing", "differing"},
    {TRAIT_UNVERIFIED, "Unchecked", "unchecked"},   {TRAIT_MOVING, "Moving", "moving"},
    {TRAIT_WAITING, "Waiting", "waiting"},          {TRAIT_BLOCKED, "Blocked", "blocked"},
    {TRAIT_DEGRADED, "Degraded", "degraded"},      {TRAIT_CONVERTING, "Converting", "converting"},
};

static bool is_settled(const struct master_server *m)
{
    const struct repair *r = m->repair;

    if (!planner_ready(r))
        return false;
    return repair_stats_settled(&r->repair_stats) && !r->stale && !balancer_is_active(r) && controller_is_idle(m->controller);
}

static bool has_loss(const struct findings *all)
{
    return all->verdict == SEVERITY_UNREADABLE && (all->list->kind == FINDING_DIRECTORY_MISSING ||
                                                   all->list->kind == FINDING_BROKEN || all->list->kind == FINDING_UNREADABLE);
}

static void say_summary(const struct master_server *m, const struct reporter *s)
{
    if (planner_ready(m->repair))
        repair_stats_describe(&m->repair->repair_stats, has_loss(health_findings(m)), s);
    else
        s->say(s->arg, REPLICA_STATUS_NOT_READY);
    min_replicas_say(m, s);
    if (planner_ready(m->repair) && raft_cluster_fsm(m->raft)->balance.mode == BALANCE_MODE_UNSET)
        balancer_say_mode(m->repair, s);
}

static void put_counts(const struct master_server *m, struct jsonw *w, const struct reporter *s)
{
    const struct repair_stats *c = &m->repair->repair_stats;

    jsonw_put_bool(w, "Settled", is_settled(m));
    jsonw_put_bool(w, "NeedsOperator", repair_stats_needs_operator(c) || coding_needs_operator(m));
    jsonw_put_u64(w, "Volumes", planner_ready(m->repair) ? c->volumes : m->topology.volume_count);
    for (size_t i = 0; i < ARRAY_LEN(shown); i++)
        jsonw_put_u64(w, shown[i].key, c->with[shown[i].trait]);
    jsonw_put_u64(w, "CorruptRecords", c->corrupt_records);
    jsonw_put_u64(w, "MendedRecords", c->repaired_records);
    jsonw_put_u64(w, "BytesLeft", c->left_bytes);
    jsonw_put_u64(w, "BytesPerSecond", c->bytes_per_s);
    jsonw_put_array(w, "Story");
    if (planner_ready(m->repair))
        health_report(m, check_replicas, s);
    health_report(m, check_coding, s);
    say_summary(m, s);
    coding_say_summary(m, s);
    jsonw_array_end(w);
}

void replica_status_json(const struct master_server *m, struct jsonw *w)
{
    struct reporter s = {loop_wall_s(m->loop), report_to_json, w};

    jsonw_put_object(w, "Copies");
    if (master_leads(m))
        put_counts(m, w, &s);
    jsonw_put_array(w, "History");
    history_describe(&m->repair->history, &s);
    jsonw_array_end(w);
    jsonw_object_end(w);
}

void replica_status_page(const struct master_server *m, struct text_buffer *out)
{
    struct reporter s = {loop_wall_s(m->loop), say_in_html, out};

    if (!master_leads(m))
        return;
    text_printf(out, "<section id='copies'><h2>Replicas</h2>");
    say_summary(m, &s);
    history_describe(&m->repair->history, &s);
    text_printf(out, "</section>\n");
}

void replica_status_metrics(const struct master_server *m, struct text_buffer *out)
{
    const struct repair_stats *c = &m->repair->repair_stats;
    struct metric_family f;

    min_replicas_metrics(m, out);
    if (!planner_ready(m->repair))
        return;
    gauges_print(&m->repair->gauges, out);
    conversions_print_metrics(m->repair, out);
    f = metric_family(out, METRIC_GAUGE, "dfs_master_volumes", "Volumes, by the state of their replicas.");
    for (size_t i = 0; i < ARRAY_LEN(shown); i++)
        metric_put(f, LABELS("state", shown[i].label), c->with[shown[i].trait]);
    metric_put_gauge(out, "dfs_master_copies_need_operator", "1 if a problem with replicas cannot be repaired automatically.",
                     repair_stats_needs_operator(c) || coding_needs_operator(m));
    metric_put_gauge(out, "dfs_master_corrupt_records", "Corrupt records that no replica could replace yet.", c->corrupt_records);
    metric_put_counter(out, "dfs_master_mended_records_total", "Corrupt records that were repaired.", c->repaired_records);
    metric_put_gauge(out, "dfs_master_copy_left_bytes", "Bytes left in running and pending backfills.", c->left_bytes);
    metric_put_counter(out, "dfs_master_copied_bytes_total", "Bytes of rebuilt or moved replicas.", m->repair->backfilled_bytes);
}
