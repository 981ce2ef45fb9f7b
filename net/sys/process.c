/* Reads the resource usage of this process from /proc and getrusage(). */
#include "net/sys/process.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "net/sys/clock.h"
#include "net/sys/memory.h"

#define STAT_START_FIELD 22u /* proc(5) */

/* The first line of a file that begins with `prefix`, to be freed; NULL if there is none. */
static char *read_line(const char *path, const char *prefix)
{
    FILE *f = fopen(path, "re");
    char *line = NULL;
    size_t cap = 0;
    ssize_t n = -1;

    if (f == NULL)
        return NULL;
    do
        n = getline(&line, &cap, f);
    while (n != -1 && strncmp(line, prefix, strlen(prefix)) != 0);
    fclose(f);
    if (n != -1)
        return line;
    free(line);
    return NULL;
}

struct process_memory process_memory(void)
{
    struct process_memory m = {0};
    char *line = read_line("/proc/self/statm", ""), *rest;

    if (line != NULL) {
        m.virtual_bytes = strtoull(line, &rest, 10) * memory_page_bytes();
        m.resident_bytes = strtoull(rest, NULL, 10) * memory_page_bytes();
    }
    free(line);
    return m;
}

static uint64_t ns_of(struct timeval t)
{
    return (uint64_t)t.tv_sec * NS_PER_S + (uint64_t)t.tv_usec * 1000;
}

uint64_t process_cpu_ns(void)
{
    struct rusage u;

    return getrusage(RUSAGE_SELF, &u) == 0 ? ns_of(u.ru_utime) + ns_of(u.ru_stime) : 0;
}

uint64_t process_start_ns(void)
{
    char *self = read_line("/proc/self/stat", ""), *boot = read_line("/proc/stat", "btime ");
    const char *at = self != NULL ? strrchr(self, ')') : NULL; /* the end of field 2, which may contain blanks */
    uint64_t ns = 0;

    for (unsigned field = 2; at != NULL && field < STAT_START_FIELD; field++)
        at = strchr(at + 1, ' ');
    if (at != NULL && boot != NULL)
        ns = strtoull(boot + strlen("btime "), NULL, 10) * NS_PER_S +
             strtoull(at, NULL, 10) * (NS_PER_S / (uint64_t)sysconf(_SC_CLK_TCK));
    free(self);
    free(boot);
    return ns;
}

uint64_t process_open_fds(void)
{
    struct stat st;
    uint64_t n = 0;

    if (stat("/proc/self/fd", &st) == 0 && st.st_size > 0)
        return (uint64_t)st.st_size;
    DIR *dir = opendir("/proc/self/fd");
    if (dir == NULL)
        return 0;
    for (const struct dirent *e; (e = readdir(dir)) != NULL;)
        n += e->d_name[0] != '.';
    closedir(dir);
    return n > 0 ? n - 1 : 0; /* not counting the descriptor of `dir` */
}

uint64_t process_limit(int resource)
{
    struct rlimit r;

    return getrlimit(resource, &r) == 0 && r.rlim_cur != RLIM_INFINITY ? r.rlim_cur : UINT64_MAX;
}
