/* A tenant's requests and bytes are those that the gateways have served.  The volume servers supply them only for a
 * tenant without a gateway, because they see chunks, and no hits in the gateways' caches. */
#include "master/health/top.h"

#include "master/health/monitor.h"
#include "master/topology/topology.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"

/* These bound the time of a merge.  Each source has an equal share of the lines, and sends its busiest first. */
#define LINES_MAX       32768u
#define NAMES_MAX       2048u
#define OPERATION_BYTES 4096u /* what an operation weighs in the order of the rows */

struct top_row {
    char name[TENANT_NAME_MAX];
    struct tenant_counts at_gateways, at_servers;
    bool has_gateway; /* that has served reads or writes */
};

struct top {
    struct top_row *rows;
    uint32_t count, cap;
    uint64_t disk_cost; /* of all tenants */
};

/* ---- figures ---- */

static const struct tenant_counts *requests_of(const struct top_row *row)
{
    return row->has_gateway ? &row->at_gateways : &row->at_servers;
}

static uint64_t mean_wait_us(const struct tenant_counts *c)
{
    return c->wait_us / max_u64(c->reads + c->writes + c->continued, 1);
}

static uint64_t wait_ms(const struct top_row *row)
{
    return (mean_wait_us(&row->at_gateways) + mean_wait_us(&row->at_servers)) / 1000;
}

static uint64_t disk_percent(const struct top *top, const struct top_row *row)
{
    return (uint64_t)((double)row->at_servers.disk_cost / (double)max_u64(top->disk_cost, 1) * 100);
}

static uint64_t weight_of(const struct top_row *row)
{
    const struct tenant_counts *c = requests_of(row);

    return row->at_servers.disk_cost + c->read_bytes + c->written_bytes +
           (c->reads + c->writes + row->at_gateways.calls) * OPERATION_BYTES;
}

/* ---- merging ---- */

static int compare_with_row(const void *name, const void *row)
{
    return strcmp(name, ((const struct top_row *)row)->name);
}

static int by_name(const void *a, const void *b)
{
    return compare_with_row(((const struct top_row *)a)->name, b);
}

static int busiest_first(const void *a, const void *b)
{
    if (weight_of(a) == weight_of(b))
        return by_name(a, b);
    return weight_of(a) > weight_of(b) ? -1 : 1;
}

static void keep_busiest(struct top *top, uint32_t count)
{
    if (top->count > 0)
        qsort(top->rows, top->count, sizeof *top->rows, busiest_first);
    top->count = (uint32_t)min_u64(top->count, count);
}

static int add_line(struct top *top, const struct tenant_row *line, bool is_of_gateway)
{
    if (top->count == NAMES_MAX) {
        keep_busiest(top, NAMES_MAX / 2);
        qsort(top->rows, top->count, sizeof *top->rows, by_name);
    }
    size_t at = lower_bound(line->name, top->rows, top->count, sizeof *top->rows, compare_with_row);

    if (at == top->count || strcmp(top->rows[at].name, line->name) != 0) {
        if (!ARRAY_RESERVE(top->rows, top->cap, top->count + 1))
            return DFS_ENOMEM;
        ARRAY_INSERT(top->rows, top->count, at, (struct top_row){0});
        memcpy(top->rows[at].name, line->name, sizeof line->name);
    }
    struct top_row *row = &top->rows[at];
    const struct tenant_counts *c = &line->counts;

    row->has_gateway |= is_of_gateway && c->reads + c->writes + c->read_bytes + c->written_bytes != 0;
    tenant_counts_add(is_of_gateway ? &row->at_gateways : &row->at_servers, &line->counts);
    top->disk_cost += line->counts.disk_cost;
    return 0;
}

/* The caller frees top->rows, also after an error. */
static int merge(const struct load_sources *sources, enum load_view view, uint64_t now_ms, struct top *top)
{
    int rc = 0;

    for (uint32_t i = 0; i < sources->count; i++) {
        const struct load_source *s = &sources->v[i];
        struct bytes report = bytes_of(s->report.data, s->report.len);
        uint32_t lines_left = LINES_MAX / sources->count;
        struct tenant_row line;

        if (!load_source_is_current(s, now_ms) || (view != LOAD_BY_TENANT && !s->is_gateway))
            continue;
        while (rc == 0 && lines_left > 0 && load_report_next(&report, &line)) {
            if (load_view_of(line.name) != view)
                continue;
            rc = add_line(top, &line, s->is_gateway);
            lines_left--;
        }
    }
    keep_busiest(top, TENANT_LOAD_ROWS_MAX);
    return rc;
}

/* ---- the document ---- */

static void put_row(const struct top *top, const struct top_row *row, struct jsonw *w)
{
    const struct tenant_counts *c = requests_of(row);

    jsonw_object(w);
    jsonw_put_str(w, "Name", row->name);
    jsonw_put_double(w, "ReadsPerSecond", (double)c->reads / LOAD_REPORT_SPAN_S);
    jsonw_put_double(w, "WritesPerSecond", (double)c->writes / LOAD_REPORT_SPAN_S);
    jsonw_put_u64(w, "ReadBytesPerSecond", c->read_bytes / LOAD_REPORT_SPAN_S);
    jsonw_put_u64(w, "WrittenBytesPerSecond", c->written_bytes / LOAD_REPORT_SPAN_S);
    if (load_view_of(row->name) == LOAD_BY_TENANT)
        jsonw_put_u64(w, "DiskPercent", disk_percent(top, row));
    jsonw_put_u64(w, "WaitMs", wait_ms(row));
    jsonw_put_double(w, "MetadataCallsPerSecond", (double)row->at_gateways.calls / LOAD_REPORT_SPAN_S);
    jsonw_object_end(w);
}

static void put_missing(struct monitor *monitor, const struct load_sources *sources, struct jsonw *w)
{
    uint64_t now_ms = loop_now_ms(monitor->loop);

    jsonw_put_array(w, "Missing");
    TOPOLOGY_FOREACH_NODE (n, monitor->topology) {
        const struct load_source *s = load_sources_find(sources, n->url);

        if (!n->up || s == NULL || !load_source_is_current(s, now_ms))
            jsonw_string(w, bytes_str(n->url));
    }
    for (uint32_t i = 0; i < sources->count; i++)
        if (sources->v[i].is_gateway && !load_source_is_current(&sources->v[i], now_ms))
            jsonw_string(w, bytes_str(sources->v[i].name));
    jsonw_array_end(w);
}

int top_json(struct monitor *monitor, const struct load_sources *sources, enum load_view view, struct jsonw *w)
{
    struct top top = {0};
    int rc = merge(sources, view, loop_now_ms(monitor->loop), &top);

    if (rc == 0) {
        jsonw_object(w);
        jsonw_put_str(w, "By", load_view_name(view));
        jsonw_put_array(w, "Rows");
        for (uint32_t i = 0; i < top.count; i++)
            put_row(&top, &top.rows[i], w);
        jsonw_array_end(w);
        put_missing(monitor, sources, w);
        jsonw_object_end(w);
    }
    free(top.rows);
    return rc;
}

/* ---- the page ---- */

static const struct table_spec tenants_spec = {
    .id = "tenants",
    .title = "Busiest tenants",
    .hint = "Name",
    .choices = VIEW_TENANTS,
    .columns = {{"Rank", COLUMN_ID},
                {"Tenant", COLUMN_TEXT},
                {"Reads/s", COLUMN_COUNT},
                {"Writes/s", COLUMN_COUNT},
                {"Read/s", COLUMN_BYTES},
                {"Written/s", COLUMN_BYTES},
                {"Disks", COLUMN_PERCENT},
                {"Wait, ms", COLUMN_COUNT},
                {"Metadata/s", COLUMN_COUNT}},
};

void page_table_of_tenants(const struct monitor *monitor, const struct load_sources *sources, const struct view *view,
                           struct table *out)
{
    struct top top = {0};

    table_init(out, &tenants_spec, view);
    if (merge(sources, LOAD_BY_TENANT, loop_now_ms(monitor->loop), &top) != 0)
        out->failed = true;
    if (!master_leads(monitor->self))
        out->caveat = "Only the leader has the reports of the gateways.";
    for (uint32_t i = 0; i < top.count; i++) {
        const struct tenant_counts *c = requests_of(&top.rows[i]);
        struct table_row row = {
            .cells = {{.number = i + 1},
                      {.text = top.rows[i].name},
                      {.number = (c->reads + LOAD_REPORT_SPAN_S / 2) / LOAD_REPORT_SPAN_S},
                      {.number = (c->writes + LOAD_REPORT_SPAN_S / 2) / LOAD_REPORT_SPAN_S},
                      {.number = c->read_bytes / LOAD_REPORT_SPAN_S},
                      {.number = c->written_bytes / LOAD_REPORT_SPAN_S},
                      {.number = disk_percent(&top, &top.rows[i])},
                      {.number = wait_ms(&top.rows[i])},
                      {.number = (top.rows[i].at_gateways.calls + LOAD_REPORT_SPAN_S / 2) / LOAD_REPORT_SPAN_S}}};

        table_offer(out, &row);
    }
    free(top.rows);
}
