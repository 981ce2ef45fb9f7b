/* Turns the registers of the service `fs` into a summary, findings, metrics and a table. */
#include "master/health/fs_health.h"

#include <inttypes.h>
#include <stdio.h>

#include "master/health/health.h"
#include "master/health/partition_status.h"
#include "master/journals/journals.h"
#include "needle/check.h"
#include "net/health/advice.h"

#define PARTITIONS_EACH(journals, p) for (uint32_t cursor = 0; partition_status_next((journals), JOURNAL_KIND_FS, &cursor, (p));)

struct survey {
    struct worst_partitions worst;
    struct partition_status full, with_full_subvolumes;
};

static bool has_file_system(const struct partition_status *p)
{
    const struct fs_report *r = &p->view.report.fs;

    return p->index != 0 && r->is_counted && !r->is_removed && r->name[0] != '\0';
}

/* Partition 0 has no usage to wait for. */
static bool is_counted(const struct partition_status *p)
{
    return p->index == 0 || p->view.report.fs.is_counted;
}

/* The beginning of a sentence about the partition. */
static struct partition_subject subject_of(const struct partition_status *p)
{
    struct partition_subject s = {.text = "The list of file systems (partition 'fs/0')"};

    if (has_file_system(p))
        snprintf(s.text, sizeof s.text, "The file system '%s'", p->view.report.fs.name);
    else if (p->index != 0)
        snprintf(s.text, sizeof s.text, "The file system in the partition 'fs/%u'", p->index);
    return s;
}

/* A subvolume, in the terms of a file system. */
struct subvolume_status {
    char name[2 * JOURNAL_NAME_MAX + 1]; /* NAME/DIR */
    struct fs_report usage;
};

static struct subvolume_status subvolume_at(const struct partition_status *p, uint32_t index)
{
    const struct subvolume_usage *u = &p->view.report.subvolumes.list[index];
    struct subvolume_status s = {
        .usage = {.bytes = u->bytes, .files = u->files, .quota_bytes = u->quota_bytes, .quota_files = u->quota_files}};

    snprintf(s.name, sizeof s.name, "%.127s/%.128s", p->view.report.fs.name, u->name);
    memcpy(s.usage.collection, u->collection, sizeof s.usage.collection);
    return s;
}

static void add_partition(struct fs_summary *s, struct survey *v, const struct partition_status *p)
{
    const struct journal_report *report = &p->view.report;
    struct fs_status fs = {.partition = p->index, .report = report->fs};

    s->partitions++;
    s->counted += is_counted(p);
    worst_partitions_add(&v->worst, p);
    if (!p->is_held)
        return;
    s->held++;
    s->waiting += p->is_waiting;
    s->overdue += report->common.overdue_ms != 0;
    /* The gateways send their heartbeats to the holder of partition 0, which thus also knows those that hold nothing. */
    s->gateways = (uint32_t)max_u64(max_u64(s->gateways, 1), p->index == 0 ? report->common.gateways : 0);
    if (!has_file_system(p))
        return;
    memcpy(fs.holder, p->view.reg.address, sizeof fs.holder);
    fs.pinned_bytes = report->usage.pinned_bytes;
    fs_summary_add(s, &fs);
    s->pinned += report->usage.pins != 0;
    if (fs_is_nearly_full(&report->fs))
        v->full = *p;
    if (report->fs.full_subvolumes > v->with_full_subvolumes.view.report.fs.full_subvolumes)
        v->with_full_subvolumes = *p;
}

/* ---- findings ---- */

static const struct service_wording wording = {
    .journal_kind = JOURNAL_KIND_FS,
    .gateway = OWN_FS,
    .lost_kind = FINDING_FS_LOST,
    .unserved_kind = FINDING_FS_UNSERVED,
    .waiting_kind = FINDING_FS_WAITING,
    .sweep_kind = FINDING_FS_SWEEP,
    .subject_of = subject_of,
    .other = "other file system",
    .others = "other file systems",
    .contents = "files",
    .no_gateway = "No gateway holds the file systems, so none can be used.",
    .start_advice = "Start a gateway with `dfs fs` or `dfs server -fs`.",
    .while_unheld = "Mounts wait, and continue when a gateway has taken over.",
    .while_waiting = "Mounts wait, and continue when the cause is gone.",
    .while_full = "Writes fail with ENOSPC until there is room. Files can still be read and removed.",
    .space_advice = "Add space, or remove files and then run `dfs purge fs://NAME`.",
};

static void advise_higher_quota(const struct cluster_check *check, const char *name, const struct fs_report *r, struct finding *f)
{
    const struct fs_report only_bytes = {.bytes = r->bytes, .quota_bytes = r->quota_bytes};
    struct advice_command command;
    char files[24];

    snprintf(files, sizeof files, "%" PRIu64, 2 * max_u64(r->quota_files, r->files));
    if (fs_is_nearly_full(&only_bytes))
        command = advice_command("dfs fs set -master %s -quota %s %s", check->monitor->self->address,
                                 advice_size(2 * max_u64(r->quota_bytes, r->bytes)).text, name);
    else
        command = advice_command("dfs fs set -master %s -files %s %s", check->monitor->self->address, files, name);
    if (check->out->s3.partitions != 0)
        finding_say(f->what, "The open uploads of its buckets count too, and `dfs fs info` shows them.");
    finding_say(f->advice, "Remove files, or raise the quota: %s", command.text);
}

static void report_full(const struct cluster_check *check, const struct partition_status *p)
{
    struct finding f = finding_of(FINDING_FS_QUOTA, SEVERITY_FINE, "");
    char usage[FS_SUMMARY_TEXT_MAX];

    f.affects_clients = true;
    finding_say(f.what, "%s has used at least %u %% of a quota (%s), and rejects what would exceed it.", subject_of(p).text,
                FS_FULL_PERCENT, fs_usage_describe(&p->view.report.fs, usage));
    partition_say_others(&wording, check->out->fs.full, &f);
    advise_higher_quota(check, p->view.report.fs.name, &p->view.report.fs, &f);
    findings_add(check->out, &f);
}

static void report_full_subvolumes(const struct cluster_check *check, const struct partition_status *p)
{
    struct finding f = finding_of(FINDING_FS_QUOTA, SEVERITY_FINE, "");
    struct subvolume_status fullest = subvolume_at(p, 0);

    finding_say(f.what, "%s has %s at %u %% of a quota or more.", subject_of(p).text,
                phrase_count(p->view.report.fs.full_subvolumes, "subvolume", "subvolumes").text, FS_FULL_PERCENT);
    if (fs_is_nearly_full(&fullest.usage)) { /* the list lags the count */
        finding_say(f.what, "The fullest is '%s'.", fullest.name);
        advise_higher_quota(check, fullest.name, &fullest.usage, &f);
    }
    finding_say(f.advice, "List their usage: %s",
                advice_command("dfs fs ls -master %s %s", check->monitor->self->address, p->view.report.fs.name).text);
    findings_add(check->out, &f);
}

void check_file_systems(const struct cluster_check *check, const struct fs_summary *before)
{
    struct fs_summary *s = &check->out->fs;
    struct partition_status p;
    struct survey v = {0};

    PARTITIONS_EACH (check->monitor->journals, &p)
        add_partition(s, &v, &p);
    if (s->partitions == 0)
        return;
    memcpy(s->collection, raft_cluster_fsm(check->monitor->raft)->journals.fs_collection, sizeof s->collection);
    if (registry_needs_rebuild(check->monitor->journals))
        return;
    s->unheld_since_ms = check_partitions(check, &wording, &v.worst, before->unheld_since_ms);
    if (s->full > 0)
        report_full(check, &v.full);
    if (v.with_full_subvolumes.view.report.fs.full_subvolumes > 0)
        report_full_subvolumes(check, &v.with_full_subvolumes);
}

/* ---- metrics ---- */

enum family { FAMILY_BYTES, FAMILY_FILES, FAMILY_MOUNTS };

/* The partition is a label because two names may look alike once their unprintable bytes are replaced. */
static void put_each(const struct journals *journals, struct metric_family f, enum family family)
{
    static const char *const kinds[] = {"live", "trash", "quota"};
    struct partition_status p;

    PARTITIONS_EACH (journals, &p) {
        const struct fs_report *r = &p.view.report.fs;
        const uint64_t values[][3] = {[FAMILY_BYTES] = {r->bytes, r->trash_bytes, r->quota_bytes},
                                      [FAMILY_FILES] = {r->files, r->trash_files, r->quota_files}};

        if (!has_file_system(&p))
            continue;
        if (family == FAMILY_MOUNTS) {
            metric_put(f, LABELS("fs", r->name, "partition", p.view.reg.name), r->mounts);
            continue;
        }
        size_t count = ARRAY_LEN(kinds) - (values[family][2] == 0); /* without a quota, a ratio to it has no result */

        for (size_t i = 0; i < count; i++)
            metric_put(f, LABELS("fs", r->name, "partition", p.view.reg.name, "kind", kinds[i]), values[family][i]);
    }
}

static void put_subvolumes(const struct journals *journals, struct metric_family f)
{
    struct partition_status p;

    PARTITIONS_EACH (journals, &p) {
        const struct fs_report *r = &p.view.report.fs;

        if (!has_file_system(&p))
            continue;
        metric_put(f, LABELS("fs", r->name, "partition", p.view.reg.name, "kind", "active"), r->subvolumes);
        metric_put(f, LABELS("fs", r->name, "partition", p.view.reg.name, "kind", "full"), r->full_subvolumes);
    }
}

static void put_pins(const struct journals *journals, struct metric_family f)
{
    struct partition_status p;

    PARTITIONS_EACH (journals, &p) {
        const struct fs_report *r = &p.view.report.fs;

        if (!has_file_system(&p))
            continue;
        metric_put(f, LABELS("fs", r->name, "partition", p.view.reg.name, "kind", "snapshot"), r->pins.snapshots);
        metric_put(f, LABELS("fs", r->name, "partition", p.view.reg.name, "kind", "claim"), r->pins.claims);
        metric_put(f, LABELS("fs", r->name, "partition", p.view.reg.name, "kind", "clone"), r->pins.clones);
    }
}

void fs_cluster_metrics(const struct monitor *monitor, struct text_buffer *out)
{
    const struct fs_summary *s = &health_findings(monitor)->fs;
    struct metric_family f;

    if (!master_leads(monitor->self) || s->partitions == 0)
        return;
    metric_put_gauge(out, "dfs_cluster_fs_gateways", "Gateways of file systems that are running.", s->gateways);
    f = metric_family(out, METRIC_GAUGE, "dfs_cluster_fs_partitions",
                      "Partitions of file systems, by whether a gateway holds them.");
    metric_put(f, LABELS("state", "held"), s->held);
    metric_put(f, LABELS("state", "unheld"), s->partitions - s->held);
    metric_put_gauge(out, "dfs_cluster_fs_partitions_waiting", "Partitions of file systems that are stalled.", s->waiting);
    metric_put_gauge(out, "dfs_cluster_fs_sweeps_overdue", "File systems whose sweep is over an hour behind.", s->overdue);
    metric_put_gauge(out, "dfs_cluster_file_systems_full", "File systems that have used nearly all of a quota.", s->full);
    if (s->counted == s->partitions) /* a partial count would look like a loss */
        metric_put_gauge(out, "dfs_cluster_file_systems", "File systems.", s->count);
    f = metric_family(out, METRIC_GAUGE, "dfs_cluster_fs_bytes", "The size of the files of a file system, for one replica.");
    put_each(monitor->journals, f, FAMILY_BYTES);
    put_each(monitor->journals, metric_family(out, METRIC_GAUGE, "dfs_cluster_fs_files", "The inodes of a file system."),
             FAMILY_FILES);
    put_each(monitor->journals, metric_family(out, METRIC_GAUGE, "dfs_cluster_fs_mounts", "The mounts of a file system."),
             FAMILY_MOUNTS);
    f = metric_family(out, METRIC_GAUGE, "dfs_cluster_fs_subvolumes",
                      "Subvolumes, and those that have used nearly all of a quota.");
    put_subvolumes(monitor->journals, f);
    f = metric_family(out, METRIC_GAUGE, "dfs_cluster_fs_snapshots", "Snapshots, read-only claims and unfinished clones.");
    put_pins(monitor->journals, f);
}

/* ---- the page ---- */

static const struct table_spec file_systems_spec = {
    "filesystems",
    "File systems",
    "Name, holder or state",
    VIEW_FILE_SYSTEMS,
    {{"File system", COLUMN_TEXT},
     {"State", COLUMN_STATE},
     {"Holder", COLUMN_TEXT},
     {"Mounts", COLUMN_COUNT},
     {"Files", COLUMN_COUNT},
     {"Size", COLUMN_BYTES},
     {"Trash", COLUMN_BYTES},
     {"Quota", COLUMN_TEXT},
     {"Collection", COLUMN_TEXT}},
};

static const char *quota_text(const struct fs_report *r, char out[FS_SUMMARY_TEXT_MAX])
{
    snprintf(out, FS_SUMMARY_TEXT_MAX, "%.40s%s%.40s", r->quota_bytes != 0 ? phrase_bytes(r->quota_bytes).text : "",
             r->quota_bytes != 0 && r->quota_files != 0 ? ", " : "", r->quota_files != 0 ? phrase_files(r->quota_files).text : "");
    return out;
}

void page_table_of_file_systems(const struct monitor *monitor, const struct view *view, struct table *out)
{
    struct partition_status p;

    if (health_findings(monitor)->fs.partitions == 0)
        return;
    table_init(out, &file_systems_spec, view);
    if (!master_leads(monitor->self))
        out->caveat = "Only the leader shows the names, sizes and mounts of file systems, waits and ended leases.";
    PARTITIONS_EACH (monitor->journals, &p) {
        const struct fs_report *r = &p.view.report.fs;
        char state[VDISK_STATE_MAX], quota[FS_SUMMARY_TEXT_MAX];
        struct table_row row = {
            .unmeasured = !has_file_system(&p),
            .cells = {{.text = has_file_system(&p) ? r->name : p.view.reg.name},
                      {0},
                      {.text = p.view.reg.address},
                      {.number = r->mounts},
                      {.number = r->files},
                      {.number = r->bytes},
                      {.number = r->trash_bytes},
                      {.text = quota_text(r, quota)},
                      {.text = r->collection}},
        };

        row.cells[1].text = partition_row_state(monitor->raft, &p, &row, state);
        if (has_file_system(&p) || !is_counted(&p) || row.severity != SEVERITY_FINE)
            table_offer(out, &row);
    }
}

static const struct table_spec subvolumes_spec = {
    .id = "subvolumes",
    .title = "Subvolumes",
    .hint = "Name or state",
    .choices = VIEW_SUBVOLUMES,
    .columns = {{"Subvolume", COLUMN_TEXT},
                {"State", COLUMN_STATE},
                {"Files", COLUMN_COUNT},
                {"Size", COLUMN_BYTES},
                {"Quota", COLUMN_TEXT},
                {"Collection", COLUMN_TEXT}},
};

static void offer_subvolume(struct table *table, struct subvolume_status s)
{
    bool is_full = fs_is_nearly_full(&s.usage);
    char quota[FS_SUMMARY_TEXT_MAX];
    struct table_row row = {
        .severity = is_full ? SEVERITY_AT_RISK : SEVERITY_FINE,
        .cells = {{.text = s.name},
                  {.text = is_full ? "nearly full" : "ok"},
                  {.number = s.usage.files},
                  {.number = s.usage.bytes},
                  {.text = quota_text(&s.usage, quota)},
                  {.text = s.usage.collection}},
    };

    table_offer(table, &row);
}

void page_table_of_subvolumes(const struct journals *journals, const struct view *view, struct table *out)
{
    struct partition_status p;

    PARTITIONS_EACH (journals, &p) {
        const struct journal_report *r = &p.view.report;

        if (!has_file_system(&p) || r->fs.subvolumes == 0)
            continue;
        if (out->spec == NULL)
            table_init(out, &subvolumes_spec, view);
        for (uint32_t i = 0; i < r->subvolumes.listed; i++)
            offer_subvolume(out, subvolume_at(&p, i));
        if (r->subvolumes.listed < r->fs.subvolumes)
            out->caveat = "There are more, because gateways report only the fullest. `dfs fs ls NAME` lists all of a file system.";
    }
}
