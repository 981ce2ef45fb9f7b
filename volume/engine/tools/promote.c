/* Cuts the volumes back to the newest point, appends the restored roots, and removes what only a backup has.  dfs.backup records
 * the stage, and each stage can be repeated. */
#include <fcntl.h>

#include "needle/err.h"
#include "net/health/advice.h"
#include "net/sys/disk.h"
#include "net/text/reporter.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/store.h"
#include "volume/engine/tools/point_dir.h"
#include "volume/engine/tools/restore_source.h"
#include "volume/engine/tools/tools.h"

struct promotion {
    const struct restore_hooks *hooks;
    const char *master_dir;
    bool accepts_damage;
    struct console console;
    struct backup_dir backup_dir;
    struct backup_info stored_info; /* without the figures of the point */
    struct restore_source source;
    struct restore_changes changes;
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

/* A file that is too short is left to the server, which reports what is lost. */
static int promote_volume(struct promotion *p, size_t index)
{
    const struct backup_volume *n = &p->backup_dir.volumes[index];
    struct open_volume v = {.fd = {-1, -1}, .bytes = {n->bytes[ARRIVAL_DAT], n->bytes[ARRIVAL_IDX]}};
    char path[PATH_MAX];
    int rc = n->bytes[ARRIVAL_DAT] != 0 ? 0 : DFS_ECORRUPT;

    for (int i = ARRIVAL_IDX; i >= ARRIVAL_DAT && rc == 0; i--) {
        uint64_t bytes = 0;

        if ((rc = disk_open(backup_dir_path(&p->backup_dir, n, backup_suffixes[i], path), O_RDWR, &v.fd[i])) == 0)
            rc = disk_size(v.fd[i], &bytes);
        if (rc == 0 && bytes != v.bytes[i])
            rc = bytes > v.bytes[i] ? disk_truncate(v.fd[i], v.bytes[i]) : DFS_ESHORT;
        v.is_changed |= bytes != v.bytes[i] || n->stored_bytes[i] != v.bytes[i];
    }
    if (rc == 0)
        rc = restore_source_change(&p->source, index, v.bytes[ARRIVAL_DAT], &p->changes, append_to_file, &v);
    for (int i = ARRIVAL_DAT; i <= ARRIVAL_IDX; i++) {
        rc = rc == 0 && v.is_changed ? disk_sync(v.fd[i]) : rc;
        disk_close(&v.fd[i]);
    }
    if (rc != DFS_ECORRUPT && rc != DFS_ESHORT && rc != DFS_ENOTFOUND)
        return rc;
    console_error(&p->console, "volume %u is damaged, and stays as it is: `dfs check` lists what is lost", n->id);
    return 0;
}

static int join_new_cluster(struct promotion *p)
{
    struct cluster_mark mark = {.volume_id = (uint32_t)p->stored_info.max_volume_id};
    struct store_options o;
    struct store *store;

    memcpy(mark.id, p->stored_info.restored_id, sizeof mark.id);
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

/* The master's state comes first, because that step fails if its directory is in use, and the mirror can then go on. */
static int promote_volumes(struct promotion *p)
{
    struct backup_dir *s = &p->backup_dir;
    int rc = restore_source_init(&p->source, s);

    if (rc == 0 && p->hooks->prepare(p->hooks->arg, &p->source, &p->changes) != 0)
        rc = DFS_ECORRUPT;
    if (rc == 0)
        rc = p->hooks->seed(p->hooks->arg, &p->source, p->master_dir);
    if (rc == 0)
        rc = restore_set_marker(s->dir, "", &p->console);
    if (rc == 0)
        rc = set_stage(p, PROMOTION_CUTTING);
    for (size_t i = 0; i < s->count && rc == 0; i++)
        rc = promote_volume(p, i);
    for (size_t i = s->count; i < s->count + s->unused_count && rc == 0; i++)
        rc = backup_dir_remove(s, &s->volumes[i]);
    if (rc == 0)
        rc = join_new_cluster(p);
    if (rc == 0 && s->count < s->info.volumes)
        console_error(&p->console, "%s missing from the backup",
                      phrase_count(s->info.volumes - s->count, "volume is", "volumes are").text);
    return rc != 0 ? rc : set_stage(p, PROMOTION_CLEANING);
}

/* ---- the rest of the backup ---- */

static int remove_if_of_backup(const char *name, void *dir)
{
    char path[PATH_MAX];
    struct bytes base, collection;
    const char *suffix = strrchr(name, '.');
    uint32_t id;
    bool is_of_backup =
        strcmp(name, backup_saved_names[SAVED_JOURNALS]) == 0 || strcmp(name, backup_saved_names[SAVED_POLICIES]) == 0;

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
        rc = restore_set_marker(dir, NULL, &p->console);
    snprintf(path, sizeof path, "%s/" BACKUP_INFO_NAME, dir);
    if (rc == 0)
        rc = disk_unlink(path);
    return rc != 0 ? rc : disk_sync_folder(dir);
}

static bool is_overdue(const struct point *p, uint64_t since_s)
{
    return since_s != 0 && p->time_s >= since_s + POINT_OUTAGE_S;
}

/* The journals of an incomplete point are whole unless they had to stop waiting for a volume. */
static bool may_lose_better_point(const struct backup_dir *s)
{
    const struct point *p = &s->point;

    if (p->complete_s == p->time_s)
        return false;
    if (point_has_loss(p))
        return true;
    /* There may be no complete point, or its clock may have been ahead. */
    return is_overdue(p, p->complete_s) || is_overdue(p, p->outage_s) || is_overdue(p, s->info.refused_s);
}

/* Returns 1 after printing why an earlier point may be the one that is wanted. */
static int protect_earlier_points(const struct backup_dir *s, struct console *c)
{
    static const char advice[] =
        "and a promotion removes all others: add -accept, or restore an earlier one of `dfs backup -list` with -dir and -at";
    uint64_t halved_s;

    if (may_lose_better_point(s))
        return console_error(c, "the newest point is incomplete and may have damaged disks or buckets, %s", advice);
    if (point_dir_find_halved(s->dir, &halved_s, c) != 0)
        return 1;
    return halved_s == 0 ? 0
                         : console_error(c, "the newest point follows the loss of more than half of the data by %s, %s",
                                         phrase_time(halved_s).text, advice);
}

static int promote(struct promotion *p)
{
    struct backup_dir *s = &p->backup_dir;
    int rc = 0;

    p->stored_info = s->info;
    if (s->info.promotion == PROMOTION_CLEANING)
        return clean_up(p);
    if (s->info.has_points == 0 && s->info.complete_s == 0)
        return console_error(&p->console, "no run of this backup was complete: restore it with -dir instead");
    for (size_t i = 0; i < s->count && rc == 0; i++)
        rc = backup_dir_recover(s, &s->volumes[i]);
    if (rc == 0 && s->info.has_points != 0 && backup_dir_select(s, 0, &p->console) != 0)
        return 1;
    if (rc == 0 && s->info.has_points != 0 && s->info.promotion == PROMOTION_NONE && !p->accepts_damage &&
        protect_earlier_points(s, &p->console) != 0)
        return 1;
    if (rc == 0 && (rc = promote_volumes(p)) == 0)
        restore_say_time(s, &p->console);
    return rc != 0 ? rc : clean_up(p);
}

int promote_main(const struct file_tool_options *o, const struct restore_hooks *hooks, const char *dir)
{
    struct promotion p = {
        .hooks = hooks, .master_dir = o->master_dir[0] != '\0' ? o->master_dir : dir, .accepts_damage = o->accept};

    if (console_start(&p.console, "restore") != 0)
        return 1;
    int rc = backup_dir_open_to_promote(&p.backup_dir, dir, &p.console) == 0 ? promote(&p) : 1;
    if (rc == 0)
        console_say(
            &p.console,
            "'%s' is now the data directory of a new cluster. To serve it from this host alone, run this, with -s3, -nbd or -fs if "
            "you use them: %s",
            dir, advice_command("dfs server -conf /dev/null -dir %s -master.dir %s -master.minReplicas 1", dir, p.master_dir).text);
    else if (rc < 0)
        console_error(&p.console, "'%s' is not promoted: %s", dir, dfs_err_text(rc));
    restore_source_release(&p.source);
    backup_dir_close(&p.backup_dir);
    return p.console.status;
}
