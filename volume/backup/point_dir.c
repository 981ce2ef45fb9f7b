/* Keeps the points of a backup directory, and frees the space that none of them needs. */
#include "volume/backup/point_dir.h"

#include <inttypes.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/clock/cluster_clock.h"
#include "net/health/advice.h"
#include "net/health/file_error.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/text/reporter.h"
#include "volume/backup/point_expiry.h"
#include "volume/backup/point_space.h"
#include "volume/backup/point_volume.h"

#define DEFAULT_KEEP_S (UINT64_C(7) * 86400) /* of a new directory */
#define UNUSABLE_NAME  "dfs.unusable"

static int cannot_write(const struct point_dir *d, int rc)
{
    return console_error(d->console, "cannot write in '%s': %s", d->backup_dir.dir, dfs_err_text(rc));
}

/* ---- accepting ---- */

static uint64_t read_accepted(const char *dir)
{
    char path[PATH_MAX], *text = NULL;
    size_t n;
    uint64_t number =
        disk_read_file(points_path(dir, POINTS_ACCEPTED_NAME, path), 32, &text, &n) == 0 ? strtoull(text, NULL, 10) : 0;

    free(text);
    return number;
}

static int write_accepted(const char *dir, const struct point_list *list)
{
    char path[PATH_MAX], text[32];
    int n = snprintf(text, sizeof text, "%" PRIu64 "\n", list->count > 0 ? list->v[list->count - 1].number : 0);

    return disk_replace_file(points_path(dir, POINTS_ACCEPTED_NAME, path), text, (size_t)n);
}

/* Lists the points of a directory that another process may be using.  The caller frees out->v. */
static int list_unlocked(const char *dir, struct backup_info *info, struct point_list *out, struct console *c)
{
    char path[PATH_MAX];
    int rc = backup_dir_read_info(dir, info);

    *out = (struct point_list){0};
    snprintf(path, sizeof path, "%s/" BACKUP_INFO_NAME, dir);
    if (rc != 0)
        return console_error(c, "cannot read '%s', which every backup has: %s", path, phrase_file_error(dir, path, rc).text);
    if (info->has_points == 0)
        return console_error(c, "'%s' has no recovery points, because no run has had -keep. To see what it has, run: %s", dir,
                             advice_command("dfs restore %s -list", dir).text);
    rc = point_list_read(dir, out);
    return rc == 0 ? 0 : console_error(c, "cannot read the recovery points of '%s': %s", dir, dfs_err_text(rc));
}

int point_dir_accept(const char *dir, struct console *c)
{
    struct backup_info info;
    struct point_list list;
    int rc;

    if (list_unlocked(dir, &info, &list, c) == 0) {
        if ((rc = write_accepted(dir, &list)) != 0)
            console_error(c, "cannot write in '%s': %s", dir, dfs_err_text(rc));
        else
            console_say(c, "The newest recovery point is accepted. The next run removes the points that are older than %s.",
                        phrase_span(info.keep_s).text);
    }
    free(list.v);
    return c->status;
}

static void say_halved(const char *dir, const struct point *p, struct console *c)
{
    console_say(c,
                "No recovery point expires, because that of %s has less than half of the earlier data. Restore what is "
                "missing from an earlier point. Only if the deletion was intended, run: %s",
                phrase_time(p->time_s).text, advice_command("dfs backup -accept %s", dir).text);
}

int point_dir_find_halved(const char *dir, uint64_t *time_s, struct console *c)
{
    struct backup_info info;
    struct point_list list;
    struct point p;
    int status = list_unlocked(dir, &info, &list, c);

    for (size_t i = 0; i < list.count && status == 0; i++) {
        int rc = point_read(dir, &list.v[i], &p, c);

        if (rc != 0 && !list.v[i].is_corrupt)
            status = console_error(c, "cannot read the recovery points of '%s': %s", dir, dfs_err_text(rc));
        point_release(&p);
    }
    size_t halved = status == 0 && info.keep_s != 0 ? points_find_halved(&list, read_accepted(dir)) : list.count;
    *time_s = halved < list.count ? list.v[halved].time_s : 0;
    free(list.v);
    return status;
}

/* A passing fault, or a journal that waits for its next check, is not worth a message until its point is older than -keep. */
static uint64_t say_held(const struct point_list *list, const struct point *newest, uint64_t keep_s, struct console *c)
{
    uint64_t oldest_s = 0;

    if (newest->complete_s == newest->time_s)
        return 0;
    for (size_t i = 0; i < list->count && list->v[i].number < newest->number; i++) {
        const struct point *p = &list->v[i];
        bool is_notable = p->time_s + keep_s < newest->time_s || (oldest_s == 0 && point_has_loss(newest));

        if (!is_notable || !point_is_held(p, newest, &newest->holds))
            continue;
        console_say(c, "The recovery point of %s is kept and does not expire, because the later ones may lack data that it has.",
                    phrase_time(p->time_s).text);
        if (oldest_s == 0)
            oldest_s = p->time_s;
    }
    return oldest_s;
}

uint64_t point_dir_say_held(const struct point_dir *d)
{
    return say_held(&d->points, &d->newest, d->keep_s, d->console);
}

static void print_point(const struct point *p, bool as_json, struct console *c)
{
    bool is_complete = p->complete_s == p->time_s;

    if (as_json)
        console_say(c, "{\"time\":%" PRIu64 ",\"volumes\":%" PRIu32 ",\"liveBytes\":%" PRIu64 ",\"complete\":%s}", p->time_s,
                    p->count, p->live_bytes, is_complete ? "true" : "false");
    else
        console_say(c, "%-23s  %7" PRIu32 "  %10s  %s", phrase_time(p->time_s).text, p->count, phrase_bytes(p->live_bytes).text,
                    is_complete ? "complete" : "incomplete");
}

int point_dir_print(const char *dir, bool as_json, struct console *c)
{
    struct backup_info info;
    struct point_list list;
    struct point p, newest = {0};

    if (list_unlocked(dir, &info, &list, c) == 0 && !as_json)
        console_say(c, "%-23s  %7s  %10s  %s", "TIME", "VOLUMES", "LIVE", "STATE");
    for (size_t i = 0; i < list.count; i++) {
        int rc = point_read(dir, &list.v[i], &p, c);

        if (rc == 0)
            print_point(&p, as_json, c);
        c->status |= rc != 0 && rc != DFS_ENOTFOUND;
        list.v[i].is_corrupt = rc != 0;
        if (rc == 0) {
            point_release(&newest);
            newest = p;
        }
    }
    if (info.has_points != 0 && backup_dir_report_missing_point(dir, &info, c))
        c->status = 1;
    if (!as_json)
        say_held(&list, &newest, info.keep_s, c);
    point_release(&newest);
    size_t halved = points_find_halved(&list, read_accepted(dir));
    if (halved < list.count && info.keep_s != 0 && !as_json)
        say_halved(dir, &list.v[halved], c);
    free(list.v);
    return c->status;
}

/* ---- opening ---- */

/* A damaged disk is often removed before it is restored, so its last good point outlasts the hold. */
static void note_losses(struct point_list *list, const struct point *p)
{
    for (size_t i = 0; i + 1 < p->holds.count; i++) {
        const struct point_hold *hold = &p->holds.v[i];
        struct point *held = bsearch(&hold->point, list->v, list->count, sizeof *list->v, order_by_u64);

        if (held != NULL && hold[1].journal_id == hold->journal_id)
            held->needed_s = p->time_s;
    }
}

static void note_listed(struct point_dir *d, const struct point *p)
{
    note_losses(&d->points, p);
    for (uint32_t i = 0; i < p->count; i++) {
        struct backup_volume *volume = backup_dir_find(&d->backup_dir, &p->volumes[i]);

        if (volume != NULL)
            volume->last_point = p->number;
    }
}

static int remove_if_temporary(const char *name, void *dir)
{
    char path[PATH_MAX];

    return strstr(name, ".tmp") != NULL && strncmp(name, POINTS_ACCEPTED_NAME, strlen(POINTS_ACCEPTED_NAME)) != 0
               ? disk_unlink(points_path(dir, name, path))
               : 0;
}

static int load_points(struct point_dir *d)
{
    const char *dir = d->backup_dir.dir;
    char path[PATH_MAX];
    int rc = disk_mkdir(points_path(dir, "", path));

    if (rc == 0)
        rc = disk_list(path, remove_if_temporary, (void *)(uintptr_t)dir);
    if (rc == 0) /* a process that was killed may have left a point or a volume whose name is not durable yet */
        rc = disk_sync_folder(dir);
    if (rc == 0)
        rc = point_list_read(dir, &d->points);
    for (size_t i = 0; i < d->points.count && rc == 0; i++) {
        struct point p;

        rc = point_read(dir, &d->points.v[i], &p, d->console);
        if (rc == 0) {
            note_listed(d, &p);
            point_release(&d->newest);
            d->newest = p;
        }
        rc = d->points.v[i].is_corrupt ? 0 : rc;
    }
    return rc == 0 ? 0 : console_error(d->console, "cannot read the recovery points of '%s': %s", dir, dfs_err_text(rc));
}

int point_dir_open(struct point_dir *d, const char *dir)
{
    struct backup_dir *backup = &d->backup_dir;

    if (backup_dir_open(backup, dir, true, d->console) != 0)
        return 1;
    if (!d->has_keep)
        d->keep_s = backup->info.restored_id[0] != '\0' ? backup->info.keep_s : DEFAULT_KEEP_S;
    if (d->keep_s < backup->info.keep_s && !d->accepts)
        return console_error(d->console, "the last run kept the recovery points for %s: to remove them earlier, add -accept",
                             phrase_span(backup->info.keep_s).text);
    return backup->info.has_points != 0 ? load_points(d) : 0;
}

void point_dir_close(struct point_dir *d)
{
    backup_dir_close(&d->backup_dir);
    point_release(&d->newest);
    free(d->points.v);
}

/* ---- new points ---- */

static uint64_t own_time_ns(const struct point_dir *d)
{
    return cluster_clock_time_for_ns(max_u64(d->keep_s, CLOCKS_DIFFER_S) * NS_PER_S);
}

uint64_t point_dir_time(struct point_dir *d)
{
    uint64_t now_ns = own_time_ns(d);

    if (now_ns / NS_PER_S != d->newest.time_s)
        return now_ns / NS_PER_S;
    clock_sleep_ms((NS_PER_S - now_ns % NS_PER_S) / NS_PER_MS + 1);
    return now_ns / NS_PER_S + 1;
}

/* Such a volume does not count as live data, because much in it is about to die. */
static bool holds_journals(const struct backup_volume *volume, const struct point *p)
{
    return p->saved[SAVED_JOURNALS].n > 0 &&
           (strncmp(volume->collection, "dfs-log", 7) == 0 || strncmp(volume->collection, "dfs-data", 8) == 0);
}

static const struct point_volume *find_entry(const struct point *p, uint32_t volume_id)
{
    return p->count > 0 ? bsearch(&volume_id, p->volumes, p->count, sizeof *p->volumes, order_by_u32) : NULL;
}

static int list_volumes(const struct point_dir *d, struct point *p)
{
    const struct backup_dir *backup = &d->backup_dir;

    p->volumes = calloc(backup->count + 1, sizeof *p->volumes);
    if (p->volumes == NULL)
        return DFS_ENOMEM;
    p->live_bytes = d->hooks->disk_bytes(p->saved[SAVED_JOURNALS]);
    for (const struct backup_volume *volume = backup->volumes; volume < backup->volumes + backup->count; volume++) {
        const struct volume_history *h = &volume->history;
        const struct point_volume stored = {volume->id, (uint32_t)h->file_id,
                                            h->dropped_rows + volume->bytes[ARRIVAL_IDX] / POINT_ROW_BYTES,
                                            h->dropped_bytes + volume->bytes[ARRIVAL_DAT], h->live_bytes};
        /* A volume that has lost its metadata stays listed, so that a restore reports it. */
        const struct point_volume *entry = volume->bytes[ARRIVAL_DAT] != 0 ? &stored : find_entry(&d->newest, volume->id);

        if (volume->state == VOLUME_GONE || entry == NULL || (p->count > 0 && p->volumes[p->count - 1].id == volume->id))
            continue;
        p->volumes[p->count++] = *entry;
        p->live_bytes += holds_journals(volume, p) ? 0 : entry->live_bytes;
    }
    return 0;
}

uint64_t point_dir_next_number(const struct point_dir *d)
{
    return d->points.count > 0 ? d->points.v[d->points.count - 1].number + 1 : 1;
}

/* A full disk may put this off until points have expired, but it precedes the next point. */
static int save_claim(struct point_dir *d)
{
    int rc = 0;

    if (d->accepts)
        rc = write_accepted(d->backup_dir.dir, &d->points);
    if (rc == 0 && d->is_info_unsaved)
        rc = backup_dir_write_info(&d->backup_dir);
    if (rc != 0)
        return rc;
    d->accepts = false;
    d->is_info_unsaved = false;
    return 0;
}

static int prepare_point(struct point_dir *d, struct point *p)
{
    if (!ARRAY_RESERVE(d->points.v, d->points.cap, d->points.count + 1))
        return DFS_ENOMEM;
    int rc = list_volumes(d, p);
    if (rc == 0 && d->backup_dir.info.has_points != 0)
        rc = save_claim(d);
    return rc;
}

/* A conversion stores dfs.backup itself.  After a failure the point is valid all the same, and save_claim() tries again. */
static void record_last_point(struct point_dir *d, const struct point *p, const char *outdated_volumes)
{
    struct backup_dir *backup = &d->backup_dir;

    backup->info.last_point = p->number;
    backup->info.last_point_s = p->time_s;
    backup->info.complete_s = p->complete_s;
    backup->info.key_ceiling = p->key_ceiling;
    snprintf(backup->info.outdated_volumes, sizeof backup->info.outdated_volumes, "%s", outdated_volumes);
    if (backup->info.has_points != 0)
        d->is_info_unsaved = backup_dir_write_info(backup) != 0;
}

int point_dir_add(struct point_dir *d, struct point *p, bool is_complete, const char *outdated_volumes)
{
    struct point_list *list = &d->points;
    int rc = prepare_point(d, p);

    p->number = point_dir_next_number(d);
    p->complete_s = is_complete ? p->time_s : d->newest.complete_s;
    if (rc == 0)
        rc = point_write(d->backup_dir.dir, p);
    if (rc != 0) { /* it may have its name although the last flush has failed */
        char path[PATH_MAX];

        (void)disk_unlink(point_path(d->backup_dir.dir, p, path));
        d->is_full |= rc == DFS_ENOSPC;
        point_release(p);
        return cannot_write(d, rc);
    }
    record_last_point(d, p, outdated_volumes);
    note_listed(d, p);
    point_release(&d->newest);
    d->newest = *p;
    list->v[list->count++] =
        (struct point){.number = p->number, .time_s = p->time_s, .complete_s = p->complete_s, .live_bytes = p->live_bytes};
    *p = (struct point){0};
    return 0;
}

/* ---- conversion ---- */

/* The state after a failed run is later than the last complete run.  Only dfs.backup's own time tells how much. */
static uint64_t time_of_failed_run(const struct backup_dir *backup, uint64_t run_s)
{
    char path[PATH_MAX];
    struct stat st = {0};

    snprintf(path, sizeof path, "%s/" BACKUP_INFO_NAME, backup->dir);
    (void)disk_stat(path, &st);
    return max_u64(min_u64((uint64_t)st.st_mtime, run_s - 1), backup->info.complete_s + 1);
}

/* A run without points has never waited for a volume, so the outage of a failed one counts as overdue, and a restore checks it. */
static int add_first_point(struct point_dir *d, uint64_t time_s)
{
    const struct backup_dir *backup = &d->backup_dir;
    const struct backup_info info = backup->info;
    struct point p = {.time_s = time_s, .key_ceiling = info.key_ceiling};

    if (info.failed_run != 0)
        p.outage_s = max_u64(time_s, POINT_OUTAGE_S + 1) - POINT_OUTAGE_S;
    d->newest.complete_s = info.complete_s;
    for (enum saved_part part = 0; part < SAVED_PARTS; part++) {
        int rc = backup_dir_read_saved(backup, part, &p.saved[part]);

        if (rc != 0 && rc != DFS_ENOTFOUND) {
            point_release(&p);
            return console_error(d->console, "cannot read '%s/%s': %s", backup->dir, backup_saved_names[part], dfs_err_text(rc));
        }
    }
    return point_dir_add(d, &p, time_s == info.complete_s, info.outdated_volumes);
}

/* The conversion changes the files, so a restore after an interrupted one would take them for those of another run. */
static int drop_fingerprints(struct backup_dir *backup)
{
    backup->info.volumes_fingerprint = 0;
    memset(backup->info.saved_fingerprints, 0, sizeof backup->info.saved_fingerprints);
    return backup->count > 0 ? backup_dir_write_info(backup) : 0;
}

/* The files may have the last copy of some blobs, so they are not deleted.  The metadata goes last, so that the next run finds any
 * remaining files. */
static int move_unusable(const struct backup_dir *backup, const struct backup_volume *volume, const char *to_dir)
{
    const char *const suffixes[] = {backup_suffixes[ARRIVAL_DAT], backup_suffixes[ARRIVAL_IDX], backup_suffixes[ARRIVAL_VIF],
                                    BACKUP_META_SUFFIX};
    const struct backup_dir target = {.dir = to_dir};
    char from[PATH_MAX], to[PATH_MAX];
    int rc = disk_mkdir(to_dir);

    for (size_t i = 0; i < ARRAY_LEN(suffixes) && (rc == 0 || rc == DFS_ENOTFOUND); i++)
        rc = disk_rename(backup_dir_path(backup, volume, suffixes[i], from), backup_dir_path(&target, volume, suffixes[i], to));
    return rc != 0 ? rc : disk_sync_folder(to_dir);
}

/* A damaged volume leaves the directory, so that it does not stop the backup of the others. */
static int convert_volume(const struct point_dir *d, struct backup_volume *volume, bool *is_kept)
{
    const struct backup_dir *backup = &d->backup_dir;
    char path[PATH_MAX];
    int rc = backup_dir_recover(backup, volume);

    if (rc == 0)
        rc = volume->bytes[ARRIVAL_DAT] != 0 ? point_volume_adopt(backup, volume) : DFS_ECORRUPT;
    *is_kept = rc != DFS_ECORRUPT && rc != DFS_ESHORT && rc != DFS_ENOTFOUND;
    if (*is_kept)
        return rc;
    snprintf(path, sizeof path, "%s/" UNUSABLE_NAME, backup->dir);
    console_say(d->console,
                "Volume %u is damaged in the backup (%s): check the backup disk. Its files are moved to '%s', and it is fetched "
                "again if the cluster has it.",
                volume->id, dfs_err_text(rc), path);
    return move_unusable(backup, volume, path);
}

static int convert_volumes(struct point_dir *d)
{
    struct backup_dir *backup = &d->backup_dir;

    for (size_t i = 0; i < backup->count;) {
        bool is_kept;
        int rc = convert_volume(d, &backup->volumes[i], &is_kept);

        if (rc != 0)
            return console_error(d->console, "cannot convert volume %u of the backup: %s", backup->volumes[i].id, dfs_err_text(rc));
        if (is_kept)
            i++;
        else
            ARRAY_REMOVE(backup->volumes, backup->count, i);
    }
    return 0;
}

/* What the backup has becomes its first point.  Nothing counts until dfs.backup says so, so the points of an interrupted conversion
 * are removed. */
static int convert(struct point_dir *d, uint64_t run_s)
{
    struct backup_dir *backup = &d->backup_dir;
    bool is_complete = backup->info.complete_s != 0 && backup->info.failed_run == 0;
    uint64_t time_s = is_complete ? backup->info.complete_s : time_of_failed_run(backup, run_s);
    char path[PATH_MAX];
    int rc = points_remove_all(backup->dir);

    d->points.count = 0;
    if (rc == 0)
        rc = disk_mkdir(points_path(backup->dir, "", path));
    if (rc == 0)
        rc = drop_fingerprints(backup);
    if (rc != 0)
        return cannot_write(d, rc);
    if (convert_volumes(d) != 0)
        return 1;
    if (backup->count < backup->info.volumes) /* a restore of the first point must ask for consent */
        backup->info.complete_s = 0;
    if ((backup->count > 0 || is_complete) && add_first_point(d, time_s) != 0)
        return 1;
    if (backup->info.failed_run != 0)
        backup->info.failed_run = d->newest.number + 1;
    return (rc = disk_sync_folder(backup->dir)) == 0 ? 0 : cannot_write(d, rc);
}

int point_dir_claim(struct point_dir *d, const struct backup_info *cluster, uint64_t run_s, bool *is_foreign)
{
    struct backup_dir *backup = &d->backup_dir;
    const struct backup_info before = backup->info;
    char path[PATH_MAX];

    *is_foreign = backup_info_claim(&backup->info, cluster, backup->dir, d->console) != 0;
    if (*is_foreign || (before.has_points == 0 && convert(d, run_s) != 0)) {
        backup->info = before;
        return 1;
    }
    backup->info.has_points = 1;
    backup->info.keep_s = d->keep_s;
    d->is_info_unsaved |=
        before.has_points == 0 || before.keep_s != d->keep_s || before.max_volume_id != backup->info.max_volume_id ||
        before.min_replicas != backup->info.min_replicas || before.balance_mode != backup->info.balance_mode ||
        before.has_auto_replication != backup->info.has_auto_replication || strcmp(before.allowlist, backup->info.allowlist) != 0 ||
        strcmp(before.cluster_id, backup->info.cluster_id) != 0;
    int rc = save_claim(d);
    if (rc != 0 && (rc != DFS_ENOSPC || before.has_points == 0)) {
        backup->info = before;
        return cannot_write(d, rc);
    }
    for (enum saved_part part = 0; part < SAVED_PARTS; part++) {
        snprintf(path, sizeof path, "%s/%s", backup->dir, backup_saved_names[part]);
        (void)disk_unlink(path);
    }
    return 0;
}

/* ---- tidying ---- */

/* A point expires only if both sites' clocks agree, so neither a wrong clock here nor an intruder at the source can hasten it. */
static int expire_points(struct point_dir *d, uint64_t source_s)
{
    struct point_list *list = &d->points;
    uint64_t own_s = own_time_ns(d) / NS_PER_S;
    struct point_terms terms = {.keep_s = d->keep_s,
                                .now_s = source_s != 0 ? min_u64(own_s, source_s) : own_s,
                                .latest_s = max_u64(own_s, source_s),
                                .accepted = d->accepts ? d->newest.number : read_accepted(d->backup_dir.dir),
                                .holds = d->newest.holds};
    size_t halved = d->keep_s != 0 ? points_find_halved(list, terms.accepted) : list->count, kept = 0;
    bool *is_expired = calloc(list->count + 1, sizeof *is_expired);
    char path[PATH_MAX];
    int rc = 0;

    if (is_expired == NULL)
        return DFS_ENOMEM;
    if (terms.latest_s - terms.now_s > CLOCKS_DIFFER_S)
        console_say(d->console, "The clock is %s %s that of the cluster. Recovery points expire by the earlier one.",
                    phrase_span(terms.latest_s - terms.now_s).text, own_s > source_s ? "ahead of" : "behind");
    if (halved < list->count && !d->is_expiry_stopped)
        say_halved(d->backup_dir.dir, &list->v[halved], d->console);
    d->is_expiry_stopped = halved < list->count;
    points_mark_expired(list, &terms, is_expired);
    for (size_t i = 0; i < list->count; i++) {
        const struct point *p = &list->v[i];

        if (is_expired[i] && rc == 0) {
            CHECK(p->is_corrupt || p->number != d->newest.number);
            rc = disk_unlink(point_path(d->backup_dir.dir, p, path));
        }
        if (!is_expired[i] || rc != 0)
            list->v[kept++] = *p;
    }
    list->count = kept;
    free(is_expired);
    return rc;
}

void point_dir_tidy(struct point_dir *d, uint64_t source_s, uint64_t until_ms)
{
    char path[PATH_MAX];
    bool has_corrupt = false;
    int lock_fd = -1, rc = disk_lock(points_path(d->backup_dir.dir, POINTS_LOCK_NAME, path), &lock_fd);

    if (rc == 0)
        rc = expire_points(d, source_s);
    for (size_t i = 0; i < d->points.count; i++)
        has_corrupt |= d->points.v[i].is_corrupt;
    if (rc == 0 && d->points.count > 0 && !has_corrupt)
        point_space_reclaim(d, until_ms);
    if (rc != 0 && rc != DFS_EBUSY)
        cannot_write(d, rc);
    disk_close(&lock_fd);
}
