/* Opens the journal directory (-journalDir) at a start.  Unlike a data directory, it never keeps the server from starting. */
#include "volume/engine/location_journal_dir.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/cluster/uuid.h"
#include "net/sys/log.h"
#include "net/sys/mounts.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/journal_serial.h"
#include "volume/engine/location/checked_file.h"
#include "volume/engine/location/location_names.h"

/* A file in the data directories.  It has the -journalDir as given and then its mount point, each ended by a NUL. */
#define MOUNT_FILE_NAME      "dfs.journal-mount"
#define MOUNT_FILE_BYTES_MAX ((size_t)2 * VOLUME_PATH_MAX)
#define HOW_TO_OVERRIDE      "(if that is intended, delete " MOUNT_FILE_NAME " in each data directory)"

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

struct mount_file {
    struct disk_location *data_dir;
    char text[MOUNT_FILE_BYTES_MAX];
    size_t bytes; /* a write of 0 bytes removes the file */
    int read_rc;
    bool is_intact;
};

static void run_mount_read(void *arg)
{
    struct mount_file *f = arg;
    char path[VOLUME_PATH_MAX], *text = NULL;

    f->read_rc = disk_location_path(f->data_dir, MOUNT_FILE_NAME, path);
    if (f->read_rc == 0)
        f->read_rc = checked_file_read(path, sizeof f->text, &text, &f->bytes, &f->is_intact);
    if (f->read_rc == 0)
        memcpy(f->text, text, f->bytes);
    free(text);
}

/* Returns false if the disk hangs. */
static bool read_mount_file(struct mount_file *f)
{
    static const struct disk_job job = {.run = run_mount_read, .arg_bytes = sizeof(struct mount_file)};

    return disk_location_run(f->data_dir, &job, f);
}

static bool is_already_saved(const struct mount_file *wanted, const struct mount_file *saved)
{
    if (wanted->bytes == 0)
        return saved->read_rc == DFS_ENOTFOUND;
    return saved->is_intact && saved->bytes == wanted->bytes && memcmp(saved->text, wanted->text, saved->bytes) == 0;
}

static void write_mount_file(const struct mount_file *w, uint32_t dir_index)
{
    struct mount_file saved = {.data_dir = w->data_dir};
    char path[VOLUME_PATH_MAX];

    if (!read_mount_file(&saved) || is_already_saved(w, &saved))
        return;
    int rc = disk_location_path(w->data_dir, MOUNT_FILE_NAME, path);
    if (rc == 0)
        rc = checked_file_store(w->data_dir->store, dir_index, path, bytes_of(w->text, w->bytes));
    if (rc != 0)
        log_warning("cannot write '%s', which records the mount point of -journalDir: %s", path, dfs_err_text(rc));
}

static void save_mount_point(const struct disk_location *loc)
{
    char mount_point[VOLUME_PATH_MAX];

    find_mount_point(loc, mount_point);
    for (uint32_t i = 0; i < loc->store->location_count; i++) {
        struct mount_file w = {.data_dir = loc->store->locations[i]};

        if (w.data_dir->read_only || disk_type_is_journal(w.data_dir->disk_type))
            continue;
        if (mount_point[0] != '\0' && w.data_dir->dev != loc->dev)
            w.bytes = (size_t)snprintf(w.text, sizeof w.text, "%s%c%s", loc->dir_as_given, '\0', mount_point) + 1;
        write_mount_file(&w, i);
    }
}

void store_save_journal_mount(struct store *s, uint32_t index)
{
    if (disk_type_is_journal(store_disk_type(s, index)))
        save_mount_point(s->locations[index]);
}

/* Returns NULL if the file is unreadable or corrupt. */
static const char *saved_mount_point(const struct mount_file *f)
{
    if (f->read_rc != 0)
        return NULL;
    size_t name_bytes = strnlen(f->text, f->bytes) + 1;
    if (name_bytes >= f->bytes || f->text[name_bytes] != '/' || f->text[f->bytes - 1] != '\0')
        return NULL;
    return f->text + name_bytes;
}

/* Without the mount point, only the uuid of an earlier start shows that the disk is there. */
static int check_used_before(const char *path, const struct disk_location *data_dir, char why[DIR_WHY_MAX])
{
    char uuid[STORE_UUID_MAX];

    if (store_dir_read_uuid(path, uuid) == 0)
        return 0;
    return dir_fail(why, DFS_ECORRUPT,
                    "its disk may not be mounted: '%s/" MOUNT_FILE_NAME
                    "' is unreadable or corrupt, and '%s' has never been used " HOW_TO_OVERRIDE,
                    data_dir->dir_as_given, path);
}

static int check_saved_mount(struct disk_location *data_dir, const char *path, const char *resolved, char why[DIR_WHY_MAX])
{
    struct mount_file saved = {.data_dir = data_dir};

    if (!read_mount_file(&saved) || saved.read_rc == DFS_ENOTFOUND)
        return 0;
    const char *mount_point = saved_mount_point(&saved);
    if (mount_point == NULL)
        return check_used_before(path, data_dir, why);
    /* A symbolic link into an unmounted disk does not resolve, so the spelling counts too. */
    bool applies = path_is_within(resolved, mount_point) || strcmp(saved.text, path) == 0;
    if (applies && !is_mount_point(mount_point))
        return dir_fail(why, DFS_ENOTFOUND, "its disk is not mounted at '%s' " HOW_TO_OVERRIDE, mount_point);
    return 0;
}

int store_check_journal_mount(struct store *s, const char *path, char why[DIR_WHY_MAX])
{
    char resolved[PATH_MAX], mount_point[PATH_MAX];
    int rc = 0;

    if (!path_resolve(path, resolved))
        (void)path_resolve_parent(path, resolved); /* a start may have yet to create the directory */
    if (mount_is_missing(resolved, mount_point))
        return dir_fail(why, DFS_ENOTFOUND, "'%s' of " MOUNTS_CONFIGURED " is not mounted", mount_point);
    for (uint32_t i = 0; rc == 0 && i < s->location_count; i++)
        rc = check_saved_mount(s->locations[i], path, resolved, why);
    return rc;
}

/* ---- opening ---- */

/* After a restore into the data directories, the SSD may still have volumes of the original cluster. */
static int check_cluster(const struct disk_location *loc, char why[DIR_WHY_MAX])
{
    const char *own = loc->cluster.id;

    for (uint32_t i = 0; own[0] != '\0' && i < loc->store->location_count; i++) {
        const char *other = loc->store->locations[i]->cluster.id;

        if (other[0] != '\0' && !uuid_is_same_cluster(own, other))
            return dir_fail(why, DFS_EDENIED, "'%s' belongs to another cluster than the data directories, and must be emptied",
                            loc->dir_as_given);
    }
    return 0;
}

static int skip_name(const char *, void *)
{
    return 0;
}

static int check_readable(const struct disk_location *loc, char why[DIR_WHY_MAX])
{
    int rc = disk_list(loc->dir, skip_name, NULL);

    if (rc != 0)
        return dir_fail(why, rc, "cannot list '%s': %s", loc->dir_as_given, dfs_err_text(rc));
    return 0;
}

static int check_serial(struct disk_location *loc, char why[DIR_WHY_MAX])
{
    int rc = journal_serial_open(loc);

    if (rc == 0)
        return 0;
    if (rc == DFS_ENOMEM)
        return dir_fail(why, rc, "cannot open '%s': out of memory", loc->dir_as_given);
    return dir_fail(why, rc, "'%s' was rolled back to an earlier state, and its replicas cannot be quarantined: %s",
                    loc->dir_as_given, dfs_err_text(rc));
}

bool store_journal_dir_is_in_memory(struct store *s, uint32_t index)
{
    return disk_type_is_journal(s->locations[index]->disk_type) && s->locations[index]->is_in_memory;
}

bool store_is_in_memory(struct store *s)
{
    for (uint32_t i = 0; i < store_location_count(s); i++)
        if (!s->locations[i]->is_in_memory)
            return false;
    return true;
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
    int rc = store_check_journal_mount(s, spec->path, why);

    if (rc == 0)
        rc = disk_location_open(s, spec, &loc, why);
    if (rc == 0)
        rc = check_cluster(loc, why);
    if (rc == 0)
        rc = check_readable(loc, why);
    if (rc == 0)
        rc = check_serial(loc, why);
    if (rc != 0) {
        disk_location_free(loc);
        start_without(s);
        return NULL;
    }
    save_mount_point(loc);
    return loc;
}

/* ---- a directory that the options no longer name ---- */

static bool is_open(const struct store *s, const char *path, const char *uuid)
{
    for (uint32_t i = 0; i < s->location_count; i++)
        if (strcmp(s->locations[i]->dir, path) == 0 || strcmp(s->locations[i]->uuid, uuid) == 0)
            return true;
    return false;
}

static int stop_at_data_file(const char *name, void *)
{
    struct bytes base;

    return name_strip_suffix(bytes_str(name), ".dat", &base) ? DFS_EEXIST : 0;
}

static bool still_has_volumes(const char *path, const char *uuid)
{
    char found[STORE_UUID_MAX];

    if (journal_dir_probe_hangs(path) || store_dir_read_uuid(path, found) != 0 || strcmp(found, uuid) != 0)
        return false;
    return disk_list(path, stop_at_data_file, NULL) == DFS_EEXIST;
}

static void note_if_unused(struct store *s, const char *path, const char *uuid)
{
    if (s->unused_journal_dir[0] != '\0' || is_open(s, path, uuid) || !still_has_volumes(path, uuid))
        return;
    snprintf(s->unused_journal_dir, sizeof s->unused_journal_dir, "%s", path);
    snprintf(s->unused_journal_uuid, sizeof s->unused_journal_uuid, "%s", uuid);
    log_warning("-journalDir is not set to '%s', which this server has used before and which still has volumes", path);
}

void store_find_unused_journal_dir(struct store *s)
{
    if (store_journal_dir_error(s) == NULL)
        journal_serial_each_recorded(s, note_if_unused);
}

const char *store_unused_journal_dir(const struct store *s)
{
    if (s->unused_journal_dir[0] == '\0' || is_open(s, s->unused_journal_dir, s->unused_journal_uuid))
        return NULL;
    return s->unused_journal_dir;
}
