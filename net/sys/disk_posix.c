/* The system calls: the only file that makes them on a server's data. */
#include "net/sys/disk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "needle/array.h"

static int posix_open(const char *path, int flags, mode_t mode)
{
    return open(path, flags, mode);
}

/* Falls back where a seccomp profile rejects statx(), or the file system leaves out a field. */
static int posix_stat_brief(int fd, const char *path, struct stat *out)
{
    const unsigned mask = STATX_TYPE | STATX_MODE | STATX_INO | STATX_SIZE;
    struct statx stx;
    int rc = path != NULL ? statx(AT_FDCWD, path, 0, mask, &stx) : statx(fd, "", AT_EMPTY_PATH, mask, &stx);

    if (rc == -1 && errno != EPERM && errno != ENOSYS)
        return -1;
    if (rc == -1 || (stx.stx_mask & mask) != mask)
        return path != NULL ? stat(path, out) : fstat(fd, out);
    *out = (struct stat){.st_dev = makedev(stx.stx_dev_major, stx.stx_dev_minor),
                         .st_ino = stx.stx_ino,
                         .st_mode = stx.stx_mode,
                         .st_size = (off_t)stx.stx_size};
    return 0;
}

static int posix_statvfs(const char *path, struct statvfs *out)
{
    return statvfs(path, out);
}

/* A container's seccomp profile may refuse a system call that it does not know with EPERM, which neither of these two returns for
 * any other reason.  They then behave as on a kernel that lacks them. */
static int posix_sync_file_range(int fd, off_t pos, off_t bytes, unsigned flags)
{
    int rc = sync_file_range(fd, pos, bytes, flags);
    if (rc == -1 && errno == EPERM)
        errno = ENOSYS;
    return rc;
}

static ssize_t posix_preadv2(int fd, const struct iovec *iov, int count, off_t pos, int flags)
{
    ssize_t n = preadv2(fd, iov, count, pos, flags);
    if (n != -1 || errno != EPERM)
        return n;
    errno = ENOSYS;
    return flags == 0 ? preadv(fd, iov, count, pos) : -1;
}

static void *posix_map(int fd, off_t pos, size_t bytes)
{
    return mmap(NULL, bytes, PROT_READ, MAP_SHARED, fd, pos);
}

struct name_block {
    char *data;
    size_t bytes, cap;
};

static int name_block_add(struct name_block *b, const char *name)
{
    size_t n = strlen(name) + 1;
    if (!ARRAY_RESERVE(b->data, b->cap, b->bytes + n))
        return -1;
    memcpy(b->data + b->bytes, name, n);
    b->bytes += n;
    return 0;
}

static int posix_list(const char *folder, char **names, size_t *bytes)
{
    DIR *dir = opendir(folder);
    if (dir == NULL)
        return -1;
    struct name_block block = {0};
    const struct dirent *e;
    int err = 0;
    while (errno = 0, (e = readdir(dir)) != NULL) {
        if (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0)
            continue;
        if (name_block_add(&block, e->d_name) == -1)
            break;
    }
    err = errno; /* of readdir or realloc; 0 at the end of the folder */
    closedir(dir);
    if (err != 0) {
        free(block.data);
        errno = err;
        return -1;
    }
    *names = block.data;
    *bytes = block.bytes;
    return 0;
}

static const struct disk_ops posix_ops = {
    .open = posix_open,
    .close = close,
    .preadv2 = posix_preadv2,
    .pwritev = pwritev,
    .fdatasync = fdatasync,
    .fsync = fsync,
    .sync_file_range = posix_sync_file_range,
    .fallocate = fallocate,
    .ftruncate = ftruncate,
    .fadvise = posix_fadvise,
    .fstat = fstat,
    .stat = stat,
    .stat_brief = posix_stat_brief,
    .statvfs = posix_statvfs,
    .rename = rename,
    .link = link,
    .unlink = unlink,
    .mkdir = mkdir,
    .rmdir = rmdir,
    .mincore = mincore,
    .map = posix_map,
    .unmap = munmap,
    .flock = flock,
    .list = posix_list,
};

const struct disk_ops *disk_system_ops(void)
{
    return &posix_ops;
}
