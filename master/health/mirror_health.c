/* Keeps the last report of each mirror, and judges its lag. */
#include "master/health/mirror_health.h"

#include <string.h>

#include "master/base/registers.h"
#include "master/journals/registry.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/health/advice.h"
#include "net/http/http_util.h"

#define LAG_INTERVALS 4u     /* a lag of so many intervals is a warning */
#define SILENT_MS     30000u /* a running mirror reports every few seconds */
#define UNREPORTED_MS 60000u
#define SECONDS_MAX   UINT32_MAX

/* ---- reports ---- */

/* The slot of that mirror, or else a free one, or else the one with the oldest report. */
static struct mirror_report *slot_for(struct mirror_reports *all, const char *id)
{
    struct mirror_report *oldest = all->v;

    for (struct mirror_report *r = all->v; r < all->v + MIRROR_REPORTS_MAX; r++) {
        if (strcmp(r->id, id) == 0)
            return r;
        oldest = r->received_ms < oldest->received_ms ? r : oldest;
    }
    return oldest;
}

static bool take_seconds(const struct http_params *params, const char *name, uint64_t *out)
{
    return http_params_u64(params, name, 0, out) == 0 && *out <= SECONDS_MAX;
}

int mirror_reports_take(struct mirror_reports *all, const struct http_params *params, uint64_t now_ms)
{
    struct mirror_report r = {.received_ms = now_ms,
                              .has_point = http_params_bool(params, "hasPoint", false),
                              .is_space_low = http_params_bool(params, "spaceLow", false),
                              .is_expiry_stopped = http_params_bool(params, "expiryStopped", false)};
    struct bytes id = http_params_get(params, "id");

    if (id.n != MIRROR_ID_CHARS || strspn(memcpy(r.id, id.p, id.n), "0123456789abcdef") != id.n ||
        !take_seconds(params, "every", &r.every_s) || !take_seconds(params, "lag", &r.lag_s) ||
        !take_seconds(params, "completeLag", &r.complete_lag_s) || !take_seconds(params, "held", &r.held_s) ||
        (r.is_space_low && http_params_u64(params, "freeBytes", 0, &r.free_bytes) != 0))
        return DFS_EINVAL;
    label_text(http_params_get(params, "host"), r.host, sizeof r.host);
    label_text(http_params_get(params, "trouble"), r.trouble, sizeof r.trouble);
    struct mirror_report *slot = slot_for(all, r.id);
    bool forgets = http_params_bool(params, "forget", false);

    if (forgets && strcmp(slot->id, r.id) != 0)
        return DFS_ENOTFOUND;
    *slot = forgets ? (struct mirror_report){0} : r;
    return 0;
}

void mirror_reports_clear(struct mirror_reports *all)
{
    memset(all, 0, sizeof *all);
}

static uint64_t seconds_since(const struct mirror_report *r, const struct loop *loop)
{
    return (loop_now_ms(loop) - r->received_ms) / 1000;
}

/* ---- findings ---- */

static void report_mirror(const struct cluster_check *check, const struct mirror_report *r)
{
    uint64_t since_s = seconds_since(r, check->monitor->loop), lag_s = r->lag_s + since_s,
             complete_lag_s = r->complete_lag_s + since_s;
    bool is_silent = r->every_s != 0 && since_s * 1000 >= SILENT_MS;
    bool lags = r->every_s != 0 && complete_lag_s >= LAG_INTERVALS * r->every_s;
    bool is_at_risk = lags || r->is_expiry_stopped || r->held_s != 0 || r->is_space_low;
    struct finding f = finding_of(FINDING_MIRROR, is_at_risk ? SEVERITY_AT_RISK : SEVERITY_FINE, r->host);

    if (r->every_s == 0 && r->has_point)
        finding_say(f.what, "The last backup on %s (id %s) is %s old.", r->host, r->id, phrase_span(lag_s).text);
    else if (r->every_s == 0)
        finding_say(f.what, "The backup on %s (id %s) has no recovery point yet, after %s.", r->host, r->id,
                    phrase_span(lag_s).text);
    else if (r->has_point)
        finding_say(f.what, "The mirror %s on %s has a lag of %s.", r->id, r->host, phrase_span(lag_s).text);
    else
        finding_say(f.what, "The mirror %s on %s has no recovery point yet, after %s.", r->id, r->host, phrase_span(lag_s).text);
    if (complete_lag_s > lag_s)
        finding_say(f.what, "Some of its volumes, disks or partitions have a lag of up to %s.", phrase_span(complete_lag_s).text);
    if (r->held_s != 0) {
        finding_say(f.what, "It keeps the recovery point of %s, because the later ones may lack data.",
                    phrase_time(r->held_s).text);
        finding_say(f.advice, "Restore what is damaged from that point, and then remove and purge the damaged original.");
    }
    if (r->is_space_low) {
        finding_say(f.what, "Its disk is nearly full, with %s free.", phrase_bytes(r->free_bytes).text);
        finding_say(f.advice, "Add space there, or run it with a shorter -keep and -accept.");
    }
    if (r->trouble[0] != '\0')
        finding_say(f.what, "Its last run reported: %s.", r->trouble);
    if (r->is_expiry_stopped) {
        finding_say(f.what, "More than half of the data was deleted, so its recovery points do not expire.");
        finding_say(f.advice, "Restore an earlier point. Only if the deletion was intended, run `dfs backup -accept` there.");
    }
    if (is_silent) {
        finding_say(f.what, "It has not reported for %s.", phrase_span(since_s).text);
        finding_say(f.advice, "Start it again. If it is no longer used: %s",
                    advice_command("dfs journal unpin -master %s %s", check->monitor->self->address, r->id).text);
    } else if (lags && r->held_s == 0) {
        finding_say(f.advice, "Read its log. It may lack space, or the link may be too slow for the writes.");
    }
    findings_add(check->out, &f);
}

static bool has_mirror_pins(const struct monitor *monitor)
{
    const struct fsm_journals *j = registers_of(monitor->raft);
    struct journal_view view;

    for (uint32_t i = 0; i < j->count; i++) {
        if (j->all[i].reg.holder == 0)
            continue;
        registry_view(monitor->journals, &j->all[i].reg, &view);
        if (view.report.has_mirror_pin)
            return true;
    }
    return false;
}

static void report_unreported(const struct cluster_check *check)
{
    struct finding f = finding_of(FINDING_MIRROR, SEVERITY_AT_RISK, "");

    finding_say(f.what, "A mirror has pinned disks or partitions, but has not reported to this leader, so its lag is unknown.");
    finding_say(f.advice, "Start it again. If it is no longer used, find its id and drop its pins: %s",
                advice_command("dfs journal unpin -master %s", check->monitor->self->address).text);
    findings_add(check->out, &f);
}

void check_mirrors(const struct cluster_check *check, struct mirror_reports *all)
{
    uint64_t now_ms = loop_now_ms(check->monitor->loop);
    bool has_report = false;

    for (const struct mirror_report *r = all->v; r < all->v + MIRROR_REPORTS_MAX; r++) {
        if (r->id[0] != '\0')
            report_mirror(check, r);
        has_report |= r->every_s != 0;
    }
    if (has_report || !has_mirror_pins(check->monitor))
        all->unreported_since_ms = 0;
    else if (all->unreported_since_ms == 0)
        all->unreported_since_ms = now_ms;
    else if (now_ms - all->unreported_since_ms >= UNREPORTED_MS)
        report_unreported(check);
}

/* ---- metrics ---- */

void mirror_metrics(const struct loop *loop, const struct mirror_reports *all, struct text_buffer *out)
{
    static const char *const families[][2] = {
        {"dfs_backup_lag_seconds", "Age of the newest recovery point of a mirror."},
        {"dfs_backup_complete_lag_seconds", "Age of the newest recovery point in which everything was up to date."},
        {"dfs_backup_interval_seconds", "The interval of a mirror's runs; 0 without -every."},
    };

    for (size_t i = 0; i < sizeof families / sizeof *families; i++) {
        struct metric_family f = {0};

        for (const struct mirror_report *r = all->v; r < all->v + MIRROR_REPORTS_MAX; r++) {
            const uint64_t values[] = {r->lag_s + seconds_since(r, loop), r->complete_lag_s + seconds_since(r, loop), r->every_s};

            if (r->id[0] == '\0')
                continue;
            if (f.out == NULL)
                f = metric_family(out, METRIC_GAUGE, families[i][0], families[i][1]);
            metric_put(f, LABELS("backup", r->id), values[i]);
        }
    }
}
