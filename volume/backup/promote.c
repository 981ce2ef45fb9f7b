/* Cuts the volumes back to the newest point, appends the restored roots, and removes what only a backup has.  dfs.backup records
 * the stage, and each stage can be repeated. */
#include <fcntl.h>

#include "needle/err.h"
#include "net/health/advice.h"
#include "net/sys/disk.h"
#include "net/text/reporter.h"
#include "volume/backup/index_mark.h"
#include "volume/backup/outcome.h"
#include "volume/backup/point_dir.h"
#include "volume/backup/restore_source.h"
#include "volume/backup/restore_target.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/store.h"
#include "volume/engine/store_directories.h"
#include "volume/tools/tools.h"

struct promotion {
    struct console console;
    struct backup_dir backup_dir;
    struct backup_info stored_info; /* without the figures of the point */
    struct restore_plan plan;
    struct restore_target target;
};

static int set_stage(struct promotion *p, enum promotion_stage stage)
{
    p->stored_info.promotion = stage;
    return backup_dir_write_info(&(struct backup_dir){.dir = p->backup_dir.dir, .info = p->stored_info});
}

/* ---- the volumes ---- */

struct open_volume {
    int fd[ARRIVAL_VIF];
    uint64_t bytes[ARRIVAL_VIF];
    bool is_changed;
};

static int append_to_file(void *arg, enum arrival_file file, struct bytes piece)
{
    struct open_volume *v = arg;

    v->is_changed = true;
    v->bytes[file] += piece.n;
    return disk_write(v->fd[file], piece.p, piece.n, v->bytes[file] - piece.n);
}

/* A .dat stays as it is, because the server may still find files in it. */
static int give_up_volume(const struct backup_dir *backup, const struct backup_volume *volume)
{
    char path[PATH_MAX];
    struct stat st;

    if (disk_stat(backup_dir_path(backup, volume, backup_suffixes[ARRIVAL_DAT], path), &st) != DFS_ENOTFOUND)
        return 0;
    return backup_dir_remove(backup, volume);
}

static int promote_volume(struct promotion *p, size_t index)
{
    const struct backup_volume *volume = &p->backup_dir.volumes[index];
    struct open_volume v = {.fd = {-1, -1}, .bytes = {volume->bytes[ARRIVAL_DAT], volume->bytes[ARRIVAL_IDX]}};
    char path[PATH_MAX];
    int rc = 0;

    if (p->plan.source.volumes[index].is_lost)
        return give_up_volume(&p->backup_dir, volume);
    for (int i = ARRIVAL_IDX; i >= ARRIVAL_DAT && rc == 0; i--) {
        uint64_t bytes = 0;

        if ((rc = disk_open(backup_dir_path(&p->backup_dir, volume, backup_suffixes[i], path), O_RDWR, &v.fd[i])) == 0)
            rc = disk_size(v.fd[i], &bytes);
        if (rc == 0 && bytes != v.bytes[i])
            rc = bytes > v.bytes[i] ? disk_truncate(v.fd[i], v.bytes[i]) : DFS_ESHORT;
        v.is_changed |= bytes != v.bytes[i] || volume->stored_bytes[i] != v.bytes[i];
    }
    if (rc == 0)
        rc = restore_source_change(&p->plan.source, index, v.bytes[ARRIVAL_DAT], &p->plan.changes, append_to_file, &v);
    for (int i = ARRIVAL_DAT; i <= ARRIVAL_IDX; i++) {
        rc = rc == 0 && v.is_changed ? disk_sync(v.fd[i]) : rc;
        disk_close(&v.fd[i]);
    }
    return rc;
}

static int join_new_cluster(struct promotion *p)
{
    struct cluster_mark mark = {.volume_id = (uint32_t)p->stored_info.max_volume_id};
    struct store_options o;
    struct store *store;

    memcpy(mark.id, p->plan.cluster_id, sizeof mark.id);
    store_options_init(&o);
    store_options_min_free(&o, (struct min_free){0});
    o.dirs[o.dir_count++] = p->backup_dir.dir;
    disk_close(&p->backup_dir.lock_fd);
    int rc = store_open(&o, &store);
    if (rc != 0)
        return rc;
    rc = store_join_cluster(store, &mark, true);
    store_stop(store);
    store_free(store);
    return rc;
}

/* The backup stays usable until the stage is set, so all that depends on the operator comes before that.  Returns 1 after printing
 * an error, or an error code. */
static int promote_volumes(struct promotion *p)
{
    const struct restore_hooks *hooks = p->plan.hooks;
    struct backup_dir *backup = &p->backup_dir;

    if (restore_plan_make(&p->plan) != 0 || restore_plan_reject_losses(&p->plan) != 0)
        return 1;
    if (restore_target_claim(&p->target, &p->plan) != 0)
        return 1;
    int rc = hooks->seed(hooks->arg, &p->plan.source, p->target.master_dir);
    if (rc == 0)
        rc = set_stage(p, PROMOTION_CUTTING);
    for (size_t i = 0; i < backup->count && rc == 0; i++)
        rc = promote_volume(p, i);
    for (size_t i = backup->count; i < backup->count + backup->unused_count && rc == 0; i++)
        rc = backup_dir_remove(backup, &backup->volumes[i]);
    if (rc == 0)
        rc = join_new_cluster(p);
    if (rc == 0)
        rc = restore_target_finish(&p->target);
    return rc != 0 ? rc : set_stage(p, PROMOTION_CLEANING);
}

/* ---- the rest of the backup ---- */

static int remove_if_of_backup(const char *name, void *dir)
{
    char path[PATH_MAX];
    struct bytes base, collection;
    const char *suffix = strrchr(name, '.');
    uint32_t id;
    bool is_of_backup = strcmp(name, backup_saved_names[SAVED_JOURNALS]) == 0 ||
                        strcmp(name, backup_saved_names[SAVED_POLICIES]) == 0 ||
                        strncmp(name, BACKUP_CHECKED_NAME, strlen(BACKUP_CHECKED_NAME)) == 0;

    if (suffix != NULL && (strcmp(suffix, BACKUP_META_SUFFIX) == 0 || strncmp(suffix, ".next-", strlen(".next-")) == 0))
        is_of_backup = name_strip_suffix(bytes_str(name), suffix, &base) && volume_base_parse(base, &collection, &id) == 0;
    snprintf(path, sizeof path, "%s/%s", (const char *)dir, name);
    return is_of_backup ? disk_unlink(path) : 0;
}

static int clean_up(struct promotion *p)
{
    const char *dir = p->backup_dir.dir;
    char path[PATH_MAX];
    int rc = disk_list(dir, remove_if_of_backup, (void *)(uintptr_t)dir);

    if (rc == 0)
        rc = points_remove_all(dir);
    if (rc == 0)
        rc = restore_target_unmark(dir, &p->console);
    snprintf(path, sizeof path, "%s/" BACKUP_INFO_NAME, dir);
    if (rc == 0)
        rc = disk_unlink(path);
    return rc != 0 ? rc : disk_sync_folder(dir);
}

/* The journals of an incomplete point are whole unless they had to stop waiting for a volume. */
static bool may_lose_better_point(const struct backup_dir *backup)
{
    const struct point *p = &backup->point;

    if (p->complete_s == p->time_s || p->number == 1)
        return false;
    if (point_has_loss(p))
        return true;
    /* There may be no complete point, or its clock may have been ahead. */
    return point_is_overdue(p, p->complete_s) || point_ends_wait(p, backup->info.refused_s);
}

/* Returns 1 after printing why an earlier point may be the one that is wanted. */
static int protect_earlier_points(const struct backup_dir *backup, struct console *c)
{
    static const char advice[] =
        "and a promotion removes all others: add -accept, or restore an earlier one of `dfs backup -list` with -dir and -at";
    uint64_t halved_s;

    if (may_lose_better_point(backup))
        return console_error(c, "the newest point is incomplete and may have damaged disks or buckets, %s", advice);
    if (point_dir_find_halved(backup->dir, &halved_s, c) != 0)
        return 1;
    return halved_s == 0 ? 0
                         : console_error(c, "the newest point follows the loss of more than half of the data by %s, %s",
                                         phrase_time(halved_s).text, advice);
}

static void say_unverified(const struct backup_dir *backup, struct console *c)
{
    uint64_t bytes = 0, oldest_s = UINT64_MAX;

    if (backup->count == 0)
        return;
    for (const struct backup_volume *volume = backup->volumes; volume < backup->volumes + backup->count; volume++) {
        bytes += volume->bytes[ARRIVAL_DAT];
        oldest_s = min_u64(oldest_s, volume->verified_s);
    }
    console_say(c, "The promotion has not verified the contents of its %s, with %s.",
                phrase_count(backup->count, "volume", "volumes").text, phrase_bytes(bytes).text);
    if (oldest_s != 0)
        console_say(c, "The backup has verified each of them since %s.", phrase_time(oldest_s).text);
    console_say(c, "The new server scrubs them in the background. To wait for that, start it and run: %s",
                advice_command("dfs scrub").text);
}

static int promote(struct promotion *p)
{
    struct backup_dir *backup = &p->backup_dir;
    int rc = 0;

    p->stored_info = backup->info;
    if (backup->info.promotion == PROMOTION_CLEANING)
        return clean_up(p);
    if (backup->info.has_points == 0 && backup->info.complete_s == 0)
        return console_error(&p->console, "no run of this backup was complete: restore it with -dir instead");
    for (size_t i = 0; i < backup->count && rc == 0; i++)
        rc = backup_dir_recover(backup, &backup->volumes[i]);
    if (rc == 0 && backup->info.has_points != 0 && backup_dir_select(backup, 0, &p->console) != 0)
        return 1;
    if (rc == 0 && backup->info.has_points != 0 && backup->info.promotion == PROMOTION_NONE && !p->plan.options->accept &&
        protect_earlier_points(backup, &p->console) != 0)
        return 1;
    if (rc == 0 && (rc = promote_volumes(p)) == 0) {
        restore_say_time(backup, &p->console);
        say_unverified(backup, &p->console);
    }
    return rc != 0 ? rc : clean_up(p);
}

static void advise_start(struct promotion *p)
{
    const char *dir = p->backup_dir.dir;

    console_say(
        &p->console,
        "'%s' is now the data directory of a new cluster; docs/second-site.md configures the service for it. To serve it "
        "by hand from this host alone, add -ip with this host's address, and -s3, -nbd or -fs with their certificates and "
        "key files, to this: %s",
        dir,
        advice_command("dfs server -conf /dev/null -dir %s -master.dir %s -master.minReplicas 1", dir, p->target.master_dir).text);
}

int promote_main(const struct file_tool_options *o, const struct restore_hooks *hooks, const char *dir)
{
    struct promotion p = {.plan = {.options = o, .hooks = hooks, .console = &p.console, .backup = &p.backup_dir},
                          .target = {.hooks = hooks,
                                     .console = &p.console,
                                     .dirs = {dir},
                                     .dir_count = 1,
                                     .master_dir = o->master_dir[0] != '\0' ? o->master_dir : dir,
                                     .is_in_place = true}};
    struct cluster_mark mark;

    if (console_start(&p.console, "restore") != 0)
        return 1;
    /* Once the directory has joined its cluster, the master's state has been written. */
    if (!store_dir_read_cluster(dir, &mark) && restore_target_reserve(&p.target) != 0)
        return 1;
    int rc = backup_dir_open_to_promote(&p.backup_dir, dir, &p.console);
    if (rc == 0)
        rc = promote(&p);
    if (rc == 0)
        advise_start(&p);
    else if (rc < 0)
        console_error(&p.console, "'%s' is not promoted: %s", dir, dfs_err_text(rc));
    if (o->json && rc == 0 && p.console.status == 0)
        outcome_print_restore(&p.backup_dir, p.backup_dir.count);
    restore_plan_release(&p.plan);
    backup_dir_close(&p.backup_dir);
    return p.console.status;
}
