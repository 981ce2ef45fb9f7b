/* Preloaded into a server: the disk under the directory BAD_DISK_DIR does what the file BAD_DISK says, and works without that file.
 *
 *   FAULT CALLS [SUFFIX]
 *   FAULT    hang (until the file is changed or removed), freeze (the same, and the log hangs with the writes), slow (2.5 s a call),
 *            EIO, EROFS, ENOSPC or EMFILE
 *   CALLS    write, flush, read, open, stat (also statvfs), all, or page (reads of a file's second page)
 *   SUFFIX   only files whose names end so */
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#define SLOW_US 2500000
#define PAGE_BYTES 4096
#define NEXT(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))

static bool has_fault(const char *path, const char *call, char fault[16])
{
    const char *dir = getenv("BAD_DISK_DIR"), *control = getenv("BAD_DISK");
    char calls[16] = "", suffix[16] = "";

    if (dir == NULL || control == NULL || strncmp(path, dir, strlen(dir)) != 0)
        return false;
    FILE *f = fopen(control, "re");

    if (f == NULL)
        return false;
    int words = fscanf(f, "%15s %15s %15s", fault, calls, suffix);

    fclose(f);
    return words >= 2 && (strcmp(calls, "all") == 0 || strcmp(calls, call) == 0) &&
           strcmp(path + strlen(path) - strlen(suffix), suffix) == 0;
}

static bool fails(const char *path, const char *call)
{
    char fault[16];
    bool faulty;

    while ((faulty = has_fault(path, call, fault)) && (strcmp(fault, "hang") == 0 || strcmp(fault, "freeze") == 0))
        usleep(100000);
    if (faulty && strcmp(fault, "slow") == 0)
        usleep(SLOW_US);
    if (!faulty || fault[0] != 'E')
        return false;
    errno = strcmp(fault, "EROFS") == 0 ? EROFS : strcmp(fault, "ENOSPC") == 0 ? ENOSPC : strcmp(fault, "EMFILE") == 0 ? EMFILE : EIO;
    return true;
}

static const char *path_of(int fd, char path[PATH_MAX])
{
    char link[32];

    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t n = readlink(link, path, PATH_MAX - 1);

    path[n > 0 ? n : 0] = '\0';
    return path;
}

static bool fd_fails(int fd, const char *call)
{
    char path[PATH_MAX];

    return fails(path_of(fd, path), call);
}

ssize_t write(int fd, const void *p, size_t n)
{
    const char *dir = getenv("BAD_DISK_DIR");
    char fault[16];

    while (fd == STDERR_FILENO && dir != NULL && has_fault(dir, "write", fault) && strcmp(fault, "freeze") == 0)
        usleep(100000);
    return NEXT(write)(fd, p, n);
}

ssize_t pwrite(int fd, const void *p, size_t n, off_t at)
{
    return fd_fails(fd, "write") ? -1 : NEXT(pwrite)(fd, p, n, at);
}

ssize_t pwritev(int fd, const struct iovec *iov, int count, off_t at)
{
    return fd_fails(fd, "write") ? -1 : NEXT(pwritev)(fd, iov, count, at);
}

int fdatasync(int fd)
{
    return fd_fails(fd, "flush") ? -1 : NEXT(fdatasync)(fd);
}

int fsync(int fd)
{
    return fd_fails(fd, "flush") ? -1 : NEXT(fsync)(fd);
}

static bool read_fails(int fd, size_t n, off_t at)
{
    return fd_fails(fd, "read") || (at < 2 * PAGE_BYTES && at + (off_t)n > PAGE_BYTES && fd_fails(fd, "page"));
}

ssize_t pread(int fd, void *p, size_t n, off_t at)
{
    return read_fails(fd, n, at) ? -1 : NEXT(pread)(fd, p, n, at);
}

/* While reads are faulty the page cache has nothing. */
ssize_t preadv2(int fd, const struct iovec *iov, int count, off_t at, int flags)
{
    char path[PATH_MAX], fault[16];
    size_t n = 0;

    for (int i = 0; i < count; i++)
        n += iov[i].iov_len;
    if ((flags & RWF_NOWAIT) != 0 && (has_fault(path_of(fd, path), "read", fault) || has_fault(path, "page", fault))) {
        errno = EAGAIN;
        return -1;
    }
    return (flags & RWF_NOWAIT) == 0 && read_fails(fd, n, at) ? -1 : NEXT(preadv2)(fd, iov, count, at, flags);
}

int open(const char *path, int flags, ...)
{
    mode_t mode = 0;
    va_list more;

    va_start(more, flags);
    if ((flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE)
        mode = va_arg(more, mode_t);
    va_end(more);
    return fails(path, "open") ? -1 : NEXT(open)(path, flags, mode);
}

DIR *opendir(const char *path)
{
    return fails(path, "open") ? NULL : NEXT(opendir)(path);
}

int stat(const char *path, struct stat *out)
{
    return fails(path, "stat") ? -1 : NEXT(stat)(path, out);
}

int fstat(int fd, struct stat *out)
{
    return fd_fails(fd, "stat") ? -1 : NEXT(fstat)(fd, out);
}

int statx(int fd, const char *path, int flags, unsigned mask, struct statx *out)
{
    return (path[0] != '\0' ? fails(path, "stat") : fd_fails(fd, "stat")) ? -1 : NEXT(statx)(fd, path, flags, mask, out);
}

int statvfs(const char *path, struct statvfs *out)
{
    return fails(path, "stat") ? -1 : NEXT(statvfs)(path, out);
}
