#include "cli/mount/mount_point.h"

#include <errno.h>
#include <fcntl.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "gateway/fs/fuse/flags.h"
#include "net/sys/clock.h"
#include "net/sys/mounts.h"

#define CLUSTER_MARKER "/dfs.cluster"
#define LOCK_WAIT_MS   5000u
#define LOCK_POLL_MS   10u

/* The table also lists the mounts that a later one on a parent directory hides.  Linux tells them apart since 5.8. */
static bool is_plain_directory(const char *path)
{
    struct statx s;

    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &s) != 0)
        return false;
    return (s.stx_attributes_mask & ~s.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

static unsigned flags_of(char *options)
{
    unsigned flags = MOUNT_SUID | MOUNT_DEV; /* the table names only their opposites */

    while (options != NULL)
        (void)mount_flags_apply(&flags, bytes_str(strsep(&options, ",")));
    return flags;
}

static uid_t owner_of(const struct mntent *entry)
{
    const char *word = hasmntopt(entry, "user_id");

    return word != NULL ? (uid_t)strtoul(word + strlen("user_id="), NULL, 10) : 0;
}

bool mount_point_find(const char *path, struct existing_mount *out)
{
    FILE *table = setmntent(MOUNTS_CURRENT, "re");
    char line[3 * PATH_MAX];
    struct mntent entry;
    bool is_dfs = false;

    if (table == NULL)
        return false;
    while (getmntent_r(table, &entry, line, sizeof line) != NULL) {
        if (strcmp(entry.mnt_dir, path) != 0)
            continue;
        is_dfs = strcmp(entry.mnt_type, MOUNT_TYPE) == 0;
        snprintf(out->source, sizeof out->source, "%s", entry.mnt_fsname);
        out->owner = owner_of(&entry);
        out->flags = flags_of(entry.mnt_opts);
    }
    endmntent(table);
    return is_dfs && !is_plain_directory(path);
}

bool mount_point_is_data_dir(const char *path)
{
    char marker[PATH_MAX + sizeof CLUSTER_MARKER];
    struct statx s;

    snprintf(marker, sizeof marker, "%s" CLUSTER_MARKER, path);
    return statx(AT_FDCWD, marker, 0, 0, &s) == 0;
}

bool mount_point_rejects_changes(const char *path)
{
    return getxattr(path, MOUNT_WRITABLE_XATTR, NULL, 0) == -1 && errno == EROFS;
}

int mount_point_remount(const char *path, unsigned flags)
{
    unsigned long bits = MS_REMOUNT | MS_NOATIME;

    bits |= (flags & MOUNT_READ_ONLY) != 0 ? MS_RDONLY : 0;
    bits |= (flags & MOUNT_SUID) == 0 ? MS_NOSUID : 0;
    bits |= (flags & MOUNT_DEV) == 0 ? MS_NODEV : 0;
    bits |= (flags & MOUNT_NOEXEC) != 0 ? MS_NOEXEC : 0;
    bits |= (flags & MOUNT_SYNC) != 0 ? MS_SYNCHRONOUS : 0;
    return mount(NULL, path, NULL, bits, NULL) == 0 ? 0 : errno;
}

int mount_point_lock(const char *path)
{
    uint64_t end_ms = clock_mono_ms() + LOCK_WAIT_MS;
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (fd == -1)
        return -1;
    while (flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK && clock_mono_ms() < end_ms)
        clock_sleep_ms(LOCK_POLL_MS);
    return fd;
}

void mount_point_unlock(int lock)
{
    if (lock != -1)
        close(lock);
}
