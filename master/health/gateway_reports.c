/* The table of gateways whose requests fail. */
#include "master/health/gateway_reports.h"

#include <stdio.h>
#include <string.h>

#include "needle/err.h"
#include "needle/label.h"
#include "net/http/http_util.h"

/* A report outlasts a few that are lost. */
#define REPORT_LIFE_MS (5 * REQUEST_RESULTS_EVERY_MS)

/* The gateway's own entry, or else a free one, or NULL. */
static struct gateway_report *entry_for(struct gateway_reports *all, const struct gateway_report *report, uint64_t now_ms)
{
    struct gateway_report *unused = NULL;

    for (struct gateway_report *r = all->v; r < all->v + GATEWAY_REPORTS_MAX; r++) {
        if (strcmp(r->address, report->address) == 0 && strcmp(r->kind, report->kind) == 0)
            return r;
        if (unused == NULL && now_ms >= r->until_ms)
            unused = r;
    }
    return unused;
}

int gateway_reports_take(struct gateway_reports *all, const struct http_params *params, uint64_t now_ms, bool *is_news)
{
    struct gateway_report report = {.verdict.lacks_space = http_params_bool(params, "lacksSpace", false)};

    label_text(http_params_get(params, "address"), report.address, sizeof report.address);
    label_text(http_params_get(params, "kind"), report.kind, sizeof report.kind);
    label_text(http_params_get(params, "failures"), report.verdict.text, sizeof report.verdict.text);
    if (report.address[0] == '\0' || report.kind[0] == '\0')
        return DFS_EINVAL;
    if (http_params_u64(params, "seconds", 0, &report.verdict.failing_s) != 0)
        return DFS_EINVAL;
    if (report.verdict.text[0] != '\0')
        report.until_ms = now_ms + REPORT_LIFE_MS;
    struct gateway_report *entry = entry_for(all, &report, now_ms);

    *is_news = entry != NULL && (report.until_ms != 0 || now_ms < entry->until_ms);
    if (*is_news)
        *entry = report;
    return 0;
}

static bool has_reached_a_quota(const struct findings *all)
{
    for (const struct finding *f = all->list; f < all->list + all->count; f++)
        if (f->kind == FINDING_QUOTA)
            return true;
    return false;
}

void check_gateway_reports(const struct cluster_check *check, const struct gateway_reports *all)
{
    for (const struct gateway_report *r = all->v; r < all->v + GATEWAY_REPORTS_MAX; r++) {
        char role[sizeof r->kind + sizeof " gateway"];

        if (loop_now_ms(check->monitor->loop) >= r->until_ms || (r->verdict.lacks_space && has_reached_a_quota(check->out)))
            continue;
        snprintf(role, sizeof role, "%s gateway", r->kind);
        request_verdict_report(&r->verdict, role, r->address, check->now_s, check->out);
    }
}
