/* Preloaded into a server: the calls that the file FAIL_READS names ("preadv2", "sendfile") fail with EIO on files that end in .dat;
 * without that file all go through.  "data" fails reads of more than a page, and "page N" those of that page.  For the scripts
 * only. */
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/types.h>
#include <sys/uio.h>
#include <unistd.h>

#define PAGE_BYTES 4096

static int fails(int fd, const char *call, off_t pos, size_t bytes)
{
    const char *path = getenv("FAIL_READS");
    char named[64] = "", link[64], name[4096];
    FILE *f = path != NULL ? fopen(path, "re") : NULL;
    ssize_t n;

    if (f == NULL)
        return 0;
    if (fgets(named, sizeof named, f) == NULL)
        named[0] = '\0';
    fclose(f);
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    n = readlink(link, name, sizeof name);
    errno = EIO;
    if (n <= 4 || memcmp(name + n - 4, ".dat", 4) != 0)
        return 0;
    if (strcmp(named, "data") == 0)
        return bytes > PAGE_BYTES;
    if (strncmp(named, "page ", 5) != 0)
        return strstr(named, call) != NULL;
    off_t page = strtol(named + 5, NULL, 10) * PAGE_BYTES;
    return pos < page + PAGE_BYTES && pos + (off_t)bytes > page;
}

ssize_t preadv2(int fd, const struct iovec *iov, int count, off_t pos, int flags)
{
    static ssize_t (*next)(int, const struct iovec *, int, off_t, int);

    if (next == NULL)
        next = (ssize_t(*)(int, const struct iovec *, int, off_t, int))dlsym(RTLD_NEXT, "preadv2");
    return fails(fd, "preadv2", pos, iov->iov_len) ? -1 : next(fd, iov, count, pos, flags);
}

ssize_t sendfile(int out, int in, off_t *pos, size_t n)
{
    static ssize_t (*next)(int, int, off_t *, size_t);

    if (next == NULL)
        next = (ssize_t(*)(int, int, off_t *, size_t))dlsym(RTLD_NEXT, "sendfile");
    return fails(in, "sendfile", pos != NULL ? *pos : 0, n) ? -1 : next(out, in, pos, n);
}
