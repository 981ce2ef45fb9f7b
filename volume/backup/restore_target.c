/* Decides which directories a restore may write, marks them, and checks those marks when a server starts. */
#include "volume/backup/restore_target.h"

#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/mounts.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/store_directories.h"

#define FINISHED_NAME    "dfs.restored"
#define MARKER_BYTES_MAX 1024u
#define MARKER_TEXT      "`dfs restore` has not finished in this directory. Run it again.\n"
#define POINT_FIELDS     "\nat=%.100s\npoint_time_s="
/* What release 0.4.0 wrote in place of those fields. */
#define OLD_POINT_NOTE   "With -at '%.100s', it has chosen the recovery point of second "

static const char *path_in(const char *dir, const char *name, char out[PATH_MAX])
{
    if (snprintf(out, PATH_MAX, "%s/%s", dir, name) >= PATH_MAX)
        out[0] = '\0'; /* a truncated path could name another file */
    return out;
}

static bool has_file(const char *dir, const char *name)
{
    char path[PATH_MAX];
    struct stat st;

    return disk_stat(path_in(dir, name, path), &st) == 0;
}

/* The text is "" if the file cannot be read. */
static void read_text(const char *dir, const char *name, char *out, size_t cap)
{
    char path[PATH_MAX], *text = NULL;
    size_t n;
    int rc = disk_read_file(path_in(dir, name, path), cap, &text, &n);

    snprintf(out, cap, "%s", rc == 0 ? text : "");
    free(text);
}

static int report_write(struct console *c, const char *dir, int rc)
{
    if (rc == 0)
        return 0;
    if (rc == DFS_ENOTFOUND)
        return console_error(c, "cannot create '%s': its parent directory does not exist", dir);
    return console_error(c, "cannot write in '%s': %s", dir, dfs_err_text(rc));
}

static int write_text(const char *dir, const char *name, const char *text, struct console *c)
{
    char path[PATH_MAX];

    return report_write(c, dir, disk_replace_file(path_in(dir, name, path), text, strlen(text)));
}

static int remove_durably(const char *dir, const char *name)
{
    char path[PATH_MAX];
    int rc = disk_unlink(path_in(dir, name, path));

    if (rc != 0)
        return rc;
    return disk_sync_folder(dir);
}

/* ---- what a directory holds ---- */

/* The data directories, and then the master's, which may be one of them.  NULL after the last. */
static const char *nth_dir(const struct restore_target *t, uint32_t index)
{
    if (index < t->dir_count)
        return t->dirs[index];
    return index == t->dir_count && t->master_dir[0] != '\0' ? t->master_dir : NULL;
}

static bool is_promoted_dir(const struct restore_target *t, const char *dir)
{
    struct stat a, b;

    return t->is_in_place && disk_stat(dir, &a) == 0 && disk_stat(t->dirs[0], &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

static bool is_volume_file(const char *name)
{
    struct bytes suffix;

    return volume_name_id(bytes_str(name), &suffix) != 0;
}

static int find_volume(const char *name, void *)
{
    return is_volume_file(name) ? DFS_EEXIST : 0;
}

static struct dir_owner owner_of_data(const char *dir)
{
    struct dir_owner owner = {.is_used = has_file(dir, BACKUP_INFO_NAME)};
    struct cluster_mark mark;

    if (store_dir_read_cluster(dir, &mark)) {
        memcpy(owner.cluster_id, mark.id, sizeof owner.cluster_id);
        owner.is_used |= mark.term != 0;
    } else {
        owner.is_used |= disk_list(dir, find_volume, NULL) == DFS_EEXIST;
    }
    return owner;
}

static bool is_nobody(struct dir_owner owner)
{
    return !owner.is_used && owner.cluster_id[0] == '\0';
}

static bool is_of_other_plan(const struct dir_owner *owner, const struct restore_plan *plan)
{
    return owner->cluster_id[0] != '\0' && strcmp(owner->cluster_id, plan->cluster_id) != 0;
}

/* ---- before the backup is read ---- */

/* An empty file fits on a full disk, and leaves the plan of an earlier attempt as it is. */
static int create_marker(const char *dir)
{
    char path[PATH_MAX];
    int fd = -1;
    int rc = disk_mkdir(dir);

    if (rc == 0)
        rc = disk_open(path_in(dir, RESTORE_MARKER_NAME, path), O_WRONLY | O_CREAT, &fd);
    disk_close(&fd);
    if (rc == 0)
        rc = disk_sync_folder(dir);
    return rc;
}

/* Finds a backup above `dir`, which need not exist yet.  Another file system that is mounted in a backup is not part of it. */
static bool find_enclosing_backup(const char *dir, char out[PATH_MAX])
{
    char copy[PATH_MAX];
    struct stat first, st;

    snprintf(copy, sizeof copy, "%s", dir);
    if (!path_resolve(dir, out) && !path_resolve(dirname(copy), out))
        return false;
    if (has_file(dir, BACKUP_INFO_NAME) || disk_stat(out, &first) != 0)
        return false;
    while (out[0] == '/' && disk_stat(out, &st) == 0 && st.st_dev == first.st_dev) {
        if (has_file(out, BACKUP_INFO_NAME))
            return true;
        *strrchr(out, '/') = '\0';
    }
    return false;
}

int restore_target_reserve(const struct restore_target *t)
{
    int status = 0;

    for (uint32_t i = 0; nth_dir(t, i) != NULL; i++) {
        const char *dir = nth_dir(t, i);
        char backup[PATH_MAX];

        if (strlen(dir) >= PATH_MAX - 2 * NAME_MAX)
            return console_error(t->console, "a directory name is too long");
        if (t->is_in_place && strcmp(dir, t->dirs[0]) == 0)
            continue;
        if (!t->is_in_place && find_enclosing_backup(dir, backup)) {
            if (status == 0)
                status = console_error(t->console, "'%s' is inside the backup '%s': name a directory outside it", dir, backup);
            continue;
        }
        if (!is_nobody(owner_of_data(dir)) || !is_nobody(t->hooks->owner_of_state(dir)))
            continue;
        int rc = create_marker(dir);
        if (status == 0)
            status = report_write(t->console, dir, rc);
    }
    return status;
}

/* 0 if the marker does not have the key. */
static uint64_t number_after(const char *marker, const char *key)
{
    const char *found = strstr(marker, key);

    return found != NULL ? strtoull(found + strlen(key), NULL, 10) : 0;
}

uint64_t restore_target_noted_time(const struct restore_target *t, const char *at)
{
    char marker[MARKER_BYTES_MAX], key[MARKER_BYTES_MAX], old_key[MARKER_BYTES_MAX];

    snprintf(key, sizeof key, POINT_FIELDS, at);
    snprintf(old_key, sizeof old_key, OLD_POINT_NOTE, at);
    for (uint32_t i = 0; i < t->dir_count; i++) {
        read_text(t->dirs[i], RESTORE_MARKER_NAME, marker, sizeof marker);
        uint64_t time_s = number_after(marker, key);

        if (time_s == 0)
            time_s = number_after(marker, old_key);
        if (time_s != 0)
            return time_s;
    }
    return 0;
}

/* ---- the claim ---- */

/* The marker must name the cluster of the volumes, because an operator may have moved others into a marked directory.  A marker of
 * release 0.3.0 names none. */
static bool is_left_by_attempt(const struct dir_owner *data, const char *marker, const struct restore_plan *plan)
{
    if (marker[0] == '\0')
        return false;
    return strstr(marker, data->cluster_id) != NULL || strcmp(data->cluster_id, plan->backup->info.restored_id) == 0;
}

static int check_dir(struct restore_target *t, const char *dir, const struct restore_plan *plan)
{
    struct dir_owner data = {.is_used = false}, state = t->hooks->owner_of_state(dir);
    char marker[MARKER_BYTES_MAX];

    if (!is_promoted_dir(t, dir))
        data = owner_of_data(dir);
    read_text(dir, RESTORE_MARKER_NAME, marker, sizeof marker);
    t->was_unfinished |= marker[0] != '\0';
    if (data.is_used)
        return console_error(t->console, "'%s' is already %s: restore into an empty directory", dir,
                             has_file(dir, BACKUP_INFO_NAME) ? "a backup" : "a server's data directory");
    if (is_of_other_plan(&data, plan) && !is_left_by_attempt(&data, marker, plan))
        return console_error(t->console, "'%s' holds an earlier restore or another cluster: restore into an empty directory", dir);
    if (state.is_used)
        return console_error(t->console, "a master has already used '%s': name an empty directory instead", dir);
    if (is_of_other_plan(&state, plan) && marker[0] == '\0' && strncmp(state.cluster_id, plan->cluster_id, BACKUP_ID_CHARS) != 0)
        return console_error(t->console, "'%s' has the master's state from another backup: name an empty directory instead", dir);
    return 0;
}

static int remove_if_volume(const char *name, void *dir)
{
    char path[PATH_MAX];

    if (!is_volume_file(name))
        return 0;
    return disk_unlink(path_in(dir, name, path));
}

/* The lock excludes an attempt that is still running.  dfs.cluster goes last, so that the next attempt can continue this. */
static int discard_attempt(const char *dir)
{
    char path[PATH_MAX];
    int lock_fd = -1;

    CHECK(has_file(dir, RESTORE_MARKER_NAME) && !has_file(dir, BACKUP_INFO_NAME));
    int rc = disk_lock(path_in(dir, LOCATION_LOCK_NAME, path), &lock_fd);
    if (rc == 0)
        rc = disk_list(dir, remove_if_volume, (void *)(uintptr_t)dir);
    if (rc == 0)
        rc = disk_sync_folder(dir);
    if (rc == 0)
        rc = remove_durably(dir, LOCATION_CLUSTER_NAME);
    disk_close(&lock_fd);
    return rc;
}

/* A point that is doubtful is not noted, so that the same command takes a better one as soon as there is one. */
static int record_plan(const struct restore_target *t, const char *dir, const struct restore_plan *plan)
{
    const struct backup_dir *backup = plan->backup;
    struct dir_owner data = owner_of_data(dir);
    char marker[MARKER_BYTES_MAX];
    int rc = 0;

    if (is_of_other_plan(&data, plan) && is_promoted_dir(t, dir))
        rc = remove_durably(dir, LOCATION_CLUSTER_NAME);
    else if (is_of_other_plan(&data, plan))
        rc = discard_attempt(dir);
    if (rc != 0)
        return report_write(t->console, dir, rc);
    int n = snprintf(marker, sizeof marker, MARKER_TEXT "\nbackup=%.300s\nvolumes=%" PRIu64 "\ncluster=%s\n", backup->dir,
                     backup->info.volumes, plan->cluster_id);
    if (backup->point.number != 0 && (!plan->is_doubtful || restore_plan_accepts(plan, LOSS_INCOMPLETE)))
        snprintf(marker + n, sizeof marker - (size_t)n, POINT_FIELDS "%" PRIu64 "\n", plan->options->at, backup->point.time_s);
    return write_text(dir, RESTORE_MARKER_NAME, marker, t->console);
}

int restore_target_claim(struct restore_target *t, const struct restore_plan *plan)
{
    int status = 0;

    if (plan->options->volumes[0] != '\0' && t->master_dir[0] != '\0') {
        struct dir_owner state = t->hooks->owner_of_state(t->master_dir);

        if (state.is_used && strcmp(state.cluster_id, plan->cluster_id) == 0)
            t->master_dir = "";
    }
    for (uint32_t i = 0; nth_dir(t, i) != NULL && status == 0; i++)
        status = check_dir(t, nth_dir(t, i), plan);
    for (uint32_t i = 0; nth_dir(t, i) != NULL && status == 0; i++)
        status = record_plan(t, nth_dir(t, i), plan);
    return status;
}

/* ---- the end ---- */

int restore_target_unmark(const char *dir, struct console *c)
{
    return report_write(c, dir, remove_durably(dir, RESTORE_MARKER_NAME));
}

/* The master's directory is released first, because only the markers of the data directories keep the next run at this point. */
int restore_target_finish(const struct restore_target *t)
{
    char resolved[PATH_MAX];
    int status = 0;

    if (t->master_dir[0] != '\0') {
        const char *master_dir = path_resolve(t->master_dir, resolved) ? resolved : t->master_dir;

        for (uint32_t i = 0; i < t->dir_count && status == 0; i++)
            status = write_text(t->dirs[i], FINISHED_NAME, master_dir, t->console);
        if (status == 0 && !is_promoted_dir(t, t->master_dir))
            status = restore_target_unmark(t->master_dir, t->console);
    }
    for (uint32_t i = 0; i < t->dir_count && status == 0 && !t->is_in_place; i++)
        status = restore_target_unmark(t->dirs[i], t->console);
    return status;
}

/* ---- the start of a server ---- */

bool restore_is_unfinished(const char *dir)
{
    if (has_file(dir, RESTORE_MARKER_NAME)) {
        log_error("`dfs restore` has not finished in '%s': run it again.  It names what it cannot restore, and how to accept that "
                  "loss.  If you have given up that restore, remove '%s/" RESTORE_MARKER_NAME "'",
                  dir, dir);
        return true;
    }
    if (!has_file(dir, BACKUP_INFO_NAME) || has_file(dir, LOCATION_CLUSTER_NAME))
        return false;
    log_error("'%s' is a backup: `dfs restore %s -dir NEW` copies it into a new data directory.  With -inPlace instead of -dir, "
              "it becomes a data directory itself, and is no longer a backup",
              dir, dir);
    return true;
}

bool restore_lacks_its_master(const char *dir, const char *master_dir, dir_owner_fn *owner_of_state)
{
    char written_to[PATH_MAX];

    if (!has_file(dir, FINISHED_NAME))
        return false;
    struct dir_owner data = owner_of_data(dir);
    if (data.is_used || is_nobody(data))
        return false;
    struct dir_owner state = owner_of_state(master_dir);
    if (!state.is_used && strcmp(state.cluster_id, data.cluster_id) == 0)
        return false;
    read_text(dir, FINISHED_NAME, written_to, sizeof written_to);
    log_error("'%s' does not have the master's state that was restored with '%s'.  `dfs restore` has written it to '%s': set "
              "-master.dir to that, or move `raft` and `state` from there.  If another master has started on it, remove "
              "'%s/" FINISHED_NAME "'",
              master_dir, dir, written_to, dir);
    return true;
}

void restore_note_start(const char *dir)
{
    if (has_file(dir, FINISHED_NAME))
        (void)remove_durably(dir, FINISHED_NAME); /* the server reports a directory that it cannot write */
}
