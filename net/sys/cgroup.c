#include "net/sys/cgroup.h"

#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include "needle/bytes.h"

#define MOUNT "/sys/fs/cgroup"
#define DEFAULT_LOOPS_MAX 8u

static FILE *open_in(const char *dir, const char *name)
{
    char path[PATH_MAX];

    return snprintf(path, sizeof path, "%s/%s", dir, name) < PATH_MAX ? fopen(path, "re") : NULL;
}

uint64_t kernel_file_number(const char *dir, const char *name, const char *key, uint64_t otherwise)
{
    FILE *f = open_in(dir, name);
    char line[256], *at = NULL, *end;

    if (f == NULL)
        return otherwise;
    while (at == NULL && fgets(line, sizeof line, f) != NULL)
        at = strstr(line, key);
    fclose(f);
    if (at == NULL)
        return otherwise;
    at += strlen(key);
    uint64_t n = strtoull(at, &end, 10);
    return end == at ? otherwise : n;
}

/* A line of /proc/self/cgroup is "4:cpu,cpuacct:/path", or "0::/path" in version 2.  Returns the path, or NULL. */
static const char *path_in_line(char *line, const char *controller)
{
    strsep(&line, ":");
    char *controllers = strsep(&line, ":");

    if (line == NULL)
        return NULL;
    *strchrnul(line, '\n') = '\0';
    while (controllers != NULL)
        if (strcmp(strsep(&controllers, ","), controller) == 0)
            return line;
    return NULL;
}

/* Calls visit() with the directory of the process's group and of each ancestor.  In a container only the top one may exist.
 * controller: "" for version 2. */
static void each_group(const char *root, const char *controller, void (*visit)(const char *dir, void *arg), void *arg)
{
    FILE *f = open_in(root, "proc/self/cgroup");
    char line[PATH_MAX], dir[PATH_MAX];
    const char *path = NULL;

    if (f == NULL)
        return;
    while (path == NULL && fgets(line, sizeof line, f) != NULL)
        path = path_in_line(line, controller);
    fclose(f);
    if (path == NULL || snprintf(dir, sizeof dir, "%s" MOUNT "/%s%s/", root, controller, path) >= PATH_MAX)
        return;
    for (char *top = dir + strlen(dir) - strlen(path) - 1, *slash; (slash = strrchr(top, '/')) != NULL;) {
        *slash = '\0';
        visit(dir, arg);
    }
}

/* ---- memory ---- */

static uint64_t read_limit(const char *dir, const char *name)
{
    return kernel_file_number(dir, name, "", UINT64_MAX);
}

static void limit_memory(struct cgroup_memory *m, const char *dir, uint64_t limit, const char *usage_file)
{
    uint64_t used = kernel_file_number(dir, usage_file, "", 0);

    m->limit_bytes = min_u64(m->limit_bytes, limit);
    m->unused_bytes = min_u64(m->unused_bytes, limit - min_u64(limit, used));
}

static void visit_memory_v1(const char *dir, void *arg)
{
    /* A container does not see the directories of its ancestors, but memory.stat has the lowest of their limits. */
    uint64_t inherited = kernel_file_number(dir, "memory.stat", "hierarchical_memory_limit ", UINT64_MAX);

    limit_memory(arg, dir, min_u64(inherited, read_limit(dir, "memory.limit_in_bytes")), "memory.usage_in_bytes");
}

static void visit_memory_v2(const char *dir, void *arg)
{
    limit_memory(arg, dir, read_limit(dir, "memory.max"), "memory.current");
    limit_memory(arg, dir, read_limit(dir, "memory.high"), "memory.current");
}

struct cgroup_memory cgroup_memory(const char *root)
{
    struct cgroup_memory m = {UINT64_MAX, UINT64_MAX};

    each_group(root, "", visit_memory_v2, &m);
    each_group(root, "memory", visit_memory_v1, &m);
    return m;
}

/* ---- CPU ---- */

/* No quota is "max" in version 2, and -1 in version 1: both are read as UINT64_MAX. */
static void limit_cpus(uint32_t *millicpus, uint64_t quota_us, uint64_t period_us)
{
    if (quota_us != UINT64_MAX && quota_us != 0 && period_us != 0)
        *millicpus = (uint32_t)min_u64(*millicpus, (quota_us * 1000 - 1) / period_us + 1);
}

static void visit_cpu_v1(const char *dir, void *arg)
{
    limit_cpus(arg, kernel_file_number(dir, "cpu.cfs_quota_us", "", UINT64_MAX),
               kernel_file_number(dir, "cpu.cfs_period_us", "", 0));
}

static void visit_cpu_v2(const char *dir, void *arg)
{
    limit_cpus(arg, kernel_file_number(dir, "cpu.max", "", UINT64_MAX), kernel_file_number(dir, "cpu.max", " ", 0));
}

uint32_t cgroup_cpu_quota(const char *root)
{
    uint32_t millicpus = UINT32_MAX;

    each_group(root, "", visit_cpu_v2, &millicpus);
    each_group(root, "cpu", visit_cpu_v1, &millicpus);
    return millicpus;
}

uint32_t cgroup_usable_millicpus(const char *root)
{
    cpu_set_t allowed;
    int cpus = sched_getaffinity(getpid(), sizeof allowed, &allowed) == 0 ? CPU_COUNT(&allowed) : get_nprocs();

    return (uint32_t)min_u64(cpus > 0 ? (uint64_t)cpus * 1000 : 1000, cgroup_cpu_quota(root));
}

uint32_t cgroup_usable_cpus(void)
{
    return (cgroup_usable_millicpus("") + 999) / 1000;
}

uint32_t cgroup_default_loops(void)
{
    return (uint32_t)min_u64(max_u64(cgroup_usable_cpus() / 2, 1), DEFAULT_LOOPS_MAX);
}
