/* Reads the tables of mounts. */
#include "net/sys/mounts.h"

#include <errno.h>
#include <libgen.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "net/sys/disk.h"

bool path_resolve(const char *path, char out[PATH_MAX])
{
    return realpath(path, out) != NULL;
}

bool path_resolve_parent(const char *path, char out[PATH_MAX])
{
    char parent[PATH_MAX], name[PATH_MAX], resolved[PATH_MAX];

    if (snprintf(out, PATH_MAX, "%s", path) >= PATH_MAX)
        return false;
    snprintf(parent, sizeof parent, "%s", path);
    snprintf(name, sizeof name, "%s", path);
    if (!path_resolve(dirname(parent), resolved))
        return true;
    const char *separator = strcmp(resolved, "/") == 0 ? "" : "/";
    return snprintf(out, PATH_MAX, "%s%s%s", resolved, separator, basename(name)) < PATH_MAX;
}

static size_t without_end_slashes(const char *path)
{
    size_t n = strlen(path);

    while (n > 0 && path[n - 1] == '/')
        n--;
    return n;
}

void path_resolve_existing(const char *path, char out[PATH_MAX])
{
    char existing[PATH_MAX], resolved[PATH_MAX] = "";

    snprintf(existing, sizeof existing, "%s", path);
    for (char *slash; !path_resolve(existing, resolved); *slash = '\0') {
        slash = strrchr(existing, '/');
        resolved[0] = '\0';
        if (slash == NULL)
            break;
    }
    if (snprintf(out, PATH_MAX, "%.*s%s", (int)without_end_slashes(resolved), resolved, path + strlen(existing)) >= PATH_MAX)
        snprintf(out, PATH_MAX, "%s", path);
}

void path_make_absolute(const char *path, char out[PATH_MAX])
{
    char cwd[PATH_MAX];
    int n = (int)without_end_slashes(path);

    if (path[0] == '/' || getcwd(cwd, sizeof cwd) == NULL || snprintf(out, PATH_MAX, "%s/%.*s", cwd, n, path) >= PATH_MAX)
        snprintf(out, PATH_MAX, "%.*s", n > 0 ? n : 1, path);
}

bool path_is_writable(const char *path)
{
    return access(path, W_OK | X_OK) == 0;
}

/* A symbolic link into a disk that is not mounted takes the name, although its target does not exist. */
bool path_can_be_created(const char *path)
{
    char parent[PATH_MAX];
    struct stat st;

    snprintf(parent, sizeof parent, "%s", path);
    return lstat(path, &st) == -1 && errno == ENOENT && path_is_writable(dirname(parent));
}

bool path_is_within(const char *path, const char *dir)
{
    size_t n = without_end_slashes(dir);

    return dir[0] != '\0' && strncmp(path, dir, n) == 0 && (path[n] == '\0' || path[n] == '/');
}

void mount_point_of(const char *table, const char *resolved, char out[PATH_MAX])
{
    FILE *f = setmntent(table, "re");
    char line[2 * PATH_MAX];
    struct mntent m;

    out[0] = '\0';
    if (f == NULL)
        return;
    while (getmntent_r(f, &m, line, sizeof line) != NULL)
        if (path_is_within(resolved, m.mnt_dir) && strlen(m.mnt_dir) > strlen(out))
            snprintf(out, PATH_MAX, "%s", m.mnt_dir);
    endmntent(f);
}

/* The source of a mount is a device of the btrfs, or the name of a dataset, which begins with that of its pool. */
static void name_pool(const struct mntent *m, char *out, size_t cap)
{
    size_t length = 0;

    if (strcmp(m->mnt_type, "btrfs") == 0)
        length = strlen(m->mnt_fsname);
    else if (strcmp(m->mnt_type, "zfs") == 0)
        length = strcspn(m->mnt_fsname, "/");
    snprintf(out, cap, "%.*s", length < cap ? (int)length : 0, m->mnt_fsname);
}

void mount_pool_of(const char *table, const char *resolved, char *out, size_t cap)
{
    char mount_point[PATH_MAX], line[2 * PATH_MAX];
    struct mntent m;

    out[0] = '\0';
    mount_point_of(table, resolved, mount_point);
    FILE *f = setmntent(table, "re");
    if (f == NULL)
        return;
    while (getmntent_r(f, &m, line, sizeof line) != NULL)
        if (strcmp(m.mnt_dir, mount_point) == 0)
            name_pool(&m, out, cap);
    endmntent(f);
}

bool mount_is_missing(const char *resolved, char out[PATH_MAX])
{
    char mounted[PATH_MAX];

    mount_point_of(MOUNTS_CONFIGURED, resolved, out);
    mount_point_of(MOUNTS_CURRENT, resolved, mounted);
    return mounted[0] != '\0' && without_end_slashes(out) > without_end_slashes(mounted);
}

bool mount_has_own_device(const char *path)
{
    char parent[PATH_MAX + sizeof "/.."];
    struct stat own, above;

    snprintf(parent, sizeof parent, "%s/..", path);
    return disk_stat(path, &own) == 0 && disk_stat(parent, &above) == 0 && own.st_dev != above.st_dev;
}

/* Of several mounts at one point, the last is the visible one. */
bool mount_is_in_memory(const char *resolved)
{
    char mount_point[PATH_MAX], line[2 * PATH_MAX];
    bool is_in_memory = false;
    struct mntent m;

    mount_point_of(MOUNTS_CURRENT, resolved, mount_point);
    FILE *f = setmntent(MOUNTS_CURRENT, "re");
    if (f == NULL)
        return false;
    while (getmntent_r(f, &m, line, sizeof line) != NULL)
        if (strcmp(m.mnt_dir, mount_point) == 0)
            is_in_memory = strcmp(m.mnt_type, "tmpfs") == 0 || strcmp(m.mnt_type, "ramfs") == 0;
    endmntent(f);
    return is_in_memory;
}
