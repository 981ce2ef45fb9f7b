/* Turns the journal registers into findings, metrics and a table. */
#include "master/health/vdisk_health.h"

#include <stdio.h>

#include "master/base/registers.h"
#include "master/health/absent_dirs.h"
#include "master/health/health.h"
#include "master/health/holder_wait.h"
#include "master/health/journal_dir_health.h"
#include "master/health/open_findings.h"
#include "master/journals/journals.h"
#include "master/lookup/lookup.h"
#include "master/sets/node_health.h"
#include "needle/check.h"
#include "net/cluster/attachment.h"
#include "net/health/advice.h"
#include "net/health/events.h"
#include "net/sys/clock.h"

/* Sets *out to the next disk from the index *cursor on, including removed disks.  Returns false after the last. */
static bool next_disk(const struct monitor *monitor, uint32_t *cursor, struct vdisk_status *out)
{
    const struct fsm_journals *j = registers_of(monitor->raft);
    struct journal_view view;

    while (*cursor < j->count && j->all[*cursor].reg.kind != JOURNAL_KIND_DISK)
        ++*cursor;
    if (*cursor == j->count)
        return false;
    registry_view(monitor->journals, &j->all[(*cursor)++].reg, &view);
    memcpy(out->name, view.reg.name, sizeof out->name);
    snprintf(out->holder, sizeof out->holder, "%s", view.reg.address[0] != '\0' ? view.reg.address : "an unknown address");
    if (view.reg.holder == 0)
        out->holder[0] = '\0';
    out->lease_ended = master_leads(monitor->self) && view.reg.holder != 0 && view.lease_left_ms == 0;
    out->may_have_clients = out->lease_ended && !view.was_unused;
    out->report = view.report;
    out->report.usage = view.reg.usage;
    if (out->report.waiting_ms < JOURNAL_WAIT_SHOWN_MS) {
        out->report.waiting_ms = 0;
        out->report.waiting[0] = '\0';
    }
    return true;
}

/* ---- findings ---- */

static void report_rebuild(const struct cluster_check *check)
{
    const struct fsm_journals *j = registers_of(check->monitor->raft);
    struct finding f = finding_of(FINDING_VDISK_REBUILD, fsm_journals_enabled(j) ? SEVERITY_UNREADABLE : SEVERITY_AT_RISK, "");

    if (j->rebuilding)
        finding_say(f.what, "No virtual disk, bucket or file system is served, because the masters' list of journals is being "
                            "rebuilt.");
    else if (fsm_journals_enabled(j))
        finding_say(f.what, "No virtual disk, bucket or file system is served, because the masters' state was recovered or "
                            "restored and may be outdated.");
    else
        finding_say(f.what, "The masters' state was lost or restored, so it lacks the virtual disks, buckets and file "
                            "systems that the volumes may hold.");
    if (!j->rebuilding && check->monitor->journals->registry.evidence[0] != '\0')
        finding_say(f.what, "The evidence is that %s.", check->monitor->journals->registry.evidence);
    finding_say(f.advice, "%s: %s", j->rebuilding ? "If the rebuild was interrupted" : "When all volume servers are up",
                advice_command("dfs journal rebuild -master %s", check->monitor->self->address).text);
    findings_add(check->out, &f);
}

/* Nothing else reports a journal that no gateway is trying to open. */
static void check_roots(const struct cluster_check *check)
{
    const struct fsm_journals *j = registers_of(check->monitor->raft);
    const struct journal_register *example = NULL;
    struct finding f = finding_of(FINDING_VDISK_REBUILD, SEVERITY_UNREADABLE, "");
    uint32_t count = 0;

    for (uint32_t i = 0; i < j->count; i++) {
        const struct journal_register *reg = &j->all[i].reg;

        if (reg->name[0] != '\0' && lookup_is_gone(check->monitor->lookups, reg->root.volume_id)) {
            example = reg;
            count++;
        }
    }
    if (example == NULL)
        return;
    finding_say(f.what, "The %s '%s' cannot be opened, because its root was in volume %u, which is lost.",
                example->kind == JOURNAL_KIND_DISK ? "virtual disk" : "partition", example->name, example->root.volume_id);
    if (count > 1)
        finding_say(f.what, "The same is true of %s.",
                    phrase_count(count - 1, "other disk or partition", "other disks or partitions").text);
    finding_say(f.advice, "Bring the volume back, or restore a backup.");
    if (may_advise_giving_up(check, &f))
        finding_say(f.advice, "To give up all that has lost its root, stop the gateways and run: %s",
                    advice_command("dfs journal rebuild -force -master %s", check->monitor->self->address).text);
    findings_add(check->out, &f);
}

/* The list begins with the disk that has waited longest. */
static void report_waiting(const struct cluster_check *check)
{
    const struct vdisk_summary *s = &check->out->vdisks;
    const struct vdisk_status *disk = &s->list[0];
    struct finding f = finding_of(FINDING_VDISK_WAITING, SEVERITY_AT_RISK, "");
    char subject[sizeof disk->name + sizeof "The virtual disk ''"];

    (void)snprintf(subject, sizeof subject, "The virtual disk '%s'", disk->name);
    holder_wait_say(subject, disk->holder, &disk->report, &f);
    if (s->waiting > 1)
        finding_say(f.what, "%s waiting too.", phrase_count(s->waiting - 1, "other disk is", "other disks are").text);
    finding_say(f.doing, "Requests do not fail, and continue when the cause is gone.");
    findings_add(check->out, &f);
}

static bool lacks_records(struct monitor *monitor, const char *name)
{
    struct journal_view view;

    registry_view(monitor->journals, fsm_journals_find_name(registers_of(monitor->raft), name), &view);
    return journal_lost_tail_volume(monitor, &view) != 0;
}

/* The masters cannot tell a gateway that has stopped from one that cannot reach them.  Either way its clients are stalled. */
static void report_ended_lease(const struct cluster_check *check, const struct vdisk_status *disk)
{
    struct finding f = finding_of(FINDING_VDISK_LEASE, disk->may_have_clients ? SEVERITY_AT_RISK : SEVERITY_FINE, "");
    uint32_t others = check->out->vdisks.lease_ended - 1;
    bool needs_force = attachment_has_client(&fsm_journals_find_name(registers_of(check->monitor->raft), disk->name)->attachment);

    finding_follows_host(&f, FAULT_NODE, disk->holder);
    finding_say(f.what, "The holder of the virtual disk '%s', %.100s, has stopped or cannot reach the masters.", disk->name,
                disk->holder);
    if (disk->may_have_clients)
        finding_say(f.what, "Any client that it still has is stalled.");
    if (others > 0)
        finding_say(f.what, "The same is true of %s.", phrase_count(others, "other disk", "other disks").text);
    finding_say(f.doing, "Its lease has ended, so any gateway may take the disk over.");
    if (!node_health_advise_on_gateway(check->monitor->topology, OWN_NBD, disk->holder, &f))
        finding_say(f.advice, "Start that gateway, or fix its network.");
    if (!lacks_records(check->monitor, disk->name)) /* that command would wait for them */
        finding_say(f.advice, "If no client needs the disk: %s",
                    needs_force
                        ? advice_command("dfs nbd release -master %s %s -force", check->monitor->self->address, disk->name).text
                        : advice_command("dfs nbd release -master %s %s", check->monitor->self->address, disk->name).text);
    findings_add(check->out, &f);
}

/* A command that has discarded writes fences the gateway, because its guest may still have them in its caches. */
static void check_fences(const struct cluster_check *check)
{
    const struct fsm_journals *j = registers_of(check->monitor->raft);

    for (uint32_t i = 0; i < j->count; i++) {
        const struct journal_register *reg = &j->all[i].reg;

        if (reg->kind != JOURNAL_KIND_DISK || reg->name[0] == '\0' || attachment_is_active(&reg->attachment))
            continue;
        const struct gateway_name *g =
            gateway_list_all_fenced(&check->monitor->journals->registry.gateways, &reg->attachment, clock_mono_ms());

        if (g == NULL)
            continue;
        struct finding f = finding_of(FINDING_OTHER, SEVERITY_AT_RISK, "");

        finding_say(f.what, "No running gateway can open the virtual disk '%s', because it was taken from each of them.",
                    reg->name);
        finding_say(f.advice, "Stop the guest that used it, if that still runs, and then lift the fence: %s",
                    advice_command("dfs nbd migrate -master %s -to %s %s", check->monitor->self->address, g->text, reg->name).text);
        findings_add(check->out, &f);
    }
}

void check_vdisks(const struct cluster_check *check)
{
    struct vdisk_summary *s = &check->out->vdisks;
    struct vdisk_status disk, first_ended = {0};

    for (uint32_t cursor = 0; next_disk(check->monitor, &cursor, &disk);) {
        vdisk_summary_add(s, &disk);
        if (disk.name[0] != '\0' && disk.lease_ended &&
            (first_ended.name[0] == '\0' || (disk.may_have_clients && !first_ended.may_have_clients)))
            first_ended = disk;
    }
    if (registry_needs_rebuild(check->monitor->journals)) {
        report_rebuild(check);
        return;
    }
    check_roots(check);
    (void)check_open_failures(check, JOURNAL_KIND_DISK, FINDING_VDISK_WAITING);
    check_fences(check);
    if (s->waiting > 0)
        report_waiting(check);
    if (s->lease_ended > 0)
        report_ended_lease(check, &first_ended);
}

/* ---- metrics ---- */

static void put_usage(struct metric_family f, const char *disk, const struct journal_usage *usage)
{
    const struct {
        const char *kind;
        uint64_t bytes;
    } kinds[] = {
        {"size", usage->size_bytes}, {"live", usage->live_bytes}, {"stored", usage->stored_bytes}, {"pinned", usage->pinned_bytes}};

    for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
        metric_put(f, disk != NULL ? LABELS("disk", disk, "kind", kinds[i].kind) : LABELS("kind", kinds[i].kind), kinds[i].bytes);
}

void vdisk_metrics(const struct monitor *monitor, struct text_buffer *out)
{
    const struct vdisk_summary *s = &health_findings(monitor)->vdisks;
    struct vdisk_status disk;
    struct metric_family f;

    if (!master_leads(monitor->self))
        return;
    f = metric_family(out, METRIC_GAUGE, "dfs_cluster_vdisks", "Virtual disks, by the state of their lease.");
    metric_put(f, LABELS("state", "held"), s->held);
    metric_put(f, LABELS("state", "lease_ended"), s->lease_ended);
    metric_put(f, LABELS("state", "released"), s->count - s->held - s->lease_ended);
    metric_put_gauge(out, "dfs_cluster_vdisks_waiting", "Virtual disks whose requests are stalled.", s->waiting);
    put_usage(metric_family(out, METRIC_GAUGE, "dfs_cluster_vdisk_bytes", "The sizes of all virtual disks, for one replica."), NULL,
              &s->total);
    /* Two registers may have one name while a rebuild replaces them, and a repeated series would spoil the whole scrape. */
    if (s->count == 0 || registers_of(monitor->raft)->rebuilding)
        return;
    f = metric_family(out, METRIC_GAUGE, "dfs_vdisk_bytes", "The sizes of a virtual disk, for one replica.");
    for (uint32_t cursor = 0; next_disk(monitor, &cursor, &disk);)
        if (disk.name[0] != '\0')
            put_usage(f, disk.name, &disk.report.usage);
    f = metric_family(out, METRIC_GAUGE, "dfs_vdisk_clients", "Connections to a virtual disk that is held.");
    for (uint32_t cursor = 0; next_disk(monitor, &cursor, &disk);)
        if (disk.name[0] != '\0' && disk.holder[0] != '\0' && !disk.lease_ended)
            metric_put(f, LABELS("disk", disk.name, "holder", disk.holder), disk.report.clients);
    f = metric_family(out, METRIC_GAUGE, "dfs_vdisk_waiting_seconds", "How long the oldest stalled request of a disk has waited.");
    for (uint32_t cursor = 0; next_disk(monitor, &cursor, &disk);)
        if (disk.name[0] != '\0')
            metric_put(f, LABELS("disk", disk.name), disk.report.waiting_ms / 1000);
}

/* ---- the page ---- */

static const struct table_spec vdisks_spec = {
    "vdisks",
    "Virtual disks",
    "Name, holder or state",
    VIEW_VDISKS,
    {{"Disk", COLUMN_TEXT},
     {"State", COLUMN_STATE},
     {"Holder", COLUMN_TEXT},
     {"Size", COLUMN_BYTES},
     {"Live", COLUMN_BYTES},
     {"Stored", COLUMN_BYTES},
     {"Pinned", COLUMN_BYTES},
     {"Pins", COLUMN_COUNT}},
};

void page_table_of_vdisks(const struct monitor *monitor, const struct view *view, struct table *out)
{
    bool needs_rebuild = fsm_journals_need_rebuild(registers_of(monitor->raft));
    bool has_partitions =
        registers_of(monitor->raft)->s3_collection[0] != '\0' || registers_of(monitor->raft)->fs_collection[0] != '\0';
    struct vdisk_status disk;
    uint32_t first = 0;

    /* A cluster that uses its journals only for partitions gets no empty table. */
    if (!fsm_journals_enabled(registers_of(monitor->raft)) || (has_partitions && !next_disk(monitor, &first, &disk)))
        return;
    table_init(out, &vdisks_spec, view);
    if (!master_leads(monitor->self))
        out->caveat = "Only the leader shows clients, waits and ended leases, and the sizes since the last checkpoint.";
    for (uint32_t cursor = 0; next_disk(monitor, &cursor, &disk);) {
        const struct journal_usage *usage = &disk.report.usage;
        bool is_stalled = disk.report.waiting_ms != 0 || disk.may_have_clients;
        char state[VDISK_STATE_MAX];
        struct table_row row = {
            .severity = needs_rebuild ? SEVERITY_UNREADABLE
                        : is_stalled  ? SEVERITY_AT_RISK
                                      : SEVERITY_FINE,
            .cells = {{.text = disk.name[0] != '\0' ? disk.name : "(removed)"},
                      {.text = needs_rebuild ? "waiting for a rebuild" : vdisk_state(&disk, state)},
                      {.text = disk.holder},
                      {.number = usage->size_bytes},
                      {.number = usage->live_bytes},
                      {.number = usage->stored_bytes},
                      {.number = usage->pinned_bytes},
                      {.number = usage->pins}},
        };

        table_offer(out, &row);
    }
}
