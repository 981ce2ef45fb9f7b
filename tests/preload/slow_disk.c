/* Preloaded into a server: while the file SLOW_DISK is there, flushes take 250 ms, and so do reads, none of which the page cache
 * answers.  While that file is not empty, flushes do not end.  While the file SLOW_OPEN is there, opening an .idx takes 2 s.
 * While the file SLOW_NAME is there, flushes do not end for the paths that contain its last component.
 * For the scripts only. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define NEXT(call) ((__typeof__(&(call)))dlsym(RTLD_NEXT, #call))

static bool is_slow(struct stat *st)
{
    const char *path = getenv("SLOW_DISK");

    return path != NULL && stat(path, st) == 0;
}

static void delay(void)
{
    struct stat st = {.st_size = 1};

    while (st.st_size > 0 && is_slow(&st))
        usleep(250000);
}

int open(const char *path, int flags, ...)
{
    const char *slow = getenv("SLOW_OPEN"), *suffix = strrchr(path, '.');
    mode_t mode = 0;
    va_list more;

    va_start(more, flags);
    if ((flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE)
        mode = va_arg(more, mode_t);
    va_end(more);
    if (slow != NULL && suffix != NULL && strcmp(suffix, ".idx") == 0 && strstr(path, "dfs.attic") == NULL && access(slow, F_OK) == 0)
        sleep(2);
    return NEXT(open)(path, flags, mode);
}

static bool is_held(int fd)
{
    const char *name = getenv("SLOW_NAME");
    char link[32], path[PATH_MAX] = "";

    if (name == NULL || access(name, F_OK) != 0)
        return false;
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, strrchr(name, '/')) != NULL;
}

int fdatasync(int fd)
{
    while (is_held(fd))
        usleep(10000);
    delay();
    return NEXT(fdatasync)(fd);
}

/* Creating a volume takes several of these calls, so they are never slowed, only blocked. */
int fsync(int fd)
{
    struct stat st;

    while (is_held(fd))
        usleep(10000);
    if (is_slow(&st) && st.st_size > 0)
        delay();
    return NEXT(fsync)(fd);
}

int sync_file_range(int fd, off64_t pos, off64_t n, unsigned flags)
{
    if ((flags & SYNC_FILE_RANGE_WAIT_AFTER) != 0)
        delay();
    return NEXT(sync_file_range)(fd, pos, n, flags);
}

ssize_t preadv2(int fd, const struct iovec *iov, int count, off_t pos, int flags)
{
    struct stat st;

    if (is_slow(&st)) {
        if ((flags & RWF_NOWAIT) != 0) {
            errno = EAGAIN;
            return -1;
        }
        usleep(250000);
    }
    return NEXT(preadv2)(fd, iov, count, pos, flags);
}
