/* Folds the findings about space, and ranks the tenants by their size. */
#include "master/health/space_shortage.h"

#include <stdio.h>
#include <string.h>

#include "master/base/registers.h"
#include "master/health/partition_status.h"
#include "master/topology/collection_totals.h"
#include "net/health/events.h"

#define TENANTS_NAMED  3u
/* Even a full cluster may have some space, on too few servers for all replicas. */
#define LEFTOVER_PARTS 10u

struct tenant_size {
    char name[2 * JOURNAL_NAME_MAX];
    uint64_t bytes; /* of one replica, with its trash and snapshots as far as they are known */
};

/* The largest come first, and the last place is for the newcomer. */
struct ranking {
    struct tenant_size list[TENANTS_NAMED + 1];
};

static void offer(struct ranking *r, const char *prefix, const char *name, uint64_t bytes)
{
    uint32_t at = TENANTS_NAMED;

    for (; at > 0 && r->list[at - 1].bytes < bytes; at--)
        r->list[at] = r->list[at - 1];
    if (at == TENANTS_NAMED)
        return;
    (void)snprintf(r->list[at].name, sizeof r->list[at].name, "%.20s%.128s", prefix, name);
    r->list[at].bytes = bytes;
}

static void rank_tenants(const struct monitor *monitor, struct ranking *r)
{
    const struct fsm_journals *journals = registers_of(monitor->raft);
    const struct topology *t = monitor->topology;
    struct partition_status p;

    for (uint32_t cursor = 0; partition_status_next(monitor->journals, JOURNAL_KIND_MAP, &cursor, &p);) {
        const struct s3_largest_buckets *largest = &p.view.report.s3.largest;

        for (const struct s3_bucket_usage *b = largest->list; b < largest->list + largest->listed; b++)
            offer(r, "s3://", b->name, b->bytes + b->trash_bytes);
    }
    for (uint32_t cursor = 0; partition_status_next(monitor->journals, JOURNAL_KIND_FS, &cursor, &p);) {
        const struct fs_report *fs = &p.view.report.fs;

        if (fs->name[0] != '\0')
            offer(r, "fs://", fs->name, fs->bytes + fs->trash_bytes + p.view.report.usage.pinned_bytes);
    }
    for (uint32_t i = 0; i < journals->count; i++) {
        if (journals->all[i].reg.kind != JOURNAL_KIND_DISK || journals->all[i].reg.name[0] == '\0')
            continue;
        registry_view(monitor->journals, &journals->all[i].reg, &p.view);
        offer(r, "nbd://", p.view.reg.name, p.view.reg.usage.stored_bytes + p.view.reg.usage.pinned_bytes);
    }
    for (uint32_t i = 0; i < t->collection_count; i++) {
        const struct collection_totals *c = t->collections[i];

        if (topology_collection_role(t, c->name) == COLLECTION_USER)
            offer(r, c->name[0] != '\0' ? "collection " : "default collection", c->name, c->usage.bytes);
    }
}

static void say_tenants(const struct cluster_check *check, char *text)
{
    struct text_buffer names = {0};
    struct ranking r = {0};
    uint32_t count = 0;

    rank_tenants(check->monitor, &r);
    for (; count < TENANTS_NAMED && r.list[count].bytes > 0; count++)
        text_printf(&names, "%s%s (%s)", count > 0 ? ", " : "", r.list[count].name, phrase_bytes(r.list[count].bytes).text);
    if (count > 0 && !names.failed)
        finding_say(text, "The largest %s %.*s, counting one replica.", count == 1 ? "tenant is" : "tenants are", (int)names.len,
                    names.data);
    text_release(&names);
}

static void say_freeable(const struct findings *all, char *text)
{
    uint64_t trash_bytes = all->s3.totals.trash_bytes + all->fs.trash_bytes;
    uint64_t pinned_bytes = all->s3.pinned_bytes + all->fs.pinned_bytes + all->vdisks.total.pinned_bytes;

    if (trash_bytes > 0)
        finding_say(text, "Purging the trash would free %s for each replica.", phrase_bytes(trash_bytes).text);
    if (pinned_bytes > 0)
        finding_say(text, "Removing snapshots and the pins of backups would free at least %s for each replica.",
                    phrase_bytes(pinned_bytes).text);
    if (trash_bytes + pinned_bytes + all->vdisks.total.pins == 0 && all->s3.partitions + all->fs.partitions > 0)
        finding_say(text, "No deleted objects or files, and no snapshots, are known to keep space.");
}

/* Otherwise other programs have filled the disks, and the tenants matter only once the cluster is full. */
static bool is_filled_by_tenants(const struct cluster_check *check)
{
    const struct capacity *c = &check->out->capacity;

    return topology_usage(check->monitor->topology, NULL).disk_bytes >=
           (c->total_bytes - min_u64(c->total_bytes, c->free_bytes)) / 4;
}

static bool is_about_a_disk(const struct finding *f)
{
    return (f->kind == FINDING_DISK_FULL || f->kind == FINDING_SPACE) && f->server[0] != '\0';
}

/* The server that reports a disk knows no tenants, and its advice ends with a command. */
static void advise_deleting(struct finding *cause)
{
    char advice[FINDING_TEXT_MAX] = "";

    finding_say(advice, "The fastest cure is to delete data of a tenant, and to purge its trash.");
    finding_say(advice, "%s", cause->advice);
    if (strstr(advice, cause->advice) != NULL) /* it has fit */
        memcpy(cause->advice, advice, sizeof advice);
}

static void reword_cause(const struct cluster_check *check, uint32_t disks, struct finding *cause)
{
    const struct capacity *c = &check->out->capacity;
    bool rejects_writes = cause->kind == FINDING_DISK_FULL && findings_find(check->out, FINDING_NO_WRITES, "") != NULL;
    bool is_full = rejects_writes && c->available_bytes < c->total_bytes / LEFTOVER_PARTS;
    char what[FINDING_TEXT_MAX] = "";

    if (is_full)
        finding_say(what, "The cluster is full.");
    else if (disks > 1)
        finding_say(what, "%u disks are %s.", disks, cause->kind == FINDING_DISK_FULL ? "full or filling up" : "filling up");
    if (what[0] == '\0')
        finding_say(what, "%s", cause->what);
    if (is_full || is_filled_by_tenants(check)) {
        say_tenants(check, what);
        say_freeable(check->out, what);
    }
    if (is_full && is_filled_by_tenants(check))
        advise_deleting(cause);
    if (strstr(what, cause->what) == NULL)
        finding_say(what, "%s", cause->what);
    memcpy(cause->what, what, sizeof what);
}

void space_shortage_fold(const struct cluster_check *check)
{
    struct findings *all = check->out;
    struct finding *cause = all->list, *end = all->list + all->count;

    while (cause < end && !is_about_a_disk(cause))
        cause++;
    if (cause == end || cause->severity == SEVERITY_FINE)
        return;
    uint32_t disks = 1;

    for (struct finding *f = cause + 1; f < end; f++) {
        disks += is_about_a_disk(f);
        if (is_about_a_disk(f))
            f->advice[0] = '\0';
        if (is_about_a_disk(f) || (f->kind == FINDING_SPACE && f->severity == SEVERITY_FINE))
            findings_fold(all, cause, f);
    }
    reword_cause(check, disks, cause);
}
