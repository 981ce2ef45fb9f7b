/* Preloaded into a server: while the file SLOW_DISK is there, flushes take 250 ms, and so do reads, none of which the page cache
 * answers.  While that file is not empty they do not end.  For the scripts only. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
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

int fdatasync(int fd)
{
    delay();
    return NEXT(fdatasync)(fd);
}

/* Making a volume takes several of these, so they are only held for good. */
int fsync(int fd)
{
    struct stat st;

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

    if ((flags & RWF_NOWAIT) == 0) {
        delay();
    } else if (is_slow(&st)) {
        errno = EAGAIN;
        return -1;
    }
    return NEXT(preadv2)(fd, iov, count, pos, flags);
}
