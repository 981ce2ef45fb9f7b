/* Opens the journal directory (-journalDir) at a start.  Unlike a data directory, it never keeps the server from starting. */
#include "volume/engine/location/location_journal_dir.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/cluster/uuid.h"
#include "net/sys/log.h"
#include "net/sys/mounts.h"
#include "volume/engine/store_internal.h"

/* A file in the data directories.  It has the -journalDir as given and then its mount point, each ended by a NUL. */
#define MOUNT_FILE_NAME      "dfs.journal-mount"
#define MOUNT_FILE_BYTES_MAX ((size_t)2 * VOLUME_PATH_MAX)

/* ---- the mount point ---- */

/* This compares devices, because the table of mounts also lists a directory that systemd has bound to itself. */
static bool is_mount_point(const char *path)
{
    char parent[MOUNT_FILE_BYTES_MAX + sizeof "/.."];
    struct stat own, above;

    snprintf(parent, sizeof parent, "%s/..", path);
    return disk_stat(path, &own) == 0 && disk_stat(parent, &above) == 0 && own.st_dev != above.st_dev;
}

/* The result is "" for the root file system. */
static void find_mount_point(const struct disk_location *loc, char out[VOLUME_PATH_MAX])
{
    memcpy(out, loc->dir, VOLUME_PATH_MAX);
    for (char *slash = strrchr(out, '/'); slash != NULL && !is_mount_point(out); slash = strrchr(out, '/'))
        *slash = '\0';
}

struct mount_write {
    struct disk_location *data_dir;
    char text[MOUNT_FILE_BYTES_MAX];
    size_t bytes; /* 0 removes the file */
};

static void run_mount_write(void *arg)
{
    const struct mount_write *w = arg;
    char path[VOLUME_PATH_MAX];
    int rc = disk_location_path(w->data_dir, MOUNT_FILE_NAME, path);

    if (rc == 0)
        rc = disk_location_verify(w->data_dir);
    if (rc == 0)
        rc = w->bytes != 0 ? disk_replace_file(path, w->text, w->bytes) : disk_unlink(path);
    if (rc != 0)
        log_warning("cannot write '%s', which records the mount point of -journalDir: %s", path, dfs_err_text(rc));
}

static void save_mount_point(const struct disk_location *loc)
{
    static const struct disk_job job = {.run = run_mount_write, .arg_bytes = sizeof(struct mount_write)};
    char mount_point[VOLUME_PATH_MAX];

    find_mount_point(loc, mount_point);
    for (uint32_t i = 0; i < loc->store->location_count; i++) {
        struct mount_write w = {.data_dir = loc->store->locations[i]};

        if (w.data_dir->read_only || disk_type_is_journal(w.data_dir->disk_type))
            continue;
        if (mount_point[0] != '\0' && w.data_dir->dev != loc->dev)
            w.bytes = (size_t)snprintf(w.text, sizeof w.text, "%s%c%s", loc->dir_as_given, '\0', mount_point) + 1;
        (void)disk_location_run(w.data_dir, &job, &w);
    }
}

void store_save_journal_mount(struct store *s, uint32_t index)
{
    if (disk_type_is_journal(store_disk_type(s, index)))
        save_mount_point(s->locations[index]);
}

/* A file that is unreadable, corrupt or about another -journalDir is ignored. */
static int check_saved_mount(const struct disk_location *data_dir, const char *journal_dir, char why[DIR_WHY_MAX])
{
    char path[VOLUME_PATH_MAX], *text = NULL;
    size_t bytes = 0, name_bytes = strlen(journal_dir) + 1;
    int rc = 0;

    if (disk_location_is_released(data_dir) || disk_location_path(data_dir, MOUNT_FILE_NAME, path) != 0)
        return 0;
    if (disk_read_file(path, MOUNT_FILE_BYTES_MAX, &text, &bytes) != 0)
        return 0;
    bool applies = bytes > name_bytes && text[bytes - 1] == '\0' && strcmp(text, journal_dir) == 0;
    if (applies && !is_mount_point(text + name_bytes))
        rc = dir_fail(why, DFS_ENOTFOUND,
                      "its disk is not mounted at '%s' (if that is intended, delete " MOUNT_FILE_NAME " in each data directory)",
                      text + name_bytes);
    free(text);
    return rc;
}

static int check_mounted(const char *path, char why[DIR_WHY_MAX])
{
    char resolved[PATH_MAX], mount_point[PATH_MAX];
    bool exists = path_resolve(path, resolved);

    if (!mount_is_missing(exists ? resolved : path, mount_point))
        return 0;
    return dir_fail(why, DFS_ENOTFOUND, "'%s' of " MOUNTS_CONFIGURED " is not mounted", mount_point);
}

/* ---- opening ---- */

/* After a restore into the data directories, the SSD may still have volumes of the original cluster. */
static int check_cluster(const struct disk_location *loc, char why[DIR_WHY_MAX])
{
    const char *own = loc->cluster.id;

    for (uint32_t i = 0; own[0] != '\0' && i < loc->store->location_count; i++) {
        const char *other = loc->store->locations[i]->cluster.id;

        if (other[0] != '\0' && strcmp(own, other) != 0 && !uuid_succeeds(own, other) && !uuid_succeeds(other, own))
            return dir_fail(why, DFS_EDENIED, "'%s' belongs to another cluster than the data directories, and must be emptied",
                            loc->dir_as_given);
    }
    return 0;
}

static int skip_name(const char *name, void *arg)
{
    (void)name;
    (void)arg;
    return 0;
}

static int check_readable(const struct disk_location *loc, char why[DIR_WHY_MAX])
{
    int rc = disk_list(loc->dir, skip_name, NULL);

    if (rc != 0)
        return dir_fail(why, rc, "cannot list '%s': %s", loc->dir_as_given, dfs_err_text(rc));
    return 0;
}

static void start_without(struct store *s)
{
    s->lacks_journal_dir = true;
    log_error("starting without -journalDir: %s", s->journal_dir_error);
}

void store_note_hanging_journal_dir(struct store *s, const char *path)
{
    (void)dir_fail(s->journal_dir_error, DFS_ETIMEOUT, "the disk of '%s' did not respond within %u s", path, JOURNAL_DIR_TIMEOUT_S);
    start_without(s);
}

struct disk_location *store_open_journal_dir(struct store *s, const struct dir_spec *spec)
{
    struct disk_location *loc = NULL;
    char *why = s->journal_dir_error;
    int rc = check_mounted(spec->path, why);

    for (uint32_t i = 0; rc == 0 && i < s->location_count; i++)
        rc = check_saved_mount(s->locations[i], spec->path, why);
    if (rc == 0)
        rc = disk_location_open(s, spec, &loc, why);
    if (rc == 0)
        rc = check_cluster(loc, why);
    if (rc == 0)
        rc = check_readable(loc, why);
    if (rc != 0) {
        disk_location_free(loc);
        start_without(s);
        return NULL;
    }
    save_mount_point(loc);
    return loc;
}
