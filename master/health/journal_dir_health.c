/* Reports journals that have left the SSDs or lost their records there, and data on SSDs that does not belong there.  The volume
 * servers report the state of each journal directory themselves. */
#include "master/health/journal_dir_health.h"

#include "master/base/registers.h"
#include "master/health/absent_dirs.h"
#include "master/health/vdisk_health.h"
#include "master/journals/registry.h"
#include "master/journals/root_watch.h"
#include "master/lookup/lookup.h"
#include "master/policy/policy.h"
#include "master/repair/accept.h"
#include "net/health/advice.h"

struct journal_tally {
    uint32_t on_ssd, left_ssd; /* of those that have a live holder */
    uint32_t without_records, without_root;
    const char *without_records_name; /* of one of the former; valid for the current step of the loop */
    uint32_t lost_volume;             /* that it needs */
};

static bool is_absent(struct topology *t, uint32_t volume_id)
{
    return topology_find(t, volume_id) == NULL;
}

uint32_t journal_lost_tail_volume(struct monitor *monitor, const struct journal_view *view)
{
    const struct journal_report *report = &view->report;
    struct root_facts root = root_watch_facts(monitor->journals, &view->reg);

    if (view->reg.name[0] == '\0' || journal_view_is_served(view))
        return 0;
    if (report->awaited_volume != 0 && report->waiting_ms >= JOURNAL_WAIT_SHOWN_MS &&
        is_absent(monitor->topology, report->awaited_volume))
        return report->awaited_volume;
    for (uint32_t i = 0; i < root.tail_volume_count; i++)
        if (is_absent(monitor->topology, root.tail_volumes[i]))
            return root.tail_volumes[i];
    return 0;
}

static void count_journals(struct monitor *monitor, struct journal_tally *out)
{
    const struct fsm_journals *j = registers_of(monitor->raft);
    struct journal_view view;

    *out = (struct journal_tally){0};
    for (uint32_t i = 0; i < j->count; i++) {
        const struct journal_register *reg = &j->all[i].reg;

        registry_view(monitor->journals, reg, &view);
        uint32_t lost_volume = journal_lost_tail_volume(monitor, &view);

        out->on_ssd += view.report.is_on_ssd;
        out->left_ssd += view.report.has_left_ssd;
        if (lost_volume != 0) {
            out->without_records++;
            out->without_records_name = reg->name;
            out->lost_volume = lost_volume;
        }
        if (reg->name[0] != '\0' && root_watch_facts(monitor->journals, reg).state == ROOT_MISSING)
            out->without_root++;
    }
}

bool journals_may_lack_records(struct monitor *monitor)
{
    struct journal_tally tally;

    if (registry_needs_rebuild(monitor->journals))
        return true;
    count_journals(monitor, &tally);
    return tally.without_records > 0 || tally.without_root > 0;
}

/* Only a note, because no data is at risk, and a rolling restart that adds the option passes through this state. */
static void report_left(const struct cluster_check *check, uint32_t journals)
{
    struct finding f = finding_of(FINDING_JOURNAL_DIR, SEVERITY_FINE, "");
    uint32_t usable = 0;

    TOPOLOGY_FOREACH_NODE (n, check->monitor->topology)
        usable += data_node_free_slots_on(n, DISK_TYPE_JOURNAL) > 0;
    if (usable >= check->monitor->topology->nodes_up) /* otherwise the option is missing somewhere, or an SSD is at fault */
        f.follows = FAULT_DOWN | FAULT_EXCLUDED;
    finding_say(f.what, "Small writes are slower, because %s the data directories instead of the SSDs.",
                phrase_count(journals, "journal uses", "journals use").text);
    finding_say(f.what, "The -journalDir is usable on %u of %s.", usable,
                phrase_count(check->monitor->topology->nodes_up, "volume server", "volume servers").text);
    finding_say(f.doing, "They return by themselves when each replica can be on an SSD, unless the cluster is nearly full.");
    findings_add(check->out, &f);
}

static struct advice_command accept_command(const struct cluster_check *check)
{
    return advice_command("dfs journal accept -all -force -master %s", check->monitor->self->address);
}

/* The masters' state is usually on the same SSDs, and a plain rebuild fails without the volumes that were there. */
static void report_rebuild(const struct cluster_check *check)
{
    struct finding f = finding_of(FINDING_JOURNAL_DIR, SEVERITY_AT_RISK, "");

    finding_say(f.what,
                "If every -journalDir was lost or rolled back with the masters' state, about the last minute of writes is lost.");
    finding_say(f.advice, "Mount any SSD that still has them, and restart its server.");
    if (may_advise_giving_up(check, &f)) {
        finding_say(f.advice, "If none has, rebuild without them: %s",
                    advice_command("dfs journal rebuild -force -master %s", check->monitor->self->address).text);
        finding_say(f.advice, "Then give them up: %s", accept_command(check).text);
    }
    findings_add(check->out, &f);
}

static bool has_only_empty_journal_dirs(const struct topology *t)
{
    struct topology_sums sums;

    topology_sums_on(t, DISK_TYPE_JOURNAL, &sums);
    return sums.max_volumes > 0 && sums.volumes == 0;
}

static void report_lost_records(const struct cluster_check *check, const struct journal_tally *t)
{
    struct finding f = finding_of(FINDING_JOURNAL_DIR, SEVERITY_UNREADABLE, "");

    finding_say(f.what, "The journal '%s' cannot be opened, because its latest writes are in volume %u, which no server has.",
                t->without_records_name, t->lost_volume);
    if (t->without_records > 1)
        finding_say(f.what, "The same is true of %s.",
                    phrase_count(t->without_records - 1, "other journal", "other journals").text);
    finding_say(f.advice, "Bring back a disk with that volume.");
    if (may_advise_giving_up(check, &f))
        finding_say(f.advice,
                    "If it was in -journalDir and all those SSDs are lost or rolled back, stop the guests and mounts, and give up "
                    "about the last minute of writes: %s",
                    accept_command(check).text);
    findings_add(check->out, &f);
}

static bool has_journal_dirs(const struct topology *t)
{
    struct topology_sums sums;

    topology_sums_on(t, DISK_TYPE_JOURNAL, &sums);
    return sums.max_volumes > 0;
}

static int has_data_on_hdd(struct volume_layout *l, void *)
{
    enum collection_role role = volume_layout_role(l);

    return l->disk_type == DISK_TYPE_HDD && l->volume_count > 0 && role != COLLECTION_USER && role != COLLECTION_JOURNAL_LOG;
}

static void check_log_policy(const struct cluster_check *check)
{
    const char *log = registers_of(check->monitor->raft)->log_collection;
    const struct collection_policy *policy = policy_find(check->monitor->policies, log);
    struct finding f = finding_of(FINDING_JOURNAL_DIR, SEVERITY_FINE, "");

    if (log[0] == '\0' || !policy_sets(policy, POLICY_DISK) || policy->disk[0] == '\0')
        return;
    if (volume_layout_each(check->monitor->topology, has_data_on_hdd, NULL) == 0)
        return;
    finding_say(f.what,
                "A policy keeps collection '%s' on disks of type '%s'. If those are full, writes stop. If all of them are lost, so "
                "is every virtual disk, bucket and file system, because that collection has their roots.",
                log, policy->disk);
    finding_say(f.advice, "Use -journalDir instead (docs/deployment.md). First move the collection back: %s",
                advice_command("dfs collection set -master %s -disk hdd %s", check->monitor->self->address, log).text);
    findings_add(check->out, &f);
}

/* The operator may have named a former data directory. */
static int check_foreign_volumes(struct volume_layout *l, void *findings)
{
    if (l->disk_type != DISK_TYPE_JOURNAL || l->volume_count == 0 || volume_layout_role(l) == COLLECTION_JOURNAL_LOG)
        return 0;
    struct finding f = finding_of(FINDING_JOURNAL_DIR, SEVERITY_FINE, "");

    finding_say(f.what, "A -journalDir holds volumes of collection '%s', which accept no new blobs there.", l->collection);
    finding_say(f.advice, "Put that directory back into -dir, and give -journalDir an empty one.");
    findings_add(findings, &f);
    return 1;
}

/* While a server is down or starting, or reports a fault of its journal directory, no advice may give up records that it has. */
static bool knows_all_volumes(const struct cluster_check *check)
{
    return check->out->of_kind[FINDING_SERVER_DOWN] == 0 && !journal_dirs_have_fault(check->monitor->topology) &&
           check->monitor->topology->nodes_loading == 0 && !lookup_starting(check->monitor->lookups);
}

bool journal_dirs_may_be_lost(const struct cluster_check *check)
{
    return has_journal_dirs(check->monitor->topology) && knows_all_volumes(check) &&
           !registry_needs_rebuild(check->monitor->journals);
}

void check_journal_dirs(const struct cluster_check *check)
{
    struct journal_tally tally;
    bool may_give_up = knows_all_volumes(check);

    if (fsm_journals_need_rebuild(registers_of(check->monitor->raft)) && may_give_up &&
        has_only_empty_journal_dirs(check->monitor->topology))
        report_rebuild(check);
    if (!fsm_journals_enabled(registers_of(check->monitor->raft)))
        return;
    count_journals(check->monitor, &tally);
    if (tally.left_ssd > 0)
        report_left(check, tally.left_ssd);
    /* Outdated registers name old roots, so nothing may be given up before they are rebuilt. */
    may_give_up &= !registry_needs_rebuild(check->monitor->journals);
    may_give_up &= tally.without_root == 0 || !has_journal_dirs(check->monitor->topology);
    if (may_give_up && tally.without_records > 0)
        report_lost_records(check, &tally);
    check_log_policy(check);
    volume_layout_each(check->monitor->topology, check_foreign_volumes, check->out);
}

void journal_dir_metrics(struct monitor *monitor, struct text_buffer *out)
{
    struct metric_family f = metric_family(out, METRIC_GAUGE, "dfs_cluster_ssd_journals",
                                           "Open journals that use -journalDir, and those that should but cannot.");
    struct journal_tally tally;

    count_journals(monitor, &tally);
    metric_put(f, LABELS("state", "active"), tally.on_ssd);
    metric_put(f, LABELS("state", "fallback"), tally.left_ssd);
}
