/* Finds the file systems of a device in the mount table.  A flush waits uninterruptibly for the relay, so it needs a process of its
 * own: a thread would keep a killed relay from ending, and with it the socket and the lock from the next one. */
#include "cli/nbd/attach/device_users.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "net/sys/cgroup.h"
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

/* The source of a mount counts, because the files of btrfs have a device number of their own. */
static bool names_device(const char *source, const struct device *d)
{
    char directory[64];
    struct stat file;

    if (!path_is_within(source, "/dev") || stat(source, &file) != 0 || !S_ISBLK(file.st_mode))
        return false;
    snprintf(directory, sizeof directory, "/sys/dev/block/%u:%u", major(file.st_rdev), minor(file.st_rdev));
    return is_on_device(directory, d);
}

/* The id of the mount to which the path leads, or UINT64_MAX. */
static uint64_t mount_id_of(const char *path)
{
    char name[16];
    int fd = open(path, O_PATH | O_NOFOLLOW);

    if (fd == -1)
        return UINT64_MAX;
    snprintf(name, sizeof name, "%d", fd);
    uint64_t id = kernel_file_number("/proc/self/fdinfo", name, "mnt_id:", UINT64_MAX);

    close(fd);
    return id;
}

/* Another file system may cover the device's, or a directory above it.  The order of the table does not show that, because a mount
 * that is moved keeps its place there. */
static bool is_topmost(const char *directory, const struct device *d)
{
    uint64_t id = mount_id_of(directory);
    FILE *table = fopen("/proc/self/mountinfo", "re");
    char *line = NULL, source[256];
    size_t capacity = 0;
    bool is_ours = false;

    if (table == NULL)
        return false;
    while (getline(&line, &capacity, table) != -1) {
        const char *rest = strstr(line, " - ");

        if (strtoull(line, NULL, 10) == id && rest != NULL && sscanf(rest, " - %*s %255s", source) == 1)
            is_ours = names_device(source, d);
    }
    free(line);
    fclose(table);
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
        if (!names_device(m.mnt_fsname, d) || !is_topmost(m.mnt_dir, d))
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
