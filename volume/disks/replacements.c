/* Stores the list of pending replacements, and recognizes a new disk. */
#include "volume/disks/replacements.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/cluster/uuid.h"
#include "net/sys/log.h"
#include "net/sys/mounts.h"
#include "net/text/text_buffer.h"
#include "volume/engine/location/checked_file.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_quarantine.h"

#define FILE_BYTES_MAX (STORE_LOCATIONS_MAX * sizeof(struct replacement))
#define FILE_PATH_MAX (PATH_MAX + sizeof REPLACEMENTS_NAME)

/* ---- reading ---- */

static bool take_text(struct bytes *rest, char *out, size_t cap)
{
    const char *end = rest->n > 0 ? memchr(rest->p, '\0', rest->n) : NULL;
    size_t n = end != NULL ? (size_t)(end - rest->p) + 1 : 0;

    if (n < 2 || n > cap)
        return false;
    memcpy(out, rest->p, n);
    *rest = bytes_of(rest->p + n, rest->n - n);
    return true;
}

int replacement_decode(struct bytes file, const char *path, struct replacement *out)
{
    while (file.n > 0) {
        struct replacement r = {.is_missing = false};

        if (!take_text(&file, r.uuid, sizeof r.uuid) || !uuid_is_text(bytes_str(r.uuid)) ||
            !take_text(&file, r.mount_point, sizeof r.mount_point) || !take_text(&file, r.path, sizeof r.path))
            return DFS_ECORRUPT;
        if (strcmp(r.path, path) == 0) {
            *out = r;
            return 0;
        }
    }
    return DFS_ENOTFOUND;
}

static bool is_recorded_in(const char *dir, const char *path, struct replacement *out)
{
    char name[FILE_PATH_MAX], *file = NULL;
    size_t n = 0;

    (void)snprintf(name, sizeof name, "%s/" REPLACEMENTS_NAME, dir);
    if (checked_file_read(name, FILE_BYTES_MAX, &file, &n, NULL) != 0)
        return false;
    int rc = replacement_decode(bytes_of(file, n), path, out);
    if (rc == DFS_ECORRUPT)
        log_warning("'%s' is corrupt, and is ignored", name);
    free(file);
    return rc == 0;
}

/* A directory that was offline may still have the entry of a replacement that is complete. */
bool replacement_find(const char *const *dirs, uint32_t count, const char *path, struct replacement *out, bool *recorded)
{
    char why[DIR_WHY_MAX], uuid[STORE_UUID_MAX];

    for (uint32_t i = 0; i < count; i++) {
        if (dirs[i] == path || !is_recorded_in(dirs[i], path, out))
            continue;
        *recorded = true;
        if (replacement_check(out, why) != 0 || store_dir_read_uuid(out->path, uuid) != 0)
            return true;
    }
    return false;
}

/* ---- the new disk ---- */

int replacement_check(const struct replacement *r, char why[DIR_WHY_MAX])
{
    char resolved[PATH_MAX], mount_point[PATH_MAX], uuid[STORE_UUID_MAX];
    bool exists = path_resolve(r->path, resolved);

    mount_point_of(MOUNTS_CURRENT, exists ? resolved : r->mount_point, mount_point);
    if (mount_point[0] == '\0' || (path_is_within(r->mount_point, mount_point) && strcmp(r->mount_point, mount_point) != 0))
        return dir_fail(why, DFS_ENOTFOUND, "no disk is mounted at '%s'", r->mount_point);
    if (!exists)
        return dir_fail(why, DFS_ENOTFOUND, "the directory '%s' does not exist, or cannot be reached", r->path);
    int rc = store_dir_read_uuid(resolved, uuid);
    if (rc == 0 && strcmp(uuid, r->uuid) == 0)
        return dir_fail(why, DFS_EEXIST, "the old disk is still mounted at '%s'", r->mount_point);
    if (rc != 0 && rc != DFS_ENOTFOUND)
        return dir_fail(why, DFS_ENOTFOUND, "the disk at '%s' cannot be read: %s", r->mount_point, dfs_err_text(rc));
    return 0;
}

/* ---- writing ---- */

static bool save_in(struct store *s, uint32_t index, const char *dir, struct replacement *const *list)
{
    struct text_buffer file = {0};
    char path[FILE_PATH_MAX];
    int rc = DFS_ENOMEM;

    for (uint32_t i = 0; i < STORE_LOCATIONS_MAX; i++)
        if (list[i] != NULL && !list[i]->is_missing)
            text_printf(&file, "%s%c%s%c%s%c", list[i]->uuid, '\0', list[i]->mount_point, '\0', list[i]->path, '\0');
    (void)snprintf(path, sizeof path, "%s/" REPLACEMENTS_NAME, dir);
    if (!file.failed)
        rc = checked_file_store(s, index, path, bytes_of(file.data, file.len));
    text_release(&file);
    return rc == 0;
}

bool replacements_save(struct store *s, struct replacement *const list[STORE_LOCATIONS_MAX], bool *everywhere)
{
    bool saved = false;

    *everywhere = true;
    for (uint32_t i = 0; i < store_location_count(s); i++) {
        struct location_info dir;

        store_location_info(s, i, &dir);
        if (dir.state != DIR_IN_USE || dir.read_only)
            continue;
        bool ok = dir.disk.state == DISK_HEALTHY && save_in(s, i, dir.dir, list);
        saved |= ok;
        *everywhere &= ok;
    }
    return saved;
}
