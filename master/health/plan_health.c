/* Turns the summaries of snapshot plans into two findings and their metrics. */
#include "master/health/plan_health.h"

#include <stdio.h>

#include "master/base/registers.h"
#include "master/journals/free_space.h"
#include "master/journals/registry.h"
#include "master/policy/missing_servers.h"
#include "net/health/advice.h"
#include "net/metrics.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"

/* A failover, or the turn of a disk among thousands of idle ones, delays a snapshot by less. */
#define MISSED_AFTER_S 900u

/* A disk or a file system with plans. */
struct planned {
    const struct journal_register *reg;
    bool is_disk;
    char name[JOURNAL_NAME_MAX];       /* that of its partition while no gateway reports a file system */
    char collection[JOURNAL_NAME_MAX]; /* of a file system's new data, or "" */
    bool is_named;
    uint64_t kept_bytes;
};

/* Sets *out to the next one from the index *cursor on.  Returns false after the last. */
static bool next_planned(const struct monitor *monitor, uint32_t *cursor, struct planned *out)
{
    const struct fsm_journals *j = registers_of(monitor->raft);
    struct journal_view view;

    while (*cursor < j->count && (j->all[*cursor].reg.plans.count == 0 || j->all[*cursor].reg.name[0] == '\0'))
        ++*cursor;
    if (*cursor == j->count)
        return false;
    const struct journal_register *reg = &j->all[(*cursor)++].reg;

    registry_view(monitor->journals, reg, &view);
    *out = (struct planned){.reg = reg, .is_disk = reg->kind == JOURNAL_KIND_DISK};
    out->is_named = out->is_disk || view.report.fs.name[0] != '\0';
    out->kept_bytes = journal_kept_bytes(reg->kind, view.has_report ? &view.report.usage : &view.reg.usage);
    memcpy(out->name, out->is_named && !out->is_disk ? view.report.fs.name : reg->name, sizeof out->name);
    memcpy(out->collection, view.report.fs.collection, sizeof out->collection);
    return true;
}

/* ---- findings ---- */

struct plan_label {
    char text[JOURNAL_NAME_MAX + PLAN_TEXT_MAX + 96];
};

static struct plan_label label_of(const struct planned *p)
{
    const char *kind = p->is_disk ? "virtual disk" : p->is_named ? "file system" : "file system in the partition";
    struct plan_label out;

    if (p->reg->plans.count == 1)
        snprintf(out.text, sizeof out.text, "snapshot plan %s of the %s '%s'", p->reg->plans.first, kind, p->name);
    else
        snprintf(out.text, sizeof out.text, "%u snapshot plans of the %s '%s'", p->reg->plans.count, kind, p->name);
    return out;
}

static void advise_listing(const struct cluster_check *check, const struct planned *p, struct finding *f)
{
    if (p->is_named)
        finding_say(
            f->advice, "To list its plans and snapshots: %s",
            advice_command("dfs %s info -master %s %s", p->is_disk ? "nbd" : "fs", check->monitor->self->address, p->name).text);
}

static void report_missed(const struct cluster_check *check, const struct planned *p, uint32_t others)
{
    const struct plan_summary *plans = &p->reg->plans;
    struct finding f = finding_of(FINDING_SNAPSHOT_MISSED, SEVERITY_AT_RISK, "");

    finding_say(f.what, "The %s %s missed the snapshot that was due at %s.", label_of(p).text, plans->count == 1 ? "has" : "have",
                phrase_time(plans->due_s).text);
    if (others > 0)
        finding_say(f.what, "The same is true of %s.",
                    phrase_count(others, "other disk or file system", "other disks or file systems").text);
    finding_say(f.doing, "One snapshot is taken as soon as that is possible.");
    if (plans->obstacle == PLAN_AT_LIMIT) {
        finding_say(f.what, "It has as many snapshots as plans may bring it to.");
        finding_say(f.advice, "Remove snapshots, or shorten a plan.");
    } else if (plans->obstacle == PLAN_LACKS_SPACE) {
        finding_say(f.what, "Space is short, and with whenFull=drop its snapshots were given up.");
        finding_say(f.advice, "Add a disk or a server, or delete data.");
    } else {
        finding_say(f.advice, "Snapshots are taken by the gateways: start a `dfs %s` if none is running, or fix what stalls it.",
                    p->is_disk ? "nbd" : "fs");
    }
    advise_listing(check, p, &f);
    findings_add(check->out, &f);
}

static void check_missed(const struct cluster_check *check)
{
    struct planned p, oldest = {0};
    uint32_t count = 0;

    for (uint32_t cursor = 0; next_planned(check->monitor, &cursor, &p);)
        if (plan_summary_overdue_s(&p.reg->plans, check->now_s) >= MISSED_AFTER_S &&
            (count++ == 0 || p.reg->plans.due_s < oldest.reg->plans.due_s))
            oldest = p;
    if (oldest.reg != NULL)
        report_missed(check, &oldest, count - 1);
}

static void report_space(const struct cluster_check *check, const struct planned *p, uint64_t all_bytes, uint64_t room_bytes)
{
    bool drops = p->reg->plans.drops_when_full && p->reg->plans.count == 1;
    struct finding f = finding_of(FINDING_SNAPSHOT_SPACE, drops ? SEVERITY_FINE : SEVERITY_AT_RISK, "");

    finding_say(f.what, "Under the %s, snapshots and other pins keep %s from being freed, and only %s is free.", label_of(p).text,
                phrase_bytes(p->kept_bytes).text, phrase_bytes(room_bytes).text);
    if (all_bytes > p->kept_bytes)
        finding_say(f.what, "Under other plans they keep %s.", phrase_bytes(all_bytes - p->kept_bytes).text);
    if (drops)
        finding_say(f.doing, "The plan gives up its oldest snapshots when the cluster is nearly full.");
    else
        finding_say(f.doing, "A plan without whenFull=drop keeps its snapshots, so writes stall when the cluster is full.");
    finding_say(f.advice, "Add a disk or a server, shorten the plan, or remove its oldest snapshots.");
    advise_listing(check, p, &f);
    findings_add(check->out, &f);
}

static struct collection_room room_of(struct monitor *monitor, const struct planned *p)
{
    if (p->is_disk)
        return journal_free_space(monitor->journals, p->reg).data;
    return policy_room_of(monitor->policies, p->collection[0] != '\0' ? p->collection : registers_of(monitor->raft)->fs_collection);
}

static const char *collection_of(const struct planned *p)
{
    return p->is_disk ? p->reg->collection : p->collection;
}

static bool has_same_collection(const struct planned *a, const struct planned *b)
{
    return a->is_disk == b->is_disk && strcmp(collection_of(a), collection_of(b)) == 0;
}

/* Snapshots have taken half of the room that there would be without them when they keep as much as is left.  The largest that is
 * short of room is named.  Collections may share disks, so the bytes of all plans count. */
static void check_space(const struct cluster_check *check)
{
    struct planned p, largest = {0}, measured = {0};
    struct collection_room room = {0};
    uint64_t all_bytes = 0, room_bytes = 0;

    for (uint32_t cursor = 0; next_planned(check->monitor, &cursor, &p);)
        all_bytes += p.kept_bytes;
    for (uint32_t cursor = 0; next_planned(check->monitor, &cursor, &p);) {
        if (p.kept_bytes < PLAN_KEPT_BYTES_MIN || p.kept_bytes <= largest.kept_bytes)
            continue;
        if (measured.reg == NULL || !has_same_collection(&p, &measured))
            room = room_of(check->monitor, &p);
        measured = p;
        if (room.smallest_disk_bytes != 0 && room.room_bytes <= all_bytes) {
            largest = p;
            room_bytes = room.room_bytes;
        }
    }
    if (largest.reg != NULL)
        report_space(check, &largest, all_bytes, room_bytes);
}

void check_plans(const struct cluster_check *check)
{
    if (registry_needs_rebuild(check->monitor->journals))
        return;
    check_missed(check);
    if (!missing_servers_are_expected(check->monitor->policies, NULL))
        check_space(check);
}

/* ---- metrics ---- */

void plan_metrics(const struct monitor *monitor, struct text_buffer *out)
{
    uint64_t now_s = clock_wall_s();
    struct planned p;
    struct metric_family f;

    if (!master_leads(monitor->self) || registers_of(monitor->raft)->rebuilding || !next_planned(monitor, &(uint32_t){0}, &p))
        return;
    f = metric_family(out, METRIC_GAUGE, "dfs_snapshot_plan_overdue_seconds",
                      "For how long a plan of a disk or file system has owed a snapshot.");
    for (uint32_t cursor = 0; next_planned(monitor, &cursor, &p);)
        metric_put(f, LABELS("kind", p.is_disk ? "disk" : "fs", "name", p.name), plan_summary_overdue_s(&p.reg->plans, now_s));
    f = metric_family(out, METRIC_GAUGE, "dfs_snapshot_plan_pinned_bytes",
                      "What the pins of a disk or file system with a plan keep from being freed, for one replica.");
    for (uint32_t cursor = 0; next_planned(monitor, &cursor, &p);)
        metric_put(f, LABELS("kind", p.is_disk ? "disk" : "fs", "name", p.name), p.kept_bytes);
}
