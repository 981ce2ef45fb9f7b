/* Turns the reports of the S3 partitions into sections of the master's web page. */
#include "master/health/s3_page.h"

#include <stdio.h>
#include <string.h>

#include "master/base/registers.h"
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
                {"State", COLUMN_STATE},
                {"Objects", COLUMN_COUNT},
                {"Size", COLUMN_BYTES},
                {"Trash", COLUMN_BYTES},
                {"Quota", COLUMN_TEXT},
                {"Collection", COLUMN_TEXT}},
};

/* The masters do not know which objects a volume has, so they judge a bucket by its collection. */
static bool has_offline_volumes(const struct monitor *monitor, const struct collection_table *c, const struct s3_bucket_usage *b)
{
    uint64_t hash = fsm_collection_hash(b->collection[0] != '\0' ? b->collection : registers_of(monitor->raft)->s3_collection);

    for (uint32_t i = 0; i < c->offline_count; i++)
        if (c->offline_hashes[i] == hash && b->bytes != 0)
            return true;
    return c->affects_all_buckets;
}

static void offer_bucket(struct table *table, const struct s3_bucket_usage *bucket, const struct partition_status *p,
                         bool is_offline)
{
    const char *endpoint = p->view.report.s3.endpoint;
    bool is_stalled = !p->is_held || p->is_waiting;
    const char *state = bucket->is_deleted ? "deleted"
                        : is_offline       ? "objects may be unreadable"
                        : !p->is_held      ? "no gateway serves it"
                        : p->is_waiting    ? "requests wait"
                                           : "ok";
    char link[S3_ENDPOINT_MAX + sizeof BUCKET_PATH + sizeof bucket->name];
    struct phrase quota = phrase_bytes(bucket->quota_bytes);
    struct table_row row = {
        .severity = bucket->is_deleted ? SEVERITY_FINE
                    : is_offline       ? SEVERITY_UNREADABLE
                    : is_stalled       ? SEVERITY_AT_RISK
                                       : SEVERITY_FINE,
        .link = is_web_address(endpoint) && !bucket->is_deleted ? link : NULL,
        .cells = {{.text = bucket->name},
                  {.text = state},
                  {.number = bucket->objects},
                  {.number = bucket->bytes},
                  {.number = bucket->trash_bytes},
                  {.text = bucket->quota_bytes != 0 ? quota.text : ""},
                  {.text = bucket->collection}},
    };

    snprintf(link, sizeof link, "%.*s" BUCKET_PATH "%.63s", (int)S3_ENDPOINT_MAX - 1, endpoint, bucket->name);
    table_offer(table, &row);
}

void page_table_of_buckets(const struct monitor *monitor, const struct view *view, const struct collection_table *collections,
                           struct table *out)
{
    struct partition_status p;

    if (health_findings(monitor)->s3.partitions == 0)
        return;
    table_init(out, &buckets_spec, view);
    for (uint32_t cursor = 0; partition_status_next(monitor->journals, JOURNAL_KIND_MAP, &cursor, &p);) {
        const struct s3_report *report = &p.view.report.s3;
        uint32_t present = 0;

        for (const struct s3_bucket_usage *b = report->largest.list; b < report->largest.list + report->largest.listed; b++) {
            offer_bucket(out, b, &p, has_offline_volumes(monitor, collections, b));
            present += !b->is_deleted;
        }
        if (!report->is_counted || present < report->totals.buckets)
            out->caveat = "There may be more, because gateways report only their largest buckets. `dfs du` lists all.";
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
                      {.number = s3_current_objects(totals)},
                      {.number = totals->bytes},
                      {.number = totals->trash_bytes}},
        };

        row.cells[1].text = partition_row_state(monitor->raft, &p, &row, state);
        table_offer(&table, &row);
    }
    table_write(&table, out);
    table_release(&table);
}
