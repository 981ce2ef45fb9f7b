#include "cli/journal/content_check.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "cli/journal/log_scan.h"
#include "needle/err.h"
#include "net/health/advice.h"
#include "net/sys/clock.h"
#include "net/text/reporter.h"

struct needle_name needle_name_of(const struct fid *fid)
{
    struct needle_name name;

    fid_format(fid, name.text);
    return name;
}

static int out_of_memory(struct content_check *c)
{
    return journal_admin_fail(c->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
}

int content_check_own_error(struct content_check *c, int rc)
{
    if (rc == 0)
        return 0;
    return rc == DFS_ENOMEM ? out_of_memory(c)
                            : journal_admin_fail(c->admin, rc, "cannot read a temporary file: %s", dfs_err_text(rc));
}

/* ---- needles ---- */

static int take_needle(void *inventory, const struct scanned_needle *needle)
{
    return needle_inventory_add(inventory, &needle->fid);
}

static int take_volume(void *inventory, uint32_t id, const char *collection)
{
    return needle_inventory_add_volume(inventory, id, collection);
}

static const char *collection_of(const struct content_check *c)
{
    return JOURNAL_CONTENT_COLLECTION(c->collections, c->kind);
}

int content_check_list(struct content_check *c)
{
    struct collection_scan scan = {.masters = c->report->options->server,
                                   .collection = collection_of(c),
                                   .prefix_bytes = 1,
                                   .skips_content = true,
                                   .skips_headers = !c->report->options->verifies_ids && !c->is_restore,
                                   .arg = &c->inventory,
                                   .take = take_needle,
                                   .take_volume = take_volume};

    if (scan.collection[0] == '\0') /* "" is the default collection, whose files would all count as orphans */
        return journal_admin_fail(c->admin, DFS_ELOADING, "the masters do not know the %s collection: run `dfs journal rebuild`",
                                  c->kind == JOURNAL_KIND_MAP ? "S3" : "file systems'");
    int rc = collection_scan_run(&scan);
    if (rc != 0)
        return journal_admin_fail(c->admin, rc, "%s", scan.incomplete);
    if (scan.incomplete[0] != '\0')
        check_report_add(c->report, FAULT_UNVERIFIED, NO_SUBJECT, "the list of needles is incomplete: %s", scan.incomplete);
    return content_check_own_error(c, needle_inventory_sort(&c->inventory, &c->report->needles));
}

static bool are_all_volumes_online(const struct content_check *c)
{
    struct collection_scan scan = {.masters = c->report->options->server};

    return collection_scan_run(&scan) == 0 && scan.incomplete[0] == '\0';
}

/* The masters cannot look up a volume whose servers are down, either. */
static bool has_lost_volume(struct content_check *c, const struct fid *fid)
{
    return needle_probe(c->admin, fid) == DFS_ENOVOLUME && are_all_volumes_online(c);
}

/* Adds the needles of volumes that the cluster no longer has to `absent`, so that their owners are named.  DFS_ENOMEM. */
static int add_needles_of_lost_volumes(struct content_check *c, const struct fid_list *unreadable, struct fid_list *absent)
{
    bool is_lost = false;
    int rc = 0;

    if (unreadable->count == 0 || !are_all_volumes_online(c))
        return 0;
    for (size_t i = 0; i < unreadable->count && rc == 0; i++) {
        const struct fid *fid = &unreadable->v[i];

        if (i == 0 || fid->volume_id != unreadable->v[i - 1].volume_id)
            is_lost = has_lost_volume(c, fid);
        if (is_lost)
            rc = fid_list_add(absent, *fid, 1);
    }
    return rc;
}

int content_check_probe(struct content_check *c, struct fid_list *needles, struct fid_list *absent, struct fid_list *unreadable,
                        struct fid_list *own)
{
    fid_list_sort(needles);
    if (needles_probe_date(c->admin, needles, absent, unreadable, c->date_s, own) != 0)
        return out_of_memory(c);
    fid_list_sort(unreadable);
    if (add_needles_of_lost_volumes(c, unreadable, absent) != 0)
        return out_of_memory(c);
    fid_list_sort(absent);
    if (unreadable->count != 0)
        check_report_add(c->report, FAULT_UNVERIFIED, (struct check_subject){.fid = unreadable->v}, "%s unavailable, such as %s",
                         phrase_count(unreadable->count, "needle is", "needles are").text, needle_name_of(unreadable->v).text);
    return 0;
}

/* ---- orphans ---- */

bool content_check_knows_all_journals(struct content_check *c)
{
    struct log_scan scan;
    struct journal_label unknown;
    bool is_complete =
        log_scan_run(c->report->options->server, c->collections.log, &scan) == 0 && scan.incomplete[0] == '\0' && !scan.has_newer;
    int rc = is_complete ? log_scan_find_unknown(c->admin, &scan, &unknown) : DFS_EUNAVAILABLE;

    if (rc == 0)
        check_report_add(c->report, FAULT_UNVERIFIED, NO_SUBJECT,
                         "cannot look for orphans, because the masters do not know the latest state of %s. Stop the gateways, and "
                         "run: %s",
                         unknown.text, advice_command("dfs journal rebuild -master %s", c->report->options->server).text);
    else if (rc != DFS_ENOTFOUND)
        check_report_add(c->report, FAULT_UNVERIFIED, NO_SUBJECT, "cannot look for orphans: %s",
                         is_complete      ? c->admin->error
                         : scan.has_newer ? "a newer release has written journals"
                                          : scan.incomplete);
    log_scan_release(&scan);
    return rc == DFS_ENOTFOUND;
}

/* Returns false if the orphans may belong to a partition that the check has not read, and describes that in `owner`.  A lost
 * partition looks like one that was never used; only the list of containers shows it.  A rebuild that finds two journals for one
 * partition renames one of them. */
static bool orphans_are_garbage(struct content_check *c, char *owner, size_t cap)
{
    struct journal_register *regs;
    uint32_t count;

    owner[0] = '\0';
    if (c->doubtful[0] != '\0') {
        snprintf(owner, cap, "the %s '%s', whose names may have been lost with its partition", c->report->service->container.one,
                 c->doubtful);
    } else if (journal_admin_list(c->admin, &regs, &count) != 0) {
        snprintf(owner, cap, "a journal that the masters have failed to list");
    } else {
        for (uint32_t i = 0; i < count; i++)
            if (regs[i].kind == c->kind && strchr(regs[i].name, '-') != NULL)
                snprintf(owner, cap, "the journal '%s', which no gateway serves", regs[i].name);
        free(regs);
    }
    return owner[0] == '\0';
}

static void report_orphan(struct content_check *c, const struct fid *fid, bool deletes)
{
    struct check_subject subject = {.fid = fid, .is_repaired = deletes};

    if (deletes && needle_discard(c->admin, fid) != 0) {
        check_report_add(c->report, FAULT_UNVERIFIED, NO_SUBJECT, "cannot delete an orphan: %s", c->admin->error);
        subject.is_repaired = false;
    }
    check_report_add(c->report, FAULT_ORPHAN, subject, "the needle %s belongs to no %s", needle_name_of(fid).text,
                     c->report->service->owners);
}

static const char *collection_of_needle(const struct content_check *c, const struct fid *fid)
{
    const char *derived = needle_inventory_collection(&c->inventory, fid->volume_id);

    return derived[0] != '\0' ? derived : collection_of(c);
}

/* The orphans are sorted. */
static bool is_first_in_collection(const struct content_check *c, const struct fid_list *orphans, size_t index)
{
    const struct fid *v = orphans->v;

    if (index > 0 && v[index - 1].volume_id == v[index].volume_id)
        return false;
    for (size_t i = 0; i < index; i++) {
        bool begins_volume = i == 0 || v[i - 1].volume_id != v[i].volume_id;

        if (begins_volume && strcmp(collection_of_needle(c, &v[i]), collection_of_needle(c, &v[index])) == 0)
            return false;
    }
    return true;
}

static void advise_undo(const struct content_check *c, const char *collection, time_t began)
{
    time_t earlier = began - 60; /* the clock of a volume server may be behind */
    struct tm local;
    char since[32];

    strftime(since, sizeof since, "%Y-%m-%dT%H:%M", localtime_r(&earlier, &local));
    printf("The volume servers keep the deleted orphans in their trash for a day, unless a full disk needs the space. To bring "
           "them back, run: %s\n",
           advice_command("dfs undo -master %s -collection %s -since %s", c->report->options->server, collection, since).text);
}

static void report_orphans(struct content_check *c, const struct fid_list *orphans)
{
    const struct check_service *s = c->report->service;
    char owner[JOURNAL_NAME_MAX + 128];
    bool is_garbage = orphans_are_garbage(c, owner, sizeof owner);
    time_t began = (time_t)clock_wall_s();

    c->report->withholds_advice = !is_garbage;
    if (!is_garbage && c->report->options->apply && !c->report->options->force)
        check_report_add(c->report, c->doubtful[0] != '\0' ? FAULT_LIST : FAULT_UNVERIFIED,
                         (struct check_subject){.container = c->doubtful[0] != '\0' ? c->doubtful : NULL},
                         "no orphan is deleted, because they may be the %s of %s. Recover that first, with `dfs journal rebuild` "
                         "or from a backup. To delete them anyway, add -force",
                         s->item.many, owner);
    else if (!is_garbage && !c->report->options->apply && !c->report->options->json)
        printf("%s to no %s, but may belong to %s.\n", phrase_count(orphans->count, "needle belongs", "needles belong").text,
               s->item.one, owner);
    else if (c->is_restore)
        printf("%s to no restored %s, as is usual if clients were writing during the backup. To free that space, start a "
               "gateway and run: %s\n",
               phrase_count(orphans->count, "needle belongs", "needles belong").text, s->item.one,
               advice_command("dfs %s check -master %s -repair", s->name, c->report->options->server).text);
    for (size_t i = 0; i < orphans->count && !c->is_restore; i++)
        report_orphan(c, &orphans->v[i], c->report->options->apply && (is_garbage || c->report->options->force));
    if (c->report->repaired[FAULT_ORPHAN] == 0 || c->report->options->json)
        return;
    for (size_t i = 0; i < orphans->count; i++)
        if (is_first_in_collection(c, orphans, i))
            advise_undo(c, collection_of_needle(c, &orphans->v[i]), began);
}

/* The needles that only a snapshot names are dead in the root, unless a backup has left their runs out, or a dead list is lost. */
static int spare_snapshots(struct content_check *c, struct fid_list *orphans)
{
    int rc = c->mark_snapshots(c);
    size_t kept = 0;

    for (size_t i = 0; i < orphans->count; i++)
        if (!needle_inventory_is_known(&c->inventory, &orphans->v[i]))
            orphans->v[kept++] = orphans->v[i];
    orphans->count = kept;
    return rc != 0 ? rc : content_check_own_error(c, c->inventory.needles.rc);
}

int content_check_orphans(struct content_check *c)
{
    struct fid_list unknown = {0}, absent = {0}, unreadable = {0}, orphans = {0};
    int rc = content_check_own_error(c, needle_inventory_list_unknown(&c->inventory, &unknown));

    if (rc == 0)
        rc = content_check_probe(c, &unknown, &absent, &unreadable, &orphans);
    fid_list_sort(&orphans);
    c->report->withholds_advice = rc == 0 && unknown.count > absent.count && !content_check_knows_all_journals(c);
    if (rc == 0 && !c->report->withholds_advice) {
        for (size_t i = 0; i < unknown.count; i++)
            if (!fid_list_has(&absent, &unknown.v[i]) && !fid_list_has(&unreadable, &unknown.v[i]) &&
                !fid_list_has(&orphans, &unknown.v[i]))
                check_report_add_file(c->report, &unknown.v[i]);
        if (orphans.count > 0 && c->mark_snapshots != NULL)
            rc = spare_snapshots(c, &orphans);
        if (rc == 0 && orphans.count > 0)
            report_orphans(c, &orphans);
    }
    free(unknown.v);
    free(absent.v);
    free(unreadable.v);
    free(orphans.v);
    return rc;
}

/* ---- partitions ---- */

int content_check_mark_dead(struct content_check *c, struct pinned_map *map)
{
    struct root_read read;
    int rc = pinned_map_read_root(map, &read);

    for (uint32_t i = 0; rc == 0 && i < read.root.dead.count; i++)
        (void)needle_inventory_mark(&c->inventory, &read.root.dead.v[i].first, read.root.dead.v[i].count);
    root_read_release(&read);
    return rc != 0 ? rc : content_check_own_error(c, c->inventory.needles.rc);
}

void content_check_unpin(struct content_check *c, struct pinned_map *map, uint32_t partition)
{
    if (pinned_map_close(map) != 0)
        check_report_add(c->report, FAULT_UNVERIFIED, NO_SUBJECT,
                         "partition %" PRIu32 " frees no space until the next check drops this one's pin: %s", partition,
                         c->admin->error);
}

void content_check_release(struct content_check *c)
{
    needle_inventory_release(&c->inventory);
}
