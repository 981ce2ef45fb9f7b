/* Turns the registers of the S3 partitions into a summary, findings, metrics and a table. */
#include "master/health/s3_health.h"

#include <inttypes.h>
#include <stdio.h>

#include "master/health/health.h"
#include "master/health/partition_status.h"
#include "master/journals/journals.h"
#include "net/health/advice.h"

/* ---- the summary ---- */

static void add_holder(struct s3_summary *s, const struct partition_status *p)
{
    const char *endpoint = p->view.report.s3.endpoint;
    uint32_t at = 0;

    while (at < s->listed && strcmp(s->holders[at].address, p->view.reg.address) != 0)
        at++;
    if (at == S3_HOLDERS_LISTED_MAX)
        return;
    s->listed += at == s->listed;
    s->holder_of[p->index] = (uint8_t)(at + 1);
    memcpy(s->holders[at].address, p->view.reg.address, sizeof s->holders[at].address);
    if (endpoint[0] != '\0')
        memcpy(s->holders[at].endpoint, endpoint, sizeof s->holders[at].endpoint);
}

static void add_partition(struct s3_summary *s, const struct partition_status *p)
{
    const struct s3_report *report = &p->view.report.s3;
    const struct partition_report *common = &p->view.report.common;

    s->partitions++;
    if (!p->is_held)
        return;
    add_holder(s, p);
    s->held++;
    s->waiting += p->is_waiting;
    s->overdue += common->overdue_ms != 0;
    s->counted += report->is_counted;
    s->pinned += p->view.report.usage.pins != 0;
    s->pinned_bytes += p->view.report.usage.pinned_bytes;
    s->configured = (uint32_t)max_u64(s->configured, common->partitions);
    /* The gateways send their heartbeats to the holder of partition 0, which thus also knows those that hold nothing. */
    s->gateways = (uint32_t)max_u64(max_u64(s->gateways, s->listed), p->index == 0 ? common->gateways : 0);
    s->queues += report->queues.count;
    s3_queue_add(&s->queue_total, &report->queues.total);
    for (uint32_t i = 0; i < report->queues.listed; i++)
        s3_queue_offer(s->queue_list, &s->queues_listed, S3_SUMMARY_QUEUES_MAX, &report->queues.list[i]);
    s->totals.buckets += report->totals.buckets;
    s->totals.objects += report->totals.objects;
    s->totals.bytes += report->totals.bytes;
    s->totals.trash_objects += report->totals.trash_objects;
    s->totals.trash_bytes += report->totals.trash_bytes;
    s->totals.old_objects += report->totals.old_objects;
    s->totals.old_bytes += report->totals.old_bytes;
    s->totals.upload_bytes += report->totals.upload_bytes;
    s->totals.lock_bytes += report->totals.lock_bytes;
    s->totals.full_buckets += report->totals.full_buckets;
    if (s->totals.full_bucket[0] == '\0')
        memcpy(s->totals.full_bucket, report->totals.full_bucket, sizeof s->totals.full_bucket);
    if (report->totals.upload_bucket_bytes > s->totals.upload_bucket_bytes) {
        s->totals.upload_bucket_bytes = report->totals.upload_bucket_bytes;
        memcpy(s->totals.upload_bucket, report->totals.upload_bucket, sizeof s->totals.upload_bucket);
    }
}

/* ---- findings ---- */

static struct partition_subject subject_of(const struct partition_status *p)
{
    struct partition_subject s;

    snprintf(s.text, sizeof s.text, "The S3 partition '%s'", p->view.reg.name);
    return s;
}

static const struct service_wording wording = {
    .journal_kind = JOURNAL_KIND_MAP,
    .gateway = OWN_S3,
    .lost_kind = FINDING_VDISK_REBUILD,
    .unserved_kind = FINDING_S3_UNSERVED,
    .waiting_kind = FINDING_S3_WAITING,
    .sweep_kind = FINDING_S3_SWEEP,
    .subject_of = subject_of,
    .other = "other partition",
    .others = "other partitions",
    .contents = "objects",
    .no_gateway = "No gateway serves S3, so no bucket can be read or written.",
    .start_advice = "Start a gateway with `dfs s3` or `dfs server -s3`.",
    .while_unheld = "The requests for the affected buckets fail until a gateway has taken over.",
    .while_waiting = "Requests wait for up to 30 s and then get 503. The partition continues when the cause is gone.",
    .while_full = "Uploads get 507 until there is room. Reads and deletes still work.",
    .space_advice = "Add space, or delete objects and then run `dfs purge s3://BUCKET`.",
};

void s3_say_uploads(const struct cluster_check *check, struct finding *f)
{
    const struct s3_totals *totals = &check->out->s3.totals;
    const char *bucket = "BUCKET";

    if (totals->upload_bytes == 0)
        return;
    finding_say(f->what, "Open multipart uploads take %s for each replica.", phrase_bytes(totals->upload_bytes).text);
    if (totals->upload_bucket[0] != '\0') {
        bucket = totals->upload_bucket;
        finding_say(f->what, "The bucket '%s' has the most, with %s.", bucket, phrase_bytes(totals->upload_bucket_bytes).text);
    }
    finding_say(f->advice, "To abort the uploads that have received no part for a day: %s",
                advice_command("dfs s3 bucket -master %s abort %s", check->monitor->self->address, bucket).text);
}

/* Twice the present quota, which is known only of the largest buckets. */
static struct advice_command higher_quota(const struct journals *journals, const char *bucket)
{
    struct partition_status p;

    for (uint32_t cursor = 0; partition_status_next(journals, JOURNAL_KIND_MAP, &cursor, &p);) {
        const struct s3_largest_buckets *largest = &p.view.report.s3.largest;

        for (const struct s3_bucket_usage *b = largest->list; b < largest->list + largest->listed; b++)
            if (!b->is_deleted && strcmp(b->name, bucket) == 0)
                return advice_size(2 * max_u64(b->quota_bytes, b->bytes));
    }
    return (struct advice_command){"SIZE"};
}

static void report_full_buckets(const struct cluster_check *check)
{
    const struct s3_totals *totals = &check->out->s3.totals;
    struct finding f = finding_of(FINDING_S3_QUOTA, SEVERITY_FINE, "");

    f.affects_clients = true;
    finding_say(f.what, "The bucket '%s' has used at least %u %% of its quota, and rejects uploads that would exceed it.",
                totals->full_bucket, S3_FULL_PERCENT);
    if (totals->full_buckets > 1)
        finding_say(f.what, "The same is true of %s.",
                    phrase_count(totals->full_buckets - 1, "other bucket", "other buckets").text);
    finding_say(f.advice, "Delete objects, old versions or open uploads, or raise the quota: %s",
                advice_command("dfs s3 bucket -master %s -quota %s %s", check->monitor->self->address,
                               higher_quota(check->monitor->journals, totals->full_bucket).text, totals->full_bucket)
                    .text);
    if (strcmp(totals->full_bucket, totals->upload_bucket) == 0)
        s3_say_uploads(check, &f);
    findings_add(check->out, &f);
}

static void report_invalid_policies(const struct cluster_check *check, const struct s3_invalid_policies *invalid)
{
    struct finding f = finding_of(FINDING_S3_POLICY, SEVERITY_FINE, "");

    finding_say(f.what, "The policy of the bucket '%s' would now be rejected, and does not do what it says.", invalid->bucket);
    if (invalid->count > 1)
        finding_say(f.what, "The same is true of %s.", phrase_count(invalid->count - 1, "other bucket", "other buckets").text);
    finding_say(f.advice, "Correct the policy, and put it again. This shows what is wrong: %s",
                advice_command("dfs s3 bucket -master %s %s", check->monitor->self->address, invalid->bucket).text);
    findings_add(check->out, &f);
}

static struct advice_command undo_command(const struct cluster_check *check, const struct s3_broken_bindings *b)
{
    size_t length = b->fault == S3_BINDING_FILE_SYSTEM_REMOVED ? strcspn(b->files, "/") : strlen(b->files);
    char address[sizeof "fs://" + sizeof b->files], since[24];

    snprintf(address, sizeof address, "fs://%.*s", (int)length, b->files);
    snprintf(since, sizeof since, "%" PRIu64, b->undo_since_s);
    if (b->undo_since_s != 0)
        return advice_command("dfs undo -master %s -since %s %s", check->monitor->self->address, since, address);
    return advice_command("dfs undo -master %s %s", check->monitor->self->address, address);
}

/* Each fault has one command, so that a script which follows the advice does not undo its own work. */
static void explain_binding(const struct cluster_check *check, const struct s3_broken_bindings *b, struct finding *f)
{
    struct advice_command bind =
        advice_command("dfs s3 bucket -master %s -fs %s %s", check->monitor->self->address, b->files, b->bucket);

    switch (b->fault) {
    case S3_BINDING_INCOMPLETE:
        finding_say(f->what, "Its binding to '%s' is incomplete.", b->files);
        finding_say(f->advice, "Complete the binding: %s", bind.text);
        break;
    case S3_BINDING_SUBVOLUME_REMOVED:
    case S3_BINDING_FILE_SYSTEM_REMOVED:
        finding_say(f->what, "It is bound to '%s', which has been removed.", b->files);
        finding_say(f->advice, "If that was intended, delete the bucket or end its binding. Otherwise restore the files: %s",
                    undo_command(check, b).text);
        break;
    case S3_BINDING_REPLACED:
        finding_say(f->what, "Its files were removed, and it does not follow their name '%s' to the files that have it now.",
                    b->files);
        finding_say(f->advice, "If the bucket's users may read and change those files, bind it to them: %s", bind.text);
        break;
    case S3_BINDING_SUSPENDED:
        finding_say(f->what, "A restore has suspended its binding to '%s', because its settings are of another time.", b->files);
        finding_say(f->advice, "If those settings may apply to the files, bind it again: %s", bind.text);
        break;
    case S3_BINDING_NO_GATEWAY:
        finding_say(f->what, "It is bound to '%s', but the cluster has no file systems.", b->files);
        finding_say(f->advice, "Start a gateway with `dfs fs` or `dfs server -fs`, or end the binding: %s",
                    advice_command("dfs s3 bucket -master %s -fs none %s", check->monitor->self->address, b->bucket).text);
        break;
    default:
        finding_say(f->what, "It is bound to '%s', which no longer exists.", b->files);
        finding_say(f->advice, "Restore the files from a backup, or end the binding: %s",
                    advice_command("dfs s3 bucket -master %s -fs none %s", check->monitor->self->address, b->bucket).text);
    }
}

static void report_broken_bindings(const struct cluster_check *check, const struct s3_broken_bindings *broken)
{
    struct finding f = finding_of(FINDING_S3_BINDING, SEVERITY_AT_RISK, "");

    finding_say(f.what, "The bucket '%s' serves nothing, and rejects all requests for objects.", broken->bucket);
    explain_binding(check, broken, &f);
    if (broken->count > 1)
        finding_say(f.what, "`dfs s3 bucket` shows %s without files.",
                    phrase_count(broken->count - 1, "other bucket", "other buckets").text);
    findings_add(check->out, &f);
}

static void report_held_events(const struct cluster_check *check, const struct s3_queue *q)
{
    struct finding f = finding_of(FINDING_S3_EVENTS, SEVERITY_FINE, "");

    finding_say(f.what, "This cluster was restored from a backup, so it holds the events for the target '%s'.", q->target);
    finding_say(f.doing, "They stay in their queues until those are full.");
    finding_say(f.advice, "Leave it so in a test. If this cluster replaces the original: %s",
                advice_command("dfs s3 target -master %s resume", check->monitor->self->address).text);
    findings_add(check->out, &f);
}

/* It is a note, because no object is at risk. */
static void report_queues(const struct cluster_check *check)
{
    const struct s3_summary *s = &check->out->s3;
    const struct s3_queue *q = &s->queue_list[0];
    struct finding f = finding_of(FINDING_S3_EVENTS, SEVERITY_FINE, "");
    char words[S3_SUMMARY_TEXT_MAX];

    finding_say(f.what, "Events of the bucket '%s' do not reach the target '%s': %s.", q->bucket, q->target,
                s3_queue_describe(q, words));
    if (s->queues_listed > 1 && s3_queue_is_in_trouble(&q[1]))
        finding_say(f.what, "Other queues are affected too.");
    finding_say(f.doing, "Queued events are sent again. Events that a full queue, a full store or a missing target has lost are "
                         "reported to the target as dfs:EventsLost.");
    finding_say(f.advice, "Check the webhook and its settings: %s",
                advice_command("dfs s3 target -master %s list", check->monitor->self->address).text);
    findings_add(check->out, &f);
}

static void report_unprovisioned(const struct cluster_check *check, const struct partition_status *p)
{
    const char *what = p->view.report.s3.unprovisioned;
    struct finding f = finding_of(FINDING_S3_PROVISION, SEVERITY_AT_RISK, "");

    finding_say(f.what, "The S3 gateway %.100s cannot provision %s%s", p->view.reg.address, what,
                what[strlen(what) - 1] == '.' ? "" : ".");
    finding_say(f.doing, "The earlier secrets, rights and settings stay in effect, and the gateway keeps trying.");
    finding_say(f.advice, "Remove the cause, or correct the declaration and restart the gateway. Its log names the line.");
    findings_add(check->out, &f);
}

void check_s3(const struct cluster_check *check, const struct s3_summary *before)
{
    struct s3_summary *s = &check->out->s3;
    struct partition_status p, unprovisioned = {0};
    struct worst_partitions worst = {0};
    struct s3_invalid_policies invalid = {0};
    struct s3_broken_bindings broken = {0};

    for (uint32_t cursor = 0; partition_status_next(check->monitor->journals, JOURNAL_KIND_MAP, &cursor, &p);) {
        add_partition(s, &p);
        worst_partitions_add(&worst, &p);
        if (p.is_held && p.view.report.s3.unprovisioned[0] != '\0')
            unprovisioned = p;
        if (invalid.count == 0)
            invalid = p.view.report.s3.invalid_policies;
        else
            invalid.count += p.view.report.s3.invalid_policies.count;
        if (broken.count == 0)
            broken = p.view.report.s3.broken_bindings;
        else
            broken.count += p.view.report.s3.broken_bindings.count;
    }
    if (s->partitions == 0)
        return;
    memcpy(s->collection, raft_cluster_fsm(check->monitor->raft)->journals.s3_collection, sizeof s->collection);
    if (registry_needs_rebuild(check->monitor->journals))
        return;
    s->unheld_since_ms = check_partitions(check, &wording, &worst, before->unheld_since_ms);
    if (s->totals.full_buckets > 0)
        report_full_buckets(check);
    if (invalid.count > 0)
        report_invalid_policies(check, &invalid);
    if (broken.count > 0)
        report_broken_bindings(check, &broken);
    if (s->queues_listed > 0 && strcmp(s->queue_list[0].error, S3_QUEUE_HELD) == 0)
        report_held_events(check, &s->queue_list[0]);
    else if (s->queues_listed > 0 && s3_queue_is_in_trouble(&s->queue_list[0]))
        report_queues(check);
    if (unprovisioned.is_held)
        report_unprovisioned(check, &unprovisioned);
}

/* ---- metrics ---- */

static void put_queue_metrics(const struct s3_summary *s, struct text_buffer *out)
{
    const struct s3_queue *q, *end = s->queue_list + s->queues_listed;
    struct metric_family f;

    metric_put_gauge(out, "dfs_cluster_s3_events_queued", "S3 events that wait for their delivery.", s->queue_total.length);
    metric_put_gauge(out, "dfs_cluster_s3_events_rejected", "Queued S3 events that their target has rejected.",
                     s->queue_total.rejected);
    metric_put_gauge(out, "dfs_cluster_s3_events_lag_seconds", "The longest lag of a queue of S3 events.",
                     s->queue_total.lag_ms / 1000);
    f = metric_family(out, METRIC_GAUGE, "dfs_cluster_s3_queue_length", "S3 events in a queue.");
    for (q = s->queue_list; q < end; q++)
        metric_put(f, LABELS("bucket", q->bucket, "target", q->target), q->length);
    f = metric_family(out, METRIC_GAUGE, "dfs_cluster_s3_queue_lag_seconds", "The age of the oldest S3 event in a queue.");
    for (q = s->queue_list; q < end; q++)
        metric_put(f, LABELS("bucket", q->bucket, "target", q->target), q->lag_ms / 1000);
    f = metric_family(out, METRIC_COUNTER, "dfs_cluster_s3_queue_lost_total", "S3 events that a queue has lost.");
    for (q = s->queue_list; q < end; q++)
        metric_put(f, LABELS("bucket", q->bucket, "target", q->target), q->lost);
    f = metric_family(out, METRIC_GAUGE, "dfs_cluster_s3_queue_error", "1 if the last attempt to send an S3 event has failed.");
    for (q = s->queue_list; q < end; q++)
        if (q->error[0] != '\0')
            metric_put(f, LABELS("bucket", q->bucket, "target", q->target, "error", q->error), 1);
}

void s3_cluster_metrics(const struct monitor *monitor, struct text_buffer *out)
{
    const struct s3_summary *s = &health_findings(monitor)->s3;
    struct metric_family f;

    if (!master_leads(monitor->self) || s->partitions == 0)
        return;
    metric_put_gauge(out, "dfs_cluster_s3_gateways", "S3 gateways that are running.", s->gateways);
    f = metric_family(out, METRIC_GAUGE, "dfs_cluster_s3_partitions", "S3 partitions, by whether a gateway holds them.");
    metric_put(f, LABELS("state", "held"), s->held);
    metric_put(f, LABELS("state", "unheld"), s->partitions - s->held);
    f = metric_family(out, METRIC_GAUGE, "dfs_cluster_s3_partitions_held", "S3 partitions that a gateway holds.");
    for (uint32_t i = 0; i < s->listed; i++)
        metric_put(f, LABELS("holder", s->holders[i].address), s3_summary_held_by(s, i));
    metric_put_gauge(out, "dfs_cluster_s3_partitions_waiting", "S3 partitions whose requests are stalled.", s->waiting);
    metric_put_gauge(out, "dfs_cluster_s3_sweeps_overdue", "S3 partitions whose sweep is over an hour behind.", s->overdue);
    metric_put_gauge(out, "dfs_cluster_s3_buckets_full", "Buckets that have used nearly all of their quota.",
                     s->totals.full_buckets);
    put_queue_metrics(s, out);
    if (s->counted < s->partitions) /* a partial sum would look like a loss of objects */
        return;
    metric_put_gauge(out, "dfs_cluster_s3_events_lost", "S3 events that the present queues have lost.", s->queue_total.lost);
    metric_put_gauge(out, "dfs_cluster_s3_buckets", "S3 buckets.", s->totals.buckets);
    f = metric_family(out, METRIC_GAUGE, "dfs_cluster_s3_objects", "S3 objects, including old versions.");
    metric_put(f, LABELS("kind", "live"), s->totals.objects);
    metric_put(f, LABELS("kind", "trash"), s->totals.trash_objects);
    f = metric_family(out, METRIC_GAUGE, "dfs_cluster_s3_bytes", "The size of S3 objects and open uploads, for one replica.");
    metric_put(f, LABELS("kind", "live"), s->totals.bytes);
    metric_put(f, LABELS("kind", "trash"), s->totals.trash_bytes);
}
