/* Finds holes and reserves blocks in the way that each file system allows. */
#include "net/sys/file_system.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>

#include "needle/bytes.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/rand.h"

#define PIECE_BYTES (16u << 10)
/* ZFS commits its pool every five seconds, and a commit of a busy pool takes as long again. */
#define ZFS_DIRTY_S 30

struct file_range file_range_freed(struct file_range range, uint64_t unit_bytes)
{
    if (unit_bytes == 0)
        return (struct file_range){.pos = range.pos};
    uint64_t first = (range.pos + unit_bytes - 1) / unit_bytes;
    uint64_t end = (range.pos + range.bytes) / unit_bytes;

    return (struct file_range){first * unit_bytes, (end - min_u64(end, first)) * unit_bytes};
}

bool file_range_is_zero(int fd, struct file_range range)
{
    static const char zeros[PIECE_BYTES];
    char piece[PIECE_BYTES];

    for (uint64_t done = 0; done < range.bytes; done += PIECE_BYTES) {
        size_t bytes = (size_t)min_u64(range.bytes - done, PIECE_BYTES);

        if (disk_read(fd, piece, bytes, range.pos + done, NULL) != 0 || memcmp(piece, zeros, bytes) != 0)
            return false;
    }
    return true;
}

/* To find the holes of a file with changes, ZFS locks all of it and waits for a commit of the pool.  Each new hole is a change. */
static bool seek_may_wait(int fd)
{
    struct stat st;

    if (!file_system_is_zfs(fd))
        return false;
    return disk_fstat(fd, &st) != 0 || st.st_mtime + ZFS_DIRTY_S > (int64_t)clock_wall_s();
}

bool file_range_is_punched(int fd, struct file_range range, uint64_t unit_bytes)
{
    struct file_range units = file_range_freed(range, unit_bytes);

    if (units.bytes == 0)
        units = range;
    if (seek_may_wait(fd)) /* reading a hole needs no disk, and data usually shows in the first piece */
        return file_range_is_zero(fd, units);
    return disk_is_hole(fd, units.pos, units.bytes);
}

/* On ZFS fallocate() only checks the free space.  The bytes are random so that they are neither compressed nor shared. */
int file_reserve_blocks(int fd, uint64_t bytes)
{
    char piece[PIECE_BYTES];
    int rc = 0;

    if (!file_system_is_zfs(fd))
        return disk_preallocate(fd, 0, bytes);
    for (uint64_t pos = 0; rc == 0 && pos < bytes; pos += PIECE_BYTES) {
        rand_bytes(piece, sizeof piece);
        rc = disk_write(fd, piece, (size_t)min_u64(bytes - pos, PIECE_BYTES), pos);
    }
    return rc;
}

uint32_t directory_project(const char *path)
{
    struct fsxattr attributes = {0};
    int fd = -1;

    if (disk_open(path, O_RDONLY | O_DIRECTORY, &fd) != 0)
        return 0;
    int rc = ioctl(fd, FS_IOC_FSGETXATTR, &attributes);

    disk_close(&fd);
    return rc == 0 ? attributes.fsx_projid : 0;
}
