/* Preloaded into a volume server: while the file that SLOW_LOADER names exists, threads named "loader" wait before they read, so that
 * the server goes on opening its volumes.  For the scripts only. */
#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/uio.h>
#include <unistd.h>

static void wait_as_told(void)
{
    const char *path = getenv("SLOW_LOADER");
    char name[16] = "";

    prctl(PR_GET_NAME, name);
    while (path != NULL && strcmp(name, "loader") == 0 && access(path, F_OK) == 0)
        usleep(20000);
}

ssize_t preadv2(int fd, const struct iovec *iov, int count, off_t pos, int flags)
{
    static ssize_t (*next)(int, const struct iovec *, int, off_t, int);

    if (next == NULL)
        next = (ssize_t(*)(int, const struct iovec *, int, off_t, int))dlsym(RTLD_NEXT, "preadv2");
    wait_as_told();
    return next(fd, iov, count, pos, flags);
}
