/* Words the problems of partitions that all services share. */
#include "master/health/partition_status.h"

#include <stdio.h>

#include "master/base/registers.h"
#include "master/health/holder_wait.h"
#include "master/health/open_findings.h"
#include "master/health/vdisk_health.h"
#include "master/raft/members.h"
#include "master/sets/node_health.h"
#include "net/auth/allowlist.h"
#include "net/auth/gate.h"
#include "net/cluster/index_limits.h"
#include "net/health/advice.h"
#include "net/health/events.h"
#include "net/keyring.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"

#define OPEN_GRACE_S 86400u

/* A partition is without a holder for a moment whenever it is created, handed over or taken over. */
#define UNHELD_SHOWN_MS     3000u
#define NEARLY_FULL_PERCENT 80u

void worst_partitions_add(struct worst_partitions *w, const struct partition_status *p)
{
    const struct journal_report *report = &p->view.report;

    w->exists[p->index] = true;
    if (report->fs.lost_partition < S3_PARTITIONS_LISTED_MAX)
        w->is_reported_lost[report->fs.lost_partition] = true;
    w->held_count += p->is_held;
    w->unheld_count += !p->is_held;
    w->waiting_count += p->is_held && p->is_waiting;
    w->overdue_count += p->is_held && report->common.overdue_ms != 0;
    w->nearly_full_count += report->common.index_percent >= NEARLY_FULL_PERCENT;
    if (!p->is_held && w->unheld.view.reg.holder == 0)
        w->unheld = *p;
    if (report->waiting_ms > w->waiting.view.report.waiting_ms)
        w->waiting = *p;
    if (report->common.overdue_ms > w->overdue.view.report.common.overdue_ms)
        w->overdue = *p;
    if (report->common.unreadable_tables > w->unreadable.view.report.common.unreadable_tables)
        w->unreadable = *p;
    if (report->common.index_percent > w->fullest.view.report.common.index_percent)
        w->fullest = *p;
}

/* ---- findings ---- */

void partition_say_others(const struct service_wording *words, uint32_t all, struct finding *f)
{
    if (all > 1)
        finding_say(f->what, "The same is true of %s.", phrase_count(all - 1, words->other, words->others).text);
}

/* Partition 0 is created first.  A holder's report may be older than a rebuild, so the register must be missing too. */
static void check_lost(const struct cluster_check *check, const struct service_wording *words, const struct worst_partitions *w)
{
    struct finding f = finding_of(words->lost_kind, SEVERITY_UNREADABLE, "");
    const char *prefix = partition_prefix(words->journal_kind);
    uint32_t index = 0;

    while (index < S3_PARTITIONS_LISTED_MAX && (w->exists[index] || (index != 0 && !w->is_reported_lost[index])))
        index++;
    if (index == S3_PARTITIONS_LISTED_MAX)
        return;
    finding_say(f.what, "The masters have lost the register of the partition '%s%u', so %s %s are unavailable.", prefix, index,
                index == 0 ? "all" : "its", words->contents);
    finding_say(f.advice, "Start all volume servers, stop the gateways, and recover it: %s",
                advice_command("dfs journal rebuild -master %s", check->monitor->self->address).text);
    finding_say(f.advice, "If that does not find it, restore a backup, or give it up with `dfs journal accept %s%u`.", prefix,
                index);
    findings_add(check->out, &f);
}

/* A service whose gateways were all stopped is only a note. */
static void report_unserved(const struct cluster_check *check, const struct service_wording *words,
                            const struct worst_partitions *w)
{
    const struct journal_register *reg = &w->unheld.view.reg;
    bool was_stopped = w->held_count == 0 && reg->holder == 0;
    struct finding f = finding_of(words->unserved_kind, was_stopped ? SEVERITY_FINE : SEVERITY_AT_RISK, "");

    f.affects_clients = was_stopped;
    if (w->held_count == 0) {
        finding_say(f.what, "%s", words->no_gateway);
        if (!node_health_advise_on_gateway(check->monitor->topology, words->gateway, NULL, &f))
            finding_say(f.advice, "%s", words->start_advice);
    } else {
        finding_say(f.what, "%s has no holder.", words->subject_of(&w->unheld).text);
        partition_say_others(words, w->unheld_count, &f);
        finding_say(f.advice, "The logs of the running gateways say why none of them can take the partition.");
    }
    if (reg->holder != 0 && reg->address[0] != '\0')
        finding_say(f.what, "The last holder, %.100s, has stopped or cannot reach the masters.", reg->address);
    if (reg->holder != 0)
        finding_follows_host(&f, FAULT_DOWN, reg->address);
    finding_say(f.doing, "%s", words->while_unheld);
    findings_add(check->out, &f);
}

static void report_unreadable(const struct cluster_check *check, const struct service_wording *words,
                              const struct partition_status *p)
{
    struct finding f = finding_of(FINDING_CORRUPT, SEVERITY_UNREADABLE, "");

    f.follows = FAULT_DOWN | FAULT_DISK;
    finding_say(f.what, "%s cannot read %s of names from any replica, so some or all requests fail.", words->subject_of(p).text,
                phrase_count(p->view.report.common.unreadable_tables, "table", "tables").text);
    finding_say(f.advice,
                "The log of its holder, %.100s, has the file ids. If a server with another replica is down, start it. If there is "
                "none, restore a backup (docs/backup.md).",
                p->view.reg.address);
    findings_add(check->out, &f);
}

static void report_waiting(const struct cluster_check *check, const struct service_wording *words, const struct worst_partitions *w)
{
    const struct partition_status *p = &w->waiting;
    const struct journal_report *report = &p->view.report;
    struct finding f = finding_of(words->waiting_kind, SEVERITY_AT_RISK, "");

    holder_wait_say(words->subject_of(p).text, p->view.reg.address, report, &f);
    if (w->waiting_count > 1)
        finding_say(f.what, "%s waiting too.", phrase_count(w->waiting_count - 1, "other is", "others are").text);
    if (strncmp(report->waiting, JOURNAL_WAIT_FULL, strlen(JOURNAL_WAIT_FULL)) == 0) {
        finding_say(f.doing, "%s", words->while_full);
        finding_say(f.advice, "%s", words->space_advice);
    } else {
        finding_say(f.doing, "%s", words->while_waiting);
    }
    findings_add(check->out, &f);
}

static void report_overdue(const struct cluster_check *check, const struct service_wording *words, const struct worst_partitions *w)
{
    const struct partition_status *p = &w->overdue;
    struct finding f = finding_of(words->sweep_kind, SEVERITY_FINE, "");

    finding_say(f.what, "%s is %s behind with the sweep of its trash, so expired %s still take space.", words->subject_of(p).text,
                phrase_span(p->view.report.common.overdue_ms / 1000).text, words->contents);
    if (w->overdue_count > 1)
        finding_say(f.what, "%s behind too.", phrase_count(w->overdue_count - 1, "other is", "others are").text);
    finding_say(f.doing, "Its holder, %.100s, is catching up.", p->view.reg.address);
    finding_say(f.advice, "If the delay grows, read that gateway's log, or add a gateway.");
    findings_add(check->out, &f);
}

static void report_nearly_full(const struct cluster_check *check, const struct service_wording *words,
                               const struct worst_partitions *w)
{
    const struct partition_status *p = &w->fullest;
    struct finding f = finding_of(FINDING_INDEX_FULL, SEVERITY_AT_RISK, "");
    uint32_t percent = p->view.report.common.index_percent;

    finding_say(f.what, "%s has used %u %% of the capacity of its index.", words->subject_of(p).text, percent);
    if (w->nearly_full_count > 1)
        finding_say(f.what, "%s nearly full too.", phrase_count(w->nearly_full_count - 1, "other is", "others are").text);
    finding_say(f.doing, "%s. Reads and deletes go on.", percent < 100 ? "At 100 % it rejects new names" : "It rejects new names");
    if (words->journal_kind == JOURNAL_KIND_MAP)
        finding_say(f.doing, "From %u %% on, deleted objects may bypass the trash.", LARGE_TRASH_PERCENT);
    finding_say(f.advice,
                "Delete %s and remove them from the trash with `dfs purge`, or store new ones elsewhere (docs/limits.md).",
                words->contents);
    findings_add(check->out, &f);
}

uint64_t check_partitions(const struct cluster_check *check, const struct service_wording *words, const struct worst_partitions *w,
                          uint64_t unheld_since_ms)
{
    uint64_t now_ms = clock_mono_ms();
    uint64_t since_ms = unheld_since_ms != 0 ? unheld_since_ms : now_ms;
    bool is_cause_known = check_open_failures(check, words->journal_kind, words->unserved_kind) || !w->exists[0];

    check_lost(check, words, w);
    if (w->unheld_count > 0 && now_ms >= since_ms + UNHELD_SHOWN_MS && !is_cause_known)
        report_unserved(check, words, w);
    if (w->unreadable.view.report.common.unreadable_tables > 0)
        report_unreadable(check, words, &w->unreadable);
    if (w->waiting_count > 0)
        report_waiting(check, words, w);
    if (w->nearly_full_count > 0)
        report_nearly_full(check, words, w);
    if (w->overdue_count > 0)
        report_overdue(check, words, w);
    return w->unheld_count > 0 ? since_ms : 0;
}

/* ---- open ports ---- */

/* A server that is known by a loopback address may still listen on others, but only the server itself knows that. */
static bool is_exposed(const struct monitor *monitor)
{
    bool exposed = monitor->gate->o.http_exposed || monitor->gate->o.grpc_exposed;
    struct addr addr;

    for (const struct data_node *n = monitor->topology->nodes; n != NULL && !exposed; n = n->next)
        exposed = n->up && addr_parse(bytes_str(n->url), &addr) == 0 && !addr_text_is_loopback(addr.host);
    return exposed;
}

/* What open ports allow without a cluster key.  NULL if the cluster has only blobs, whose clients need those ports. */
static const char *harm_of_open_ports(const struct findings *all)
{
    if (all->s3.partitions > 0)
        return "read every object and create an admin key";
    if (all->fs.partitions > 0)
        return "read every file and create a key for any file system";
    return all->vdisks.count > 0 ? "read and overwrite every disk" : NULL;
}

static void check_keyless(const struct cluster_check *check)
{
    struct finding f = finding_of(FINDING_SECURITY, SEVERITY_FINE, "");
    const struct data_node *first = NULL;
    uint32_t count = 0;

    if (is_exposed(check->monitor) && !gate_is_restricted(check->monitor->gate)) {
        finding_say(f.what, "Blobs and SeaweedFS's calls are open to %s.",
                    allowlist_reach(ALLOWLIST_OF_MASTER) == ALLOWLIST_EVERYBODY ? "every address" : "the private networks");
        finding_say(f.advice, "To restrict them, set -whiteList on the masters.");
    }
    TOPOLOGY_FOREACH_NODE (n, check->monitor->topology)
        if (data_node_lacks_key(n) && count++ == 0)
            first = n;
    if (first != NULL) {
        finding_say(f.what, "%u volume server%s of dfs, such as %s, lack%s the cluster key.", count, count == 1 ? "" : "s",
                    first->url, count == 1 ? "s" : "");
        finding_say(f.what, "Such a server stores only blobs, and replicates them as one of SeaweedFS does.");
        finding_say(f.advice, "%s", JOIN_SERVER_ADVICE);
    }
    if (f.what[0] != '\0')
        findings_add(check->out, &f);
}

/* A day passes before it counts, because an upgrade waits for a healthy status after each node. */
static void check_optional_key(const struct cluster_check *check)
{
    const struct fsm_machines *list = &raft_cluster_fsm(check->monitor->raft)->machines;
    const char *harm = is_exposed(check->monitor) ? harm_of_open_ports(check->out) : NULL;
    uint64_t now_s = loop_wall_s(check->monitor->loop), since_s = now_s;

    for (uint32_t i = 0; i < list->count; i++)
        if (list->all[i].removed_s == 0)
            since_s = min_u64(since_s, list->all[i].joined_s);
    struct finding f =
        finding_of(FINDING_SECURITY, harm != NULL && now_s >= since_s + OPEN_GRACE_S ? SEVERITY_AT_RISK : SEVERITY_FINE, "");

    finding_say(f.what, "The cluster is open, because its generated key is still optional.");
    if (harm != NULL)
        finding_say(f.what, "Whoever reaches its ports from another machine can %s.", harm);
    if (harm != NULL && f.severity == SEVERITY_FINE)
        finding_say(f.doing, "From %s on, this counts as a problem.", phrase_time(since_s + OPEN_GRACE_S).text);
    finding_say(f.advice, "Run `dfs key enforce` on the machine of a master (docs/upgrading.md).");
    findings_add(check->out, &f);
}

static void check_allowlists(const struct cluster_check *check)
{
    const struct raft_view *view = raft_view(check->monitor->raft);
    struct finding f = finding_of(FINDING_SECURITY, SEVERITY_FINE, "");

    for (const struct raft_member *m = view->members; m < view->members + view->member_count; m++)
        if (m->has_other_allowlist)
            finding_say(f.what, "The master %s has an allowlist of its own, which is not the cluster's.",
                        master_name(m->address).text);
    if (f.what[0] == '\0')
        return;
    finding_say(f.doing, "The cluster takes the list that most masters have, or, while all are up, the only one that any has.");
    finding_say(f.advice, "Give all masters the same whiteList in dfs.ini, and send them SIGHUP.");
    findings_add(check->out, &f);
}

void check_open_ports(const struct cluster_check *check)
{
    check_allowlists(check);
    if (gate_admits_keyless()) {
        check_keyless(check);
        return;
    }
    if (keyring_is_generated()) {
        check_optional_key(check);
        return;
    }
    struct finding f = finding_of(FINDING_SECURITY, SEVERITY_FINE, "");
    bool gives_anyone_tokens = check->monitor->gate->o.http_exposed && !gate_is_restricted(check->monitor->gate);
    const char *harm = harm_of_open_ports(check->out);

    if (harm == NULL || !is_exposed(check->monitor) || (gate_enforces_all_keys() && !gives_anyone_tokens))
        return;
    finding_say(f.what,
                "The ports of the masters and volume servers are open to other hosts without %s. Whoever reaches them can %s.",
                gate_enforces_all_keys() ? "an allowlist for tokens" : "keys",
                keyring_enforced() ? "store files, and read or delete any blob whose id they know" : harm);
    finding_say(f.advice, "Enforce the keys of `dfs key new` and set -whiteList (docs/security.md), or block these ports.");
    if (check->out->s3.partitions > 0)
        finding_say(f.advice, "A single node can open only S3, with -s3.ip.bind=0.0.0.0 in place of -ip.");
    findings_add(check->out, &f);
}

/* ---- the page ---- */

const char *partition_row_state(const struct raft_cluster *raft, const struct partition_status *p, struct table_row *row,
                                char out[VDISK_STATE_MAX])
{
    const struct journal_report *report = &p->view.report;
    bool needs_rebuild = fsm_journals_need_rebuild(&raft_cluster_fsm(raft)->journals);
    bool is_stalled = p->is_waiting || (!p->is_held && p->view.reg.holder != 0);

    row->severity = needs_rebuild ? SEVERITY_UNREADABLE : is_stalled ? SEVERITY_AT_RISK : SEVERITY_FINE;
    if (needs_rebuild)
        return "waiting for a rebuild";
    if (!p->is_held)
        return p->view.reg.holder == 0 ? "released" : "lease ended";
    if (!p->is_waiting)
        return report->common.overdue_ms != 0 ? "held, sweep overdue" : "held";
    snprintf(out, VDISK_STATE_MAX, "waiting for %s: %s", phrase_span(report->waiting_ms / 1000).text, report->waiting);
    return out;
}
