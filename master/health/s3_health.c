/* Turns the registers of the S3 partitions into a summary, findings, metrics and a table. */
#include "master/health/s3_health.h"

#include <stdio.h>

#include "master/health/health.h"
#include "master/health/partition_status.h"
#include "master/master.h"
#include "net/health/advice.h"
#include "net/keyring.h"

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

    s->partitions++;
    if (!p->is_held)
        return;
    add_holder(s, p);
    s->held++;
    s->waiting += p->is_waiting;
    s->overdue += report->overdue_ms != 0;
    s->counted += report->is_counted;
    s->pinned += p->view.report.usage.pins != 0;
    s->configured = (uint32_t)max_u64(s->configured, report->partitions);
    /* The gateways send their heartbeats to the holder of partition 0, which thus also knows those that hold nothing. */
    s->gateways = (uint32_t)max_u64(max_u64(s->gateways, s->listed), p->index == 0 ? report->gateways : 0);
    s->queues += report->queues.count;
    s3_queue_add(&s->queue_total, &report->queues.total);
    for (uint32_t i = 0; i < report->queues.listed; i++)
        s3_queue_offer(s->queue_list, &s->queues_listed, S3_SUMMARY_QUEUES_MAX, &report->queues.list[i]);
    s->totals.buckets += report->totals.buckets;
    s->totals.objects += report->totals.objects;
    s->totals.bytes += report->totals.bytes;
    s->totals.trash_objects += report->totals.trash_objects;
    s->totals.trash_bytes += report->totals.trash_bytes;
    s->totals.old_bytes += report->totals.old_bytes;
    s->totals.upload_bytes += report->totals.upload_bytes;
    s->totals.lock_bytes += report->totals.lock_bytes;
    s->totals.full_buckets += report->totals.full_buckets;
    if (s->totals.full_bucket[0] == '\0')
        memcpy(s->totals.full_bucket, report->totals.full_bucket, sizeof s->totals.full_bucket);
}

/* ---- findings ---- */

/* `p` has no holder; one whose lease has ended is preferred.  A service whose gateways were all stopped is only a note. */
static void report_unserved(const struct cluster_check *e, const struct partition_status *p)
{
    const struct s3_summary *s = &e->out->s3;
    bool was_released = p->view.reg.holder == 0;
    struct finding f = finding_of(FINDING_S3_UNSERVED, s->held == 0 && was_released ? SEVERITY_FINE : SEVERITY_AT_RISK, "");

    if (s->held == 0)
        finding_say(f.what, "No gateway serves S3.");
    else
        finding_say(f.what, "The S3 partition '%s' has no holder, so the requests for its buckets fail.", p->view.reg.name);
    partition_say_last_holder(p, &f);
    if (s->held > 0 && s->partitions - s->held > 1)
        finding_say(f.what, "%s no holder either.",
                    phrase_count(s->partitions - s->held - 1, "other partition has", "other partitions have").text);
    finding_say(f.advice, s->held == 0 ? "Start a gateway with `dfs s3` or `dfs server -s3`."
                                       : "The logs of the running gateways say why none of them can take the partition.");
    findings_add(e->out, &f);
}

static void report_waiting(const struct cluster_check *e, const struct partition_status *p)
{
    struct finding f = finding_of(FINDING_S3_WAITING, SEVERITY_AT_RISK, "");
    uint32_t others = e->out->s3.waiting - 1;
    char subject[JOURNAL_NAME_MAX + 32];

    snprintf(subject, sizeof subject, "The S3 partition '%s'", p->view.reg.name);
    partition_say_waiting(p, subject, &f);
    if (others > 0)
        finding_say(f.what, "%s waiting too.", phrase_count(others, "other partition is", "other partitions are").text);
    if (partition_waits_for_space(p)) {
        finding_say(f.doing, "Uploads get 507 until there is room. Reads and deletes still work.");
        finding_say(f.advice, "Add space, or delete objects and then run `dfs purge s3://BUCKET`.");
    } else {
        finding_say(f.doing, "Requests wait for up to 30 s and then get 503. The partition continues when the cause is gone.");
    }
    findings_add(e->out, &f);
}

static void report_unreadable(const struct cluster_check *e, const struct partition_status *p)
{
    struct finding f = finding_of(FINDING_CORRUPT, SEVERITY_UNREADABLE, "");

    finding_say(f.what, "The S3 partition '%s' cannot read %s of names from any replica, so some or all requests fail.",
                p->view.reg.name, phrase_count(p->view.report.s3.unreadable_tables, "table", "tables").text);
    partition_advise_on_unreadable(p, &f);
    findings_add(e->out, &f);
}

static void report_overdue(const struct cluster_check *e, const struct partition_status *p)
{
    struct finding f = finding_of(FINDING_S3_SWEEP, SEVERITY_FINE, "");
    uint32_t others = e->out->s3.overdue - 1;

    finding_say(f.what, "The sweep of the trash in the S3 partition '%s' is %s behind, so expired objects still take space.",
                p->view.reg.name, phrase_span(p->view.report.s3.overdue_ms / 1000).text);
    if (others > 0)
        finding_say(f.what, "%s behind too.", phrase_count(others, "other partition is", "other partitions are").text);
    finding_say(f.doing, "Its holder, %.100s, is catching up.", p->view.reg.address);
    finding_say(f.advice, "If the delay grows, read that gateway's log, or add a gateway.");
    findings_add(e->out, &f);
}

static void report_full_buckets(const struct cluster_check *e)
{
    const struct s3_totals *totals = &e->out->s3.totals;
    struct finding f = finding_of(FINDING_S3_QUOTA, SEVERITY_FINE, "");

    finding_say(f.what, "The bucket '%s' has used at least %u %% of its quota, and rejects uploads that would exceed it.",
                totals->full_bucket, S3_FULL_PERCENT);
    if (totals->full_buckets > 1)
        finding_say(f.what, "The same is true of %s.",
                    phrase_count(totals->full_buckets - 1, "other bucket", "other buckets").text);
    finding_say(f.advice, "Delete objects, old versions or open uploads, or raise the quota: %s",
                advice_command("dfs s3 bucket -master %s -quota SIZE BUCKET", e->master->self).text);
    findings_add(e->out, &f);
}

static void report_invalid_policies(const struct cluster_check *e, const struct s3_invalid_policies *invalid)
{
    struct finding f = finding_of(FINDING_S3_POLICY, SEVERITY_FINE, "");

    finding_say(f.what, "The policy of the bucket '%s' would now be rejected, and does not do what it says.", invalid->bucket);
    if (invalid->count > 1)
        finding_say(f.what, "The same is true of %s.", phrase_count(invalid->count - 1, "other bucket", "other buckets").text);
    finding_say(f.advice, "Correct the policy, and put it again. This shows what is wrong: %s",
                advice_command("dfs s3 bucket -master %s BUCKET", e->master->self).text);
    findings_add(e->out, &f);
}

static void report_held_events(const struct cluster_check *e, const struct s3_queue *q)
{
    struct finding f = finding_of(FINDING_S3_EVENTS, SEVERITY_FINE, "");

    finding_say(f.what, "This cluster was restored from a backup, so it holds the events for the target '%s'.", q->target);
    finding_say(f.doing, "They stay in their queues until those are full.");
    finding_say(f.advice, "Leave it so in a test. If this cluster replaces the original: %s",
                advice_command("dfs s3 target -master %s resume", e->master->self).text);
    findings_add(e->out, &f);
}

/* It is a note, because no object is at risk. */
static void report_queues(const struct cluster_check *e)
{
    const struct s3_summary *s = &e->out->s3;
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
                advice_command("dfs s3 target -master %s list", e->master->self).text);
    findings_add(e->out, &f);
}

static void report_unprovisioned(const struct cluster_check *e, const struct partition_status *p)
{
    const char *what = p->view.report.s3.unprovisioned;
    struct finding f = finding_of(FINDING_S3_PROVISION, SEVERITY_AT_RISK, "");

    finding_say(f.what, "The S3 gateway %.100s cannot provision %s%s", p->view.reg.address, what,
                what[strlen(what) - 1] == '.' ? "" : ".");
    finding_say(f.doing, "The earlier secrets, rights and settings stay in effect, and the gateway keeps trying.");
    finding_say(f.advice, "Remove the cause, or correct the declaration and restart the gateway. Its log names the line.");
    findings_add(e->out, &f);
}

/* A server that is known by a loopback address may still listen on others, but only the server itself knows that. */
static bool is_exposed(const struct master_server *m)
{
    bool exposed = m->gate.o.http_exposed || m->gate.o.grpc_exposed;
    struct addr addr;

    for (const struct data_node *n = m->topology.nodes; n != NULL && !exposed; n = n->next)
        exposed = n->up && addr_parse(bytes_str(n->url), &addr) == 0 && !addr_text_is_loopback(addr.host);
    return exposed;
}

static void check_ports(const struct cluster_check *e)
{
    struct finding f = finding_of(FINDING_SECURITY, SEVERITY_FINE, "");
    bool gives_anyone_tokens = e->master->gate.o.http_exposed && gate_allowlist(&e->master->gate)->n == 0;

    if (!is_exposed(e->master) || (gate_enforces_all_keys() && !gives_anyone_tokens))
        return;
    finding_say(f.what,
                "The ports of the masters and volume servers are open to other hosts without %s. They know nothing of S3's "
                "rights, so whoever reaches them can %s.",
                gate_enforces_all_keys() ? "an allowlist for tokens" : "keys",
                keyring_enforced() ? "store files, and read or delete the content of S3 objects whose file ids they know"
                                   : "read every object and create an admin key");
    finding_say(f.advice, "On a single node, open only S3: use -s3.ip.bind=0.0.0.0 in place of -ip. Otherwise enforce the keys of "
                          "`dfs key new` and set -whiteList (docs/security.md), or block these ports.");
    findings_add(e->out, &f);
}

void check_s3(const struct cluster_check *e, const struct s3_summary *before)
{
    struct s3_summary *s = &e->out->s3;
    struct partition_status p, unprovisioned = {0};
    struct worst_partitions worst = {0};
    struct s3_invalid_policies invalid = {0};

    for (uint32_t cursor = 0; partition_status_next(e->master, JOURNAL_KIND_MAP, &cursor, &p);) {
        add_partition(s, &p);
        worst_partitions_add(&worst, &p);
        if (p.is_held && p.view.report.s3.unprovisioned[0] != '\0')
            unprovisioned = p;
        if (invalid.count == 0)
            invalid = p.view.report.s3.invalid_policies;
        else
            invalid.count += p.view.report.s3.invalid_policies.count;
    }
    if (s->partitions == 0)
        return;
    memcpy(s->collection, raft_cluster_fsm(e->master->raft)->journals.s3_collection, sizeof s->collection);
    if (registry_needs_rebuild(e->master))
        return;
    if (s->held < s->partitions && partitions_stay_unheld(&s->unheld_since_ms, before->unheld_since_ms))
        report_unserved(e, &worst.unheld);
    if (worst.unreadable.view.report.s3.unreadable_tables > 0)
        report_unreadable(e, &worst.unreadable);
    if (s->waiting > 0)
        report_waiting(e, &worst.waiting);
    if (s->overdue > 0)
        report_overdue(e, &worst.overdue);
    if (s->totals.full_buckets > 0)
        report_full_buckets(e);
    if (invalid.count > 0)
        report_invalid_policies(e, &invalid);
    if (s->queues_listed > 0 && strcmp(s->queue_list[0].error, S3_QUEUE_HELD) == 0)
        report_held_events(e, &s->queue_list[0]);
    else if (s->queues_listed > 0 && s3_queue_is_in_trouble(&s->queue_list[0]))
        report_queues(e);
    if (unprovisioned.is_held)
        report_unprovisioned(e, &unprovisioned);
    check_ports(e);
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

void s3_cluster_metrics(const struct master_server *m, struct text_buffer *out)
{
    const struct s3_summary *s = &health_findings(m)->s3;
    struct metric_family f;

    if (!master_leads(m) || s->partitions == 0)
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
