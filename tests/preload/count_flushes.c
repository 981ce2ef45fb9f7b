/* Preloaded into a server: for each fsync() and fdatasync(), appends a line with the path to the file COUNT_FLUSHES. */
#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define NEXT(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))

static void count(int fd)
{
    const char *path = getenv("COUNT_FLUSHES");
    FILE *f = path != NULL ? fopen(path, "ae") : NULL;
    char link[32], name[PATH_MAX] = "";

    if (f == NULL)
        return;
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    (void)fprintf(f, "%s\n", readlink(link, name, sizeof name - 1) > 0 ? name : "?");
    (void)fclose(f);
}

int fdatasync(int fd)
{
    count(fd);
    return NEXT(fdatasync)(fd);
}

int fsync(int fd)
{
    count(fd);
    return NEXT(fsync)(fd);
}
