#include "master/health/replica_status.h"

#include "master/health/health.h"
#include "master/leadership.h"
#include "master/repair/planner.h"
#include "needle/check.h"
#include "net/page/html.h"

static const struct {
    enum trait trait;
    const char *key, *label;
} shown[] = {
    {TRAIT_LACKING, "Lacking", "state=\"lacking\""},       {TRAIT_UNAVAILABLE, "Unavailable", "state=\"unavailable\""},
    {TRAIT_FILLING, "Filling", "state=\"filling\""},       {TRAIT_SURPLUS, "Surplus", "state=\"surplus\""},
    {TRAIT_MISPLACED, "Misplaced", "state=\"misplaced\""}, {TRAIT_DIFFERING, "Differing", "state=\"differing\""},
    {TRAIT_UNCHECKED, "Unchecked", "state=\"unchecked\""}, {TRAIT_MOVING, "Moving", "state=\"moving\""},
    {TRAIT_WAITING, "Waiting", "state=\"waiting\""},       {TRAIT_BLOCKED, "Blocked", "state=\"blocked\""},
};

static bool has_lone_server(const struct master_server *m)
{
    return !keeper_rules(m->keeper) && m->topology.nodes_up + m->topology.nodes_away < 2;
}

const char *replica_status_why_not_ready(const struct master_server *m)
{
    if (keeper_rules(m->keeper))
        return "The leader is still counting the copies.";
    return "Copies are looked after once two volume servers are up and all masters run a dfs that keeps replica sets.";
}

static bool is_settled(const struct master_server *m)
{
    const struct repair *r = m->repair;

    if (!planner_ready(r))
        return has_lone_server(m);
    return census_settled(&r->census) && !r->stale && !r->balance.on && keeper_at_rest(m->keeper);
}

static bool has_loss(const struct findings *all)
{
    return all->verdict == SEVERITY_UNREADABLE &&
           (all->list->kind == FINDING_DIRECTORY_MISSING || all->list->kind == FINDING_BROKEN);
}

static void tell_story(const struct master_server *m, const struct reporter *s)
{
    if (planner_ready(m->repair))
        census_words(&m->repair->census, has_loss(health_findings(m)), s);
    else if (!has_lone_server(m))
        s->say(s->arg, replica_status_why_not_ready(m));
}

static void put_census(const struct master_server *m, struct jsonw *w, const struct reporter *s)
{
    const struct census *c = &m->repair->census;

    jsonw_put_bool(w, "Settled", is_settled(m));
    jsonw_put_bool(w, "NeedsOperator", census_needs_operator(c));
    jsonw_put_u64(w, "Volumes", planner_ready(m->repair) ? c->volumes : m->topology.volume_count);
    for (size_t i = 0; i < ARRAY_LEN(shown); i++)
        jsonw_put_u64(w, shown[i].key, c->with[shown[i].trait]);
    jsonw_put_u64(w, "CorruptRecords", c->corrupt_records);
    jsonw_put_u64(w, "MendedRecords", c->mended_records);
    jsonw_put_u64(w, "BytesLeft", c->left_bytes);
    jsonw_put_u64(w, "BytesPerSecond", c->bytes_per_s);
    jsonw_put_array(w, "Story");
    tell_story(m, s);
    jsonw_array_end(w);
}

void replica_status_json(const struct master_server *m, struct jsonw *w)
{
    struct reporter s = {loop_wall_s(m->loop), report_to_json, w};

    jsonw_put_object(w, "Copies");
    if (master_leads(m))
        put_census(m, w, &s);
    jsonw_put_array(w, "History");
    history_words(&m->repair->history, &s);
    jsonw_array_end(w);
    jsonw_object_end(w);
}

void replica_status_page(const struct master_server *m, struct text_buffer *out)
{
    struct reporter s = {loop_wall_s(m->loop), say_in_html, out};

    if (!master_leads(m) || has_lone_server(m))
        return;
    text_printf(out, "<section id='copies'><h2>Copies</h2>");
    tell_story(m, &s);
    history_words(&m->repair->history, &s);
    text_printf(out, "</section>\n");
}

static void put_metric(struct text_buffer *out, const char *name, const char *type, const char *help, uint64_t value)
{
    metric_text_head(out, name, type, help);
    metric_text_u64(out, name, "", value);
}

void copies_status_metrics(const struct master_server *m, struct text_buffer *out)
{
    const struct census *c = &m->repair->census;

    if (!planner_ready(m->repair))
        return;
    gauges_print(&m->repair->gauges, out);
    metric_text_head(out, "dfs_master_volumes", "gauge", "volumes by what is the matter with their copies");
    for (size_t i = 0; i < ARRAY_LEN(shown); i++)
        metric_text_u64(out, "dfs_master_volumes", shown[i].label, c->with[shown[i].trait]);
    put_metric(out, "dfs_master_copies_need_operator", "gauge", "whether something will not mend itself", census_needs_operator(c));
    put_metric(out, "dfs_master_corrupt_records", "gauge", "records that no other copy could replace yet", c->corrupt_records);
    put_metric(out, "dfs_master_mended_records_total", "counter", "corrupt records that were replaced", c->mended_records);
    put_metric(out, "dfs_master_copy_left_bytes", "gauge", "of copies that are being made or are due", c->left_bytes);
    put_metric(out, "dfs_master_copied_bytes_total", "counter", "of copies that were made again or moved", m->repair->filled_bytes);
}
