/* Mounts a tmpfs, and recognizes it by its source in the table of mounts. */
#include "cli/csi/placeholder.h"

#include <errno.h>
#include <mntent.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>

#include "net/sys/mounts.h"

/* A driver takes over the mounts of earlier releases, so these cannot change. */
#define SOURCE "dfs-csi"
#define TYPE   "tmpfs"

bool placeholder_is_visible(const char *path)
{
    FILE *table = setmntent(MOUNTS_CURRENT, "re");
    char line[3 * PATH_MAX];
    struct mntent entry;
    bool is_visible = false;

    if (table == NULL)
        return false;
    while (getmntent_r(table, &entry, line, sizeof line) != NULL)
        if (strcmp(entry.mnt_dir, path) == 0)
            is_visible = strcmp(entry.mnt_type, TYPE) == 0 && strcmp(entry.mnt_fsname, SOURCE) == 0;
    endmntent(table);
    return is_visible;
}

int placeholder_mount(const char *path)
{
    if (placeholder_is_visible(path))
        return 0;
    return mount(SOURCE, path, TYPE, MS_RDONLY, "mode=0,size=4k") == 0 ? 0 : errno;
}

int placeholder_unmount(const char *path)
{
    if (!placeholder_is_visible(path))
        return 0;
    return umount2(path, MNT_DETACH | UMOUNT_NOFOLLOW) == 0 ? 0 : errno;
}
