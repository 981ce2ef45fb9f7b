/* Uses the kernel's calls for mounts that are not attached yet.  The file system itself is always writable, because it must replay
 * its log, and because all its mounts share it.  Only a mount is read-only. */
#include "cli/csi/block/device_fs.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <linux/mount.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "cli/csi/block/mkfs.h"
#include "cli/csi/fs_group.h"
#include "gateway/fs/fuse/flags.h"
#include "needle/check.h"

/* The headers of XFS belong to xfsprogs, and ext4 has had one only since Linux 6.4. */
struct xfs_geometry {
    uint32_t block_bytes, unused[6], inode_percent;
    uint64_t blocks, rest[9];
};

struct xfs_growth {
    uint64_t blocks;
    uint32_t inode_percent;
};

#define XFS_GET_GEOMETRY _IOR('X', 124, struct xfs_geometry)
#define XFS_GROW         _IOW('X', 110, struct xfs_growth)
#define XFS_GROWTH_MIN   64u /* blocks; it rejects a smaller allocation group */
#define EXT4_RESIZE      _IOW('f', 16, uint64_t)

/* The options that belong to a mount, and not to its file system. */
static const struct attribute {
    const char *word;
    unsigned clears, sets;
} attributes[] = {
    {"defaults", 0, 0},
    {"_netdev", 0, 0},
    {"nofail", 0, 0},
    {"ro", 0, MOUNT_ATTR_RDONLY},
    {"rw", MOUNT_ATTR_RDONLY, 0},
    {"nosuid", 0, MOUNT_ATTR_NOSUID},
    {"suid", MOUNT_ATTR_NOSUID, 0},
    {"nodev", 0, MOUNT_ATTR_NODEV},
    {"dev", MOUNT_ATTR_NODEV, 0},
    {"noexec", 0, MOUNT_ATTR_NOEXEC},
    {"exec", MOUNT_ATTR_NOEXEC, 0},
    {"nodiratime", 0, MOUNT_ATTR_NODIRATIME},
    {"diratime", MOUNT_ATTR_NODIRATIME, 0},
    {"noatime", MOUNT_ATTR__ATIME, MOUNT_ATTR_NOATIME},
    {"strictatime", MOUNT_ATTR__ATIME, MOUNT_ATTR_STRICTATIME},
    {"relatime", MOUNT_ATTR__ATIME, 0},
    {"atime", MOUNT_ATTR__ATIME, 0},
};

static int errno_of(long result)
{
    return result == -1 ? errno : 0;
}

int device_fs_probe(const char *device, const struct disk_format **out)
{
    alignas(VDISK_BLOCK_BYTES) char block[VDISK_BLOCK_BYTES] = "";
    int fd = open(device, O_RDONLY | O_DIRECT);

    if (fd == -1)
        return errno;
    ssize_t n = read(fd, block, sizeof block);

    *out = disk_format_of(block);
    return n == (ssize_t)sizeof block ? 0 : n == -1 ? errno : EIO;
}

/* ---- growing ---- */

static int grow_xfs(int fd, uint64_t size_bytes)
{
    struct xfs_geometry geometry;

    if (ioctl(fd, XFS_GET_GEOMETRY, &geometry) == -1)
        return errno;
    struct xfs_growth growth = {.blocks = size_bytes / geometry.block_bytes, .inode_percent = geometry.inode_percent};

    return growth.blocks < geometry.blocks + XFS_GROWTH_MIN ? 0 : errno_of(ioctl(fd, XFS_GROW, &growth));
}

static int grow(int mount_fd, uint64_t size_bytes)
{
    int fd = openat(mount_fd, ".", O_RDONLY | O_DIRECTORY);
    struct statfs fs;

    if (fd == -1 || fstatfs(fd, &fs) != 0)
        return errno;
    if (fs.f_type == XFS_SUPER_MAGIC)
        return grow_xfs(fd, size_bytes);
    uint64_t blocks = size_bytes / (uint64_t)fs.f_bsize;

    return errno_of(ioctl(fd, EXT4_RESIZE, &blocks));
}

static int change_attributes(int mount_fd, struct mount_attr change)
{
    return errno_of(syscall(SYS_mount_setattr, mount_fd, "", AT_EMPTY_PATH, &change, sizeof change));
}

int device_fs_grow(const char *directory, uint64_t size_bytes)
{
    int mount_fd = (int)syscall(SYS_open_tree, AT_FDCWD, directory, OPEN_TREE_CLONE);
    int error = mount_fd == -1 ? errno : change_attributes(mount_fd, (struct mount_attr){.attr_clr = MOUNT_ATTR_RDONLY});

    return error != 0 ? error : grow(mount_fd, size_bytes);
}

/* ---- mounting ---- */

/* The value of SELinux's context comes in quotes. */
static int set_option(int context, struct bytes word, unsigned *flags)
{
    char text[CSI_MOUNT_OPTIONS_MAX], *value = text;

    for (const struct attribute *a = attributes; a < attributes + ARRAY_LEN(attributes); a++) {
        if (bytes_eq(word, bytes_str(a->word))) {
            *flags = (*flags & ~a->clears) | a->sets;
            return 0;
        }
    }
    snprintf(text, sizeof text, "%.*s", (int)word.n, word.p);
    const char *name = strsep(&value, "=");

    if (value != NULL && value[0] == '"') {
        value++;
        value[strcspn(value, "\"")] = '\0';
    }
    return errno_of(syscall(SYS_fsconfig, context, value != NULL ? FSCONFIG_SET_STRING : FSCONFIG_SET_FLAG, name, value, 0));
}

static int configure(int context, const char *device, const struct disk_format *format, const char *options, unsigned *flags,
                     char note[DEVICE_FS_NOTE_MAX])
{
    struct bytes list = bytes_str(options);
    int error = errno_of(syscall(SYS_fsconfig, context, FSCONFIG_SET_STRING, "source", device, 0));

    if (error == 0 && format->mount_option != NULL)
        error = set_option(context, bytes_str(format->mount_option), flags);
    for (struct bytes word; error == 0 && mount_flags_next(&list, &word);)
        if (word.n != 0 && (error = set_option(context, word, flags)) != 0)
            snprintf(note, DEVICE_FS_NOTE_MAX, "%s rejects the mount option '%.*s'", format->type, (int)word.n, word.p);
    return error;
}

static int open_mount(const char *device, const struct disk_format *format, const char *options, unsigned *flags, int *out,
                      char note[DEVICE_FS_NOTE_MAX])
{
    int context = (int)syscall(SYS_fsopen, format->type, 0);

    snprintf(note, DEVICE_FS_NOTE_MAX, "the node's kernel rejects its %s, and `dmesg` may say why", format->type);
    int error = context == -1 ? errno : configure(context, device, format, options, flags, note);

    if (error != 0 || (error = errno_of(syscall(SYS_fsconfig, context, FSCONFIG_CMD_CREATE, NULL, NULL, 0))) != 0)
        return error;
    *out = (int)syscall(SYS_fsmount, context, 0, *flags & ~(unsigned)MOUNT_ATTR_RDONLY);
    return errno_of(*out);
}

static int grow_to_device(int mount_fd, const char *device)
{
    int fd = open(device, O_RDONLY);
    off_t end = fd != -1 ? lseek(fd, 0, SEEK_END) : -1;

    return end == -1 ? errno : grow(mount_fd, (uint64_t)end);
}

/* A file system with errors does not grow, but its pod may still need the data. */
int device_fs_mount(const char *device, const struct disk_format *format, const struct csi_access *access, const char *directory,
                    char note[DEVICE_FS_NOTE_MAX])
{
    unsigned flags = 0;
    int mount_fd = -1, error = open_mount(device, format, access->options, &flags, &mount_fd, note);

    if (error != 0)
        return error;
    int growth_error = grow_to_device(mount_fd, device);

    snprintf(note, DEVICE_FS_NOTE_MAX, "the fsGroup cannot be applied");
    if ((flags & MOUNT_ATTR_RDONLY) != 0)
        error = change_attributes(mount_fd, (struct mount_attr){.attr_set = MOUNT_ATTR_RDONLY});
    else if (access->has_group)
        error = fchdir(mount_fd) != 0 ? errno : fs_group_apply(".", access->group);
    if (error != 0)
        return error;
    snprintf(note, DEVICE_FS_NOTE_MAX, "the target cannot take the mount");
    error = errno_of(syscall(SYS_move_mount, mount_fd, "", AT_FDCWD, directory, MOVE_MOUNT_F_EMPTY_PATH));
    if (error == 0)
        snprintf(note, DEVICE_FS_NOTE_MAX, "%s", growth_error != 0 ? strerror(growth_error) : "");
    return error;
}
