/* A sorted array of the servers that have reported in the last minute. */
#include "master/health/load_sources.h"

#include <jansson.h>
#include <stdio.h>

#include "master/health/cluster_findings.h"
#include "needle/array.h"
#include "needle/label.h"
#include "needle/order.h"
#include "net/health/advice.h"
#include "net/http/http_util.h"

#define SOURCES_MAX      16384u
#define REPORT_BYTES_MAX (64u << 10)
#define CURRENT_MS       12000u /* one report may be lost */
#define FORGET_MS        60000u
/* A tenant whose requests wait for less than a tenth of the time has only had a burst. */
#define LIMITED_US       (LOAD_REPORT_SPAN_S * 100000u)

static int compare_with_source(const void *name, const void *source)
{
    return strcmp(name, ((const struct load_source *)source)->name);
}

static size_t position_of(const struct load_sources *all, const char *name)
{
    return lower_bound(name, all->v, all->count, sizeof *all->v, compare_with_source);
}

const struct load_source *load_sources_find(const struct load_sources *all, const char *name)
{
    size_t at = position_of(all, name);

    return at < all->count && strcmp(all->v[at].name, name) == 0 ? &all->v[at] : NULL;
}

bool load_source_is_current(const struct load_source *s, uint64_t now_ms)
{
    bool is_idle_gateway = s->is_gateway && s->report.len == 0; /* it sends nothing more */

    return !s->is_old && (is_idle_gateway || now_ms < s->heard_ms + CURRENT_MS);
}

static void prune(struct load_sources *all, uint64_t now_ms)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < all->count; i++) {
        if (now_ms < all->v[i].heard_ms + FORGET_MS)
            all->v[kept++] = all->v[i];
        else
            text_release(&all->v[i].report);
    }
    all->count = kept;
    all->pruned_ms = now_ms;
}

static void store(struct load_sources *all, struct load_source *source, struct bytes report)
{
    if (source->heard_ms >= all->pruned_ms + CURRENT_MS)
        prune(all, source->heard_ms);
    size_t at = position_of(all, source->name);

    if (load_sources_find(all, source->name) != NULL)
        text_release(&all->v[at].report);
    else if (all->count < SOURCES_MAX && ARRAY_RESERVE(all->v, all->cap, all->count + 1))
        ARRAY_INSERT(all->v, all->count, at, *source);
    else
        return;
    source->is_old = report.p == NULL;
    if (report.n != 0)
        text_append(&source->report, bytes_of(report.p, min_u64(report.n, REPORT_BYTES_MAX)));
    all->v[at] = *source;
}

void load_sources_take_server(struct load_sources *all, const char *address, const json_t *health, uint64_t now_ms)
{
    struct load_source source = {.heard_ms = now_ms};
    const json_t *report = json_object_get(health, LOAD_REPORT_MEMBER);

    snprintf(source.name, sizeof source.name, "%s", address);
    store(all, &source, bytes_of(json_string_value(report), json_string_length(report)));
}

void load_sources_take_gateway(struct load_sources *all, const struct http_params *params, uint64_t now_ms)
{
    struct load_source source = {.is_gateway = true, .heard_ms = now_ms};
    struct bytes report = http_params_get(params, "load");
    char kind[32], address[ADDR_TEXT_MAX];
    struct tenant_row row;

    while (load_report_next(&report, &row))
        if (load_view_of(row.name) == LOAD_BY_TENANT && row.counts.limited_us > source.most_limited.counts.limited_us)
            source.most_limited = row;
    label_text(http_params_get(params, "kind"), kind, sizeof kind);
    label_text(http_params_get(params, "address"), address, sizeof address);
    snprintf(source.name, sizeof source.name, "%s gateway %s", kind, address);
    store(all, &source, http_params_get(params, "load"));
}

void check_rate_limits(const struct cluster_check *check, const struct load_sources *all)
{
    const struct load_source *worst = NULL;

    for (uint32_t i = 0; i < all->count; i++) {
        const struct load_source *s = &all->v[i];
        uint64_t least_us = worst != NULL ? worst->most_limited.counts.limited_us : LIMITED_US;

        if (s->most_limited.counts.limited_us > least_us && load_source_is_current(s, loop_now_ms(check->monitor->loop)))
            worst = s;
    }
    if (worst == NULL)
        return;
    struct finding f = finding_of(FINDING_RATE_LIMIT, SEVERITY_FINE, "");
    const struct tenant_row *row = &worst->most_limited;

    finding_say(f.what, "The requests of '%s' wait for a rate limit, and move %s/s at the %s.", row->name,
                phrase_bytes((row->counts.read_bytes + row->counts.written_bytes) / LOAD_REPORT_SPAN_S).text, worst->name);
    finding_say(f.advice,
                "If that is not intended, raise or remove the -rate or -iops of that tenant, or of the key that it uses.");
    finding_say(f.advice, "To see all tenants that wait: %s",
                advice_command("dfs top -master %s", check->monitor->self->address).text);
    findings_add(check->out, &f);
}

void load_sources_release(struct load_sources *all)
{
    prune(all, UINT64_MAX);
    free(all->v);
    *all = (struct load_sources){0};
}
