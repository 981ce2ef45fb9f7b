/* Deletes the files of a volume, or renames one so that it is no longer used. */
#include "volume/engine/files/volume_remove.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/flush_mark.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/store.h"

#define QUARANTINE_NAMES_MAX 100

static int unlink_in_folder(const char *name, void *arg)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX + NAME_MAX];

    (void)snprintf(path, sizeof path, "%s/%s", (const char *)arg, name);
    return disk_unlink(path);
}

int volume_remove_folder(const char *path)
{
    struct stat st;
    int rc = disk_stat(path, &st);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    rc = disk_list(path, unlink_in_folder, (void *)(uintptr_t)path);
    return rc == 0 ? disk_rmdir(path) : rc;
}

static bool is_served(struct volume *v)
{
    struct volume *listed = store_get(v->location->store, v->id);
    bool is_listed = listed == v;

    volume_unref(listed);
    return is_listed && (atomic_load(&v->no_write) & VOLUME_CLOSING) == 0;
}

int volume_remove_files(struct volume *v)
{
    static const char *const suffixes[] = {".idx", ".vif", VOLUME_CHECKPOINT_SUFFIX, VOLUME_UNFLUSHED_SUFFIX, ".sdx", ".cpd",
                                           ".cpx", ".cpc", DEFERRED_SOURCE_SUFFIX, DEFERRED_MAP_SUFFIX,
                                           VERSION_TABLE_SUFFIX, (VOLUME_CHECKPOINT_SUFFIX ".tmp")};
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc = disk_location_verify(v->location);

    CHECK(loop_current() == NULL);
    CHECK(!is_served(v));
    if (rc == 0)
        rc = disk_unlink(volume_path(v, ".dat", path));
    if (rc == 0)
        rc = disk_sync_folder(v->location->dir);
    if (rc != 0) {
        log_error("cannot remove '%s.dat': %s", v->base, dfs_err_text(rc));
        return rc;
    }
    /* The volume no longer exists. Files that a crash leaves behind from here on are recognized as orphans. */
    for (size_t i = 0; i < ARRAY_LEN(suffixes); i++)
        if (disk_unlink(volume_path(v, suffixes[i], path)) != 0)
            log_warning("cannot remove '%s': %s", path, strerror(errno));
    if (volume_remove_folder(volume_path(v, VOLUME_LDB_SUFFIX, path)) != 0 ||
        volume_remove_folder(volume_path(v, VACUUM_LDB_SUFFIX, path)) != 0)
        log_warning("cannot remove '%s': %s", path, strerror(errno));
    (void)disk_sync_folder(v->location->dir);
    (void)disk_unlink(volume_path(v, MOVE_MARK_SUFFIX, path)); /* last: with it, a start removes the other files */
    return 0;
}

int volume_quarantine_file(const char *base, const char *suffix)
{
    char from[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX], to[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat st;
    int rc;

    (void)snprintf(from, sizeof from, "%s%s", base, suffix);
    rc = disk_stat(from, &st);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    for (int i = 0; i < QUARANTINE_NAMES_MAX; i++) {
        (void)snprintf(to, sizeof to, i == 0 ? "%s" VOLUME_INCOMPLETE_SUFFIX : "%s" VOLUME_INCOMPLETE_SUFFIX ".%d", from, i);
        rc = disk_stat(to, &st);
        if (rc == DFS_ENOTFOUND)
            return disk_rename(from, to);
        if (rc != 0)
            return rc;
    }
    return DFS_EEXIST;
}
