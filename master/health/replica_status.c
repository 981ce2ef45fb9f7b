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

static bool is_settled(const struct monitor *monitor)
{
    const struct repair *r = monitor->repair;

    if (!planner_ready(r))
        return false;
    return repair_stats_settled(&r->repair_stats) && !r->stale && !balancer_is_active(r) && controller_is_idle(monitor->controller);
}

static bool has_loss(const struct findings *all)
{
    return all->verdict == SEVERITY_UNREADABLE && (all->list->kind == FINDING_DIRECTORY_MISSING ||
                                                   all->list->kind == FINDING_BROKEN || all->list->kind == FINDING_UNREADABLE);
}

static void say_summary(const struct monitor *monitor, const struct reporter *reporter)
{
    if (planner_ready(monitor->repair))
        repair_stats_describe(&monitor->repair->repair_stats, has_loss(health_findings(monitor)), reporter);
    else
        reporter->say(reporter->arg, REPLICA_STATUS_NOT_READY);
    min_replicas_say(monitor, reporter);
    if (planner_ready(monitor->repair) && raft_cluster_fsm(monitor->raft)->balance.mode == BALANCE_MODE_UNSET)
        balancer_say_mode(monitor->repair, reporter);
}

static void put_counts(const struct monitor *monitor, struct jsonw *w, const struct reporter *reporter)
{
    const struct repair_stats *c = &monitor->repair->repair_stats;

    jsonw_put_bool(w, "Settled", is_settled(monitor));
    jsonw_put_bool(w, "NeedsOperator", repair_stats_needs_operator(c) || coding_needs_operator(monitor->coding));
    jsonw_put_u64(w, "Volumes", planner_ready(monitor->repair) ? c->volumes : monitor->topology->volume_count);
    for (size_t i = 0; i < ARRAY_LEN(shown); i++)
        jsonw_put_u64(w, shown[i].key, c->with[shown[i].trait]);
    jsonw_put_u64(w, "CorruptRecords", c->corrupt_records);
    jsonw_put_u64(w, "MendedRecords", c->repaired_records);
    jsonw_put_u64(w, "BytesLeft", c->left_bytes);
    jsonw_put_u64(w, "BytesPerSecond", c->bytes_per_s);
    jsonw_put_array(w, "Story");
    if (planner_ready(monitor->repair))
        health_report(monitor, check_replicas, reporter);
    health_report(monitor, check_coding, reporter);
    say_summary(monitor, reporter);
    coding_say_summary(monitor->coding, reporter);
    jsonw_array_end(w);
}

void replica_status_json(const struct monitor *monitor, struct jsonw *w)
{
    struct reporter reporter = {loop_wall_s(monitor->loop), report_to_json, w};

    jsonw_put_object(w, "Copies");
    if (master_leads(monitor->self))
        put_counts(monitor, w, &reporter);
    jsonw_put_array(w, "History");
    history_describe(&monitor->repair->history, &reporter);
    jsonw_array_end(w);
    jsonw_object_end(w);
}

void replica_status_page(const struct monitor *monitor, struct text_buffer *out)
{
    struct reporter reporter = {loop_wall_s(monitor->loop), say_in_html, out};

    if (!master_leads(monitor->self))
        return;
    text_printf(out, "<section id='copies'><h2>Replicas</h2>");
    say_summary(monitor, &reporter);
    history_describe(&monitor->repair->history, &reporter);
    text_printf(out, "</section>\n");
}

void replica_status_metrics(const struct monitor *monitor, struct text_buffer *out)
{
    const struct repair_stats *c = &monitor->repair->repair_stats;
    struct metric_family f;

    min_replicas_metrics(monitor->raft, out);
    if (!planner_ready(monitor->repair))
        return;
    gauges_print(&monitor->repair->gauges, out);
    conversions_print_metrics(monitor->repair, out);
    f = metric_family(out, METRIC_GAUGE, "dfs_master_volumes", "Volumes, by the state of their replicas.");
    for (size_t i = 0; i < ARRAY_LEN(shown); i++)
        metric_put(f, LABELS("state", shown[i].label), c->with[shown[i].trait]);
    metric_put_gauge(out, "dfs_master_copies_need_operator", "1 if a problem with replicas cannot be repaired automatically.",
                     repair_stats_needs_operator(c) || coding_needs_operator(monitor->coding));
    metric_put_gauge(out, "dfs_master_corrupt_records", "Corrupt records that no replica could replace yet.", c->corrupt_records);
    metric_put_counter(out, "dfs_master_mended_records_total", "Corrupt records that were repaired.", c->repaired_records);
    metric_put_gauge(out, "dfs_master_copy_left_bytes", "Bytes left in running and pending backfills.", c->left_bytes);
    metric_put_counter(out, "dfs_master_copied_bytes_total", "Bytes of rebuilt or moved replicas.",
                       monitor->repair->backfilled_bytes);
}
