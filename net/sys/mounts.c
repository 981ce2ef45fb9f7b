/* Reads the tables of mounts. */
#include "net/sys/mounts.h"

#include <libgen.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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

bool mount_is_missing(const char *resolved, char out[PATH_MAX])
{
    char mounted[PATH_MAX];

    mount_point_of(MOUNTS_CONFIGURED, resolved, out);
    mount_point_of(MOUNTS_CURRENT, resolved, mounted);
    return mounted[0] != '\0' && without_end_slashes(out) > without_end_slashes(mounted);
}
