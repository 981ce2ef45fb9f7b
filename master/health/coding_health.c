/* Builds the findings, the status and the metrics about coded volumes, from the counts of the coding planner. */
#include "master/health/coding_health.h"

#include "master/coding/coding.h"
#include "master/sets/shard_sets.h"
#include "net/health/advice.h"
#include "net/page/html.h"

struct unknown_shards {
    uint32_t count;
    uint64_t bytes;
    struct unknown_shard first;
};

static void add_unknown(void *arg, const struct unknown_shard *u)
{
    struct unknown_shards *all = arg;

    if (all->count++ == 0)
        all->first = *u;
    all->bytes += u->bytes;
}

static struct unknown_shards count_unknown(struct controller *controller)
{
    struct unknown_shards all = {0};

    if (controller_is_active(controller))
        shard_sets_each_unknown(controller, add_unknown, &all);
    return all;
}

/* ---- findings ---- */

static void say_examples(char *text, const struct stats_examples *examples)
{
    for (uint32_t i = 0; i < examples->count; i++)
        finding_say(text, "%s", examples->first[i]);
}

static void advise(const struct cluster_check *check, struct finding *f, const struct stats_examples *examples)
{
    for (uint32_t i = 0; i < examples->count; i++)
        finding_advise(check->out, f, examples->first[i]);
}

static void say_blocked(char *text, const struct coding_stats *stats)
{
    if (stats->blocked_shards > 0)
        finding_say(text, "%s an operator.", phrase_count(stats->blocked_shards, "shard needs", "shards need").text);
}

static void check_unreadable(const struct cluster_check *check, const struct coding_stats *stats)
{
    struct finding f = finding_of(FINDING_UNREADABLE, SEVERITY_UNREADABLE, "");

    if (stats->all.unreadable == 0)
        return;
    finding_say(f.what, "%s too few shards, so some blobs cannot be read.",
                phrase_count(stats->all.unreadable, "coded volume has", "coded volumes have").text);
    say_examples(f.what, &stats->unreadable);
    finding_say(f.advice,
                "Start the servers of the offline shards, or return their disks. `dfs ec status ID` lists the shards of a volume.");
    findings_add(check->out, &f);
}

static void check_degraded(const struct cluster_check *check, const struct coding_stats *stats)
{
    struct finding f = finding_of(FINDING_FEW_SHARDS, SEVERITY_AT_RISK, "");
    struct reporter doing = finding_reporter(f.doing, check->now_s);

    if (stats->all.degraded == 0)
        return;
    finding_say(f.what, "%s missing shards, and %s read from the others.",
                phrase_count(stats->all.degraded, "coded volume has", "coded volumes have").text,
                stats->all.degraded == 1 ? "is" : "are");
    say_blocked(f.what, stats);
    say_examples(f.what, &stats->missing);
    coding_counts_say_rebuilds(&stats->all, &doing);
    if (stats->delayed_shards > 0)
        finding_say(f.doing, "The rebuild of %s starts in %s, if still needed and a suitable directory exists. To start it now: %s",
                    phrase_count(stats->delayed_shards, "shard", "shards").text,
                    phrase_span(stats->due_s - min_u64(stats->due_s, check->now_s)).text,
                    advice_command("dfs cluster repair -now -master %s", check->monitor->self->address).text);
    advise(check, &f, &stats->blocked);
    findings_add(check->out, &f);
}

/* While shards are missing, their finding reports the work of the planner. */
static void check_placement(const struct cluster_check *check, const struct coding_stats *stats)
{
    const struct coding_counts *n = &stats->all;
    struct finding f =
        finding_of(FINDING_PLACEMENT, n->misplaced + stats->blocked_shards > 0 ? SEVERITY_AT_RISK : SEVERITY_FINE, "");
    struct reporter what = finding_reporter(f.what, check->now_s);

    if (n->degraded > 0 || n->misplaced + n->moving_shards + stats->blocked_shards == 0)
        return;
    if (n->misplaced > 0)
        finding_say(f.what, "%s a shard in a failure domain that has too many, or on the wrong type of disk.",
                    phrase_count(n->misplaced, "coded volume has", "coded volumes have").text);
    coding_counts_say_rebuilds(n, &what);
    say_blocked(f.what, stats);
    advise(check, &f, &stats->blocked);
    findings_add(check->out, &f);
}

/* Only a note: a volume is as safe as before until its new form is verified. */
static void check_transcodes(const struct cluster_check *check, const struct coding_stats *stats)
{
    struct finding f = finding_of(FINDING_CONVERSION, SEVERITY_FINE, "");
    struct reporter what = finding_reporter(f.what, check->now_s);

    coding_counts_say_progress(&stats->all, &what);
    if (f.what[0] == '\0')
        return;
    advise(check, &f, &stats->waits);
    findings_add(check->out, &f);
}

static void check_unknown(const struct cluster_check *check)
{
    const struct fsm *state = raft_cluster_fsm(check->monitor->raft);
    struct unknown_shards unknown = count_unknown(check->monitor->controller);
    struct finding f = finding_of(FINDING_UNKNOWN_SHARDS, SEVERITY_FINE, "");

    if (unknown.count == 0 || unknown.first.location == 0 || unknown.first.location > state->location_count)
        return;
    const char *server = state->locations[unknown.first.location - 1].server;

    finding_say(f.what, "%s with %s %s to no shard set that the masters know.", phrase_count(unknown.count, "shard", "shards").text,
                phrase_bytes(unknown.bytes).text, unknown.count == 1 ? "belongs" : "belong");
    finding_say(f.doing, "Such shards are kept, because a server that is offline may have a volume that needs them.");
    finding_say(f.advice, "Once all volume servers are up, list those of one server and remove them with -apply: %s",
                advice_command("dfs ec discard %s -master %s", server, check->monitor->self->address).text);
    findings_add(check->out, &f);
}

void check_coding(const struct cluster_check *check)
{
    const struct coding_stats *stats = coding_stats(check->monitor->coding);
    struct finding f = finding_of(FINDING_UNKNOWN, SEVERITY_AT_RISK, check->monitor->self->address);

    check_unknown(check);
    if (stats != NULL) {
        check_unreadable(check, stats);
        check_degraded(check, stats);
        check_placement(check, stats);
        check_transcodes(check, stats);
    } else if (check->stats != NULL && raft_cluster_fsm(check->monitor->raft)->shards.count > 0) {
        finding_say(f.what, "%s has just become the leader, and is still counting the shards.", check->monitor->self->address);
        findings_add(check->out, &f);
    }
}

/* ---- status ---- */

bool coding_needs_operator(const struct coding *c)
{
    return coding_stats(c) != NULL && coding_stats(c)->all.unreadable + coding_stats(c)->blocked_shards > 0;
}

void coding_say_summary(const struct coding *c, const struct reporter *reporter)
{
    if (coding_stats(c) != NULL)
        coding_counts_say_summary(&coding_stats(c)->all, reporter);
}

void coding_status_json(const struct coding *c, struct jsonw *w)
{
    if (coding_stats(c) != NULL)
        coding_counts_json(&coding_stats(c)->all, w);
}

void coding_status_page(const struct monitor *monitor, struct text_buffer *out)
{
    const struct coding_stats *stats = coding_stats(monitor->coding);
    struct reporter reporter = {loop_wall_s(monitor->loop), say_in_html, out};

    if (stats == NULL || stats->all.volumes + stats->all.unsettled == 0)
        return;
    text_printf(out, "<section id='coding'><h2>Erasure coding</h2>");
    coding_counts_say_summary(&stats->all, &reporter);
    coding_counts_say_progress(&stats->all, &reporter);
    coding_counts_say_rebuilds(&stats->all, &reporter);
    text_printf(out, "</section>\n");
}

void coding_metrics(const struct monitor *monitor, struct text_buffer *out)
{
    const struct coding_stats *stats = coding_stats(monitor->coding);
    struct metric_family f;

    if (stats == NULL)
        return;
    const struct coding_counts *n = &stats->all;

    f = metric_family(out, METRIC_GAUGE, "dfs_master_coded_volumes", "Volumes, by the state of their erasure coding.");
    metric_put(f, LABELS("state", "coded"), n->volumes);
    metric_put(f, LABELS("state", "encoding"), n->encoding);
    metric_put(f, LABELS("state", "decoding"), n->decoding);
    metric_put(f, LABELS("state", "waiting"), n->waiting);
    metric_put(f, LABELS("state", "degraded"), n->degraded);
    metric_put(f, LABELS("state", "unreadable"), n->unreadable);
    metric_put(f, LABELS("state", "misplaced"), n->misplaced);
    metric_put(f, LABELS("state", "corrupt"), n->corrupt);
    f = metric_family(out, METRIC_GAUGE, "dfs_master_shards", "Shards that need attention, by state.");
    metric_put(f, LABELS("state", "missing"), n->missing_shards);
    metric_put(f, LABELS("state", "rebuilding"), n->rebuilding_shards);
    metric_put(f, LABELS("state", "moving"), n->moving_shards);
    metric_put(f, LABELS("state", "blocked"), stats->blocked_shards);
    metric_put(f, LABELS("state", "unknown"), count_unknown(monitor->controller).count);
    metric_put_gauge(out, "dfs_master_shard_bytes", "Bytes of all shards that the log lists.", n->shard_bytes);
    f = metric_family(out, METRIC_GAUGE, "dfs_master_coding_saved_bytes",
                      "Space that coded volumes save, compared with their replication.");
    metric_put_double(f, NULL, (double)n->saved_bytes);
    f = metric_family(out, METRIC_GAUGE, "dfs_master_coding_spare_domains",
                      "Failure domains that may still fail; -1 if a coded volume is unreadable.");
    if (n->volumes > 0)
        metric_put_double(f, NULL, n->spare_domains);
}
