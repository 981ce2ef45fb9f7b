/* Turns the reports of the S3 partitions into sections of the master's web page. */
#include "master/health/s3_page.h"

#include <stdio.h>
#include <string.h>

#include "master/health/health.h"
#include "master/health/partition_status.h"
#include "net/page/html.h"

#define UI_PATH     "/-/ui/"
#define BUCKET_PATH UI_PATH "#bucket="

/* A holder chooses its endpoint, so a link to any other scheme could run a script. */
static bool is_web_address(const char *endpoint)
{
    return strncmp(endpoint, "http://", strlen("http://")) == 0 || strncmp(endpoint, "https://", strlen("https://")) == 0;
}

/* ---- buckets ---- */

static const struct table_spec buckets_spec = {
    .id = "buckets",
    .title = "Buckets",
    .hint = "Name",
    .choices = VIEW_BUCKETS,
    .columns = {{"Bucket", COLUMN_TEXT},
                {"Objects", COLUMN_COUNT},
                {"Size", COLUMN_BYTES},
                {"Trash", COLUMN_BYTES},
                {"Quota", COLUMN_TEXT},
                {"Collection", COLUMN_TEXT}},
};

static void offer_bucket(struct table *table, const struct s3_bucket_usage *bucket, const char *endpoint)
{
    char link[S3_ENDPOINT_MAX + sizeof BUCKET_PATH + sizeof bucket->name];
    struct phrase quota = phrase_bytes(bucket->quota_bytes);
    struct table_row row = {
        .link = is_web_address(endpoint) ? link : NULL,
        .cells = {{.text = bucket->name},
                  {.number = bucket->objects},
                  {.number = bucket->bytes},
                  {.number = bucket->trash_bytes},
                  {.text = bucket->quota_bytes != 0 ? quota.text : ""},
                  {.text = bucket->collection}},
    };

    snprintf(link, sizeof link, "%.*s" BUCKET_PATH "%.63s", (int)S3_ENDPOINT_MAX - 1, endpoint, bucket->name);
    table_offer(table, &row);
}

void page_table_of_buckets(const struct monitor *monitor, const struct view *view, struct table *out)
{
    struct partition_status p;

    if (health_findings(monitor)->s3.partitions == 0)
        return;
    table_init(out, &buckets_spec, view);
    for (uint32_t cursor = 0; partition_status_next(monitor->journals, JOURNAL_KIND_MAP, &cursor, &p);) {
        const struct s3_report *report = &p.view.report.s3;

        for (uint32_t i = 0; i < report->largest.listed; i++)
            offer_bucket(out, &report->largest.list[i], report->endpoint);
        if (!report->is_counted || report->largest.listed < report->totals.buckets)
            out->caveat = "There may be more, because gateways report only their largest buckets. `dfs s3 bucket` lists all.";
    }
    if (!master_leads(monitor->self))
        out->caveat = "Only the leader lists buckets.";
}

/* ---- gateways and partitions ---- */

static const struct table_spec partitions_spec = {
    "partitions",
    "S3 partitions",
    "Number, holder or state",
    VIEW_PARTITIONS,
    {{"Partition", COLUMN_ID},
     {"State", COLUMN_STATE},
     {"Holder", COLUMN_TEXT},
     {"Buckets", COLUMN_COUNT},
     {"Objects", COLUMN_COUNT},
     {"Size", COLUMN_BYTES},
     {"Trash", COLUMN_BYTES}},
};

static void write_gateways(const struct s3_summary *s, struct text_buffer *out)
{
    char words[S3_SUMMARY_TEXT_MAX];

    text_printf(out, "<section id='s3'><header><h2>S3</h2></header><div id='s3-gateways' data-live>");
    html_text(out, "<p>", s3_summary_describe(s, words), "</p>");
    for (uint32_t i = 0; i < s->listed; i++) {
        const char *endpoint = s->holders[i].endpoint;

        html_text(out, "<p>The gateway ", s->holders[i].address, " holds ");
        text_printf(out, "%s.", phrase_count(s3_summary_held_by(s, i), "partition", "partitions").text);
        if (is_web_address(endpoint)) {
            html_text(out, " <a href='", endpoint, UI_PATH "'>");
            html_text(out, "Browse the buckets at ", endpoint, "</a>");
        }
        text_printf(out, "</p>");
    }
    for (const struct s3_queue *q = s->queue_list; q < s->queue_list + s->queues_listed; q++) {
        html_text(out, "<p>The bucket ", q->bucket, " sends events to ");
        html_text(out, "", q->target, ": ");
        html_text(out, "", s3_queue_describe(q, words), ".</p>");
    }
    if (s->queues > s->queues_listed)
        text_printf(out, "<p><code>dfs s3 target list</code> lists all %u queues.</p>", s->queues);
    text_printf(out, "</div></section>\n");
}

void s3_cluster_page(const struct monitor *monitor, const struct view *view, struct text_buffer *out)
{
    const struct s3_summary *s = &health_findings(monitor)->s3;
    struct partition_status p;
    struct table table;

    if (s->partitions == 0)
        return;
    write_gateways(s, out);
    table_init(&table, &partitions_spec, view);
    if (!master_leads(monitor->self))
        table.caveat = "Only the leader shows the sizes of partitions, waits and ended leases.";
    for (uint32_t cursor = 0; partition_status_next(monitor->journals, JOURNAL_KIND_MAP, &cursor, &p);) {
        const struct s3_totals *totals = &p.view.report.s3.totals;
        char state[VDISK_STATE_MAX];
        struct table_row row = {
            .unmeasured = !p.view.report.s3.is_counted,
            .cells = {{.number = p.index},
                      {0},
                      {.text = p.view.reg.address},
                      {.number = totals->buckets},
                      {.number = totals->objects},
                      {.number = totals->bytes},
                      {.number = totals->trash_bytes}},
        };

        row.cells[1].text = partition_row_state(monitor->raft, &p, &row, state);
        table_offer(&table, &row);
    }
    table_write(&table, out);
    table_release(&table);
}
