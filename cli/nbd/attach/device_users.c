/* Finds the file systems of a device in the mount table.  A flush waits uninterruptibly for the relay, so it needs a process of its
 * own: a thread would keep a killed relay from ending, and with it the socket and the lock from the next one. */
#include "cli/nbd/attach/device_users.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <mntent.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "net/sys/clock.h"
#include "net/sys/mounts.h"

#define POLL_MS  500u
#define USERS_MS 60000u /* by default, systemd kills a process 90 s after its SIGTERM */

/* Whether this directory of /sys is the device, one of its partitions, or a device on top of those, as of LUKS or LVM. */
static bool is_on_device(const char *directory, const struct device *d)
{
    char resolved[PATH_MAX], own[PATH_MAX], text[PATH_MAX];
    bool is_found = false;
    glob_t below;

    snprintf(text, sizeof text, "/sys/block/%s", basename(d->path));
    if (!path_resolve(directory, resolved) || !path_resolve(text, own))
        return false;
    if (path_is_within(resolved, own))
        return true;
    if (snprintf(text, sizeof text, "%s/slaves/*", resolved) >= (int)sizeof text || glob(text, 0, NULL, &below) != 0)
        return false;
    for (size_t i = 0; i < below.gl_pathc && !is_found; i++)
        is_found = is_on_device(below.gl_pathv[i], d);
    globfree(&below);
    return is_found;
}

/* The source counts, because the files of btrfs have a device number of their own. */
static bool uses_device(const struct mntent *m, const struct device *d)
{
    char directory[64];
    struct stat source;

    if (!path_is_within(m->mnt_fsname, "/dev") || stat(m->mnt_fsname, &source) != 0 || !S_ISBLK(source.st_mode))
        return false;
    snprintf(directory, sizeof directory, "/sys/dev/block/%u:%u", major(source.st_rdev), minor(source.st_rdev));
    return is_on_device(directory, d);
}

/* Another file system may cover the device's. */
static bool is_topmost(const char *directory, const struct device *d)
{
    FILE *table = setmntent(MOUNTS_CURRENT, "re");
    char line[2 * PATH_MAX];
    bool is_ours = false;

    if (table == NULL)
        return false;
    for (struct mntent m; getmntent_r(table, &m, line, sizeof line) != NULL;)
        if (strcmp(m.mnt_dir, directory) == 0)
            is_ours = uses_device(&m, d);
    endmntent(table);
    return is_ours;
}

static void flush(const char *path, int (*call)(int fd))
{
    int fd = open(path, O_RDONLY);

    if (fd == -1)
        return;
    (void)call(fd);
    close(fd);
}

/* A file system that is read-only when its device goes needs no recovery. */
static void unmount_all(const struct device *d, bool is_last_try)
{
    FILE *table = setmntent(MOUNTS_CURRENT, "re");
    char line[2 * PATH_MAX];

    if (table == NULL)
        return;
    for (struct mntent m; getmntent_r(table, &m, line, sizeof line) != NULL;) {
        if (!uses_device(&m, d) || !is_topmost(m.mnt_dir, d))
            continue;
        flush(m.mnt_dir, syncfs);
        if (umount2(m.mnt_dir, UMOUNT_NOFOLLOW) != 0 && is_last_try)
            (void)mount(NULL, m.mnt_dir, NULL, MS_REMOUNT | MS_RDONLY, NULL);
    }
    endmntent(table);
}

pid_t device_users_dismiss(const struct device *d)
{
    uint64_t until_ms = clock_mono_ms() + USERS_MS;
    pid_t child = fork();

    if (child != 0)
        return child;
    closefrom(STDERR_FILENO + 1);
    for (bool is_last_try = false; !is_last_try && device_remove_if_unused(d) == EBUSY;) {
        clock_sleep_ms(POLL_MS);
        is_last_try = clock_mono_ms() >= until_ms;
        unmount_all(d, is_last_try);
        flush(d->path, fsync);
    }
    _exit(0);
}
