/* Replaces what differs between runs or machines: random bytes, cores, load, free space, the page cache, the times of files, and
 * the order of directories. */
#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <mntent.h>
#include <sched.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include "tests/sim/preload.h"

#define CORES                   2
#define LARGE_DISK_BYTES        (UINT64_C(256) << 30)
#define SMALL_DISK_BYTES        (UINT64_C(4) << 30)
#define SHARED_ALLOCATION_BYTES (128 << 20)

/* ---- random bytes ---- */

EXPORT ssize_t getrandom(void *p, size_t n, unsigned flags)
{
    if (!is_simulated())
        return REAL(getrandom)(p, n, flags);
    for (size_t i = 0; i < n; i += sizeof(uint64_t)) {
        uint64_t x = random_next(&self->process->random);

        memcpy((char *)p + i, &x, n - i < sizeof x ? n - i : sizeof x);
    }
    return (ssize_t)n;
}

EXPORT int getentropy(void *p, size_t n)
{
    return getrandom(p, n, 0) == -1 ? -1 : 0;
}

/* A Python that was built for an old C library gets its random bytes in this way. */
EXPORT long syscall(long number, ...)
{
    void *a[6];
    va_list list;

    va_start(list, number);
    for (size_t i = 0; i < sizeof a / sizeof *a; i++)
        a[i] = va_arg(list, void *);
    va_end(list);
    if (number == SYS_getrandom && is_simulated())
        return getrandom(a[0], (size_t)a[1], 0);
    return REAL(syscall)(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

/* ---- processors and memory ---- */

EXPORT int get_nprocs(void)
{
    return CORES;
}

EXPORT long sysconf(int name)
{
    return name == _SC_NPROCESSORS_ONLN ? CORES : REAL(sysconf)(name);
}

/* On a busy machine, a thread with a low priority would keep all others waiting for the end of its turn. */
EXPORT int setpriority(__priority_which_t, id_t, int)
{
    return 0;
}

EXPORT int sched_getaffinity(pid_t, size_t size, cpu_set_t *set)
{
    CPU_ZERO_S(size, set);
    for (int core = 0; core < CORES; core++)
        CPU_SET_S(core, size, set);
    return 0;
}

EXPORT int getloadavg(double *loads, int count)
{
    memset(loads, 0, (size_t)count * sizeof *loads);
    return count;
}

/* Pages are resident by chance, but never beyond the end of their file.  Populating a page tells that, but adds it to the memory of
 * the process, so it is the last resort. */
EXPORT int mincore(void *address, size_t n, unsigned char *resident)
{
    size_t page_bytes = (size_t)getpagesize(), pages = (n + page_bytes - 1) / page_bytes;
    int rc = REAL(mincore)(address, n, resident);

    if (rc == -1 || pages == 0 || !is_simulated())
        return rc;
    char *last_page = (char *)address + (pages - 1) * page_bytes;

    memset(resident, !misses_cache() && ((resident[pages - 1] & 1) != 0 || madvise(last_page, 1, MADV_POPULATE_READ) == 0), pages);
    return 0;
}

/* ---- the activity of the machine ---- */

/* A file that shows the CPU limit of this process as control groups of version 2 do, or NULL for any other path. */
static FILE *open_cpu_limit(const char *path)
{
    bool is_list = strcmp(path, "/proc/self/cgroup") == 0;
    FILE *f = is_list || strstr(path, "/cpu.max") != NULL ? fmemopen(NULL, PATH_BYTES, "w+") : NULL;

    if (f == NULL)
        return NULL;
    if (is_list)
        fputs("0::/\n", f);
    else
        fprintf(f, "%u 1000\n", self->process->millicpus);
    rewind(f);
    return f;
}

static FILE *open_schedstat(void)
{
    FILE *f = fmemopen(NULL, PATH_BYTES, "w+");

    if (f != NULL) {
        fprintf(f, "%" PRIu64 " %" PRIu64 " 1\n", self->cpu_ns, self->throttled_ns);
        rewind(f);
    }
    return f;
}

/* `dfs benchmark` finds the disks of the servers by their ports, and waits until they are idle. */
EXPORT FILE *fopen(const char *path, const char *mode)
{
    static const char *const hidden[] = {"/proc/diskstats", "/proc/net/tcp", "/proc/net/tcp6"};
    FILE *limit = is_simulated() && self->process->millicpus != 0 && self->process->neighbor_ns == 0 ? open_cpu_limit(path) : NULL;

    if (limit != NULL)
        return limit;
    if (is_simulated() && strcmp(path, "/proc/thread-self/schedstat") == 0)
        return open_schedstat();
    for (size_t i = 0; is_simulated() && i < sizeof hidden / sizeof *hidden; i++)
        if (strcmp(path, hidden[i]) == 0)
            path = "/dev/null";
    return REAL(fopen)(path, mode);
}
ALIAS(fopen64, fopen);

/* ---- free space ---- */

/* A small tmpfs is a disk of the test.  Any other file system is shared with the rest of the machine. */
static bool is_shared(const struct statfs *fs)
{
    return is_simulated() && (fs->f_type != TMPFS_MAGIC || fs->f_blocks * (uint64_t)fs->f_frsize > SMALL_DISK_BYTES);
}

/* A tmpfs stands for a disk, whose contents outlast a reboot.  A test that means memory gives its mount another source. */
EXPORT struct mntent *getmntent_r(FILE *table, struct mntent *out, char *buffer, int bytes)
{
    static char disk_type[] = "simdisk";
    struct mntent *m = REAL(getmntent_r)(table, out, buffer, bytes);

    if (m != NULL && is_simulated() && strcmp(m->mnt_type, "tmpfs") == 0 && strcmp(m->mnt_fsname, "tmpfs") == 0)
        m->mnt_type = disk_type;
    return m;
}

off_t bytes_to_allocate(int fd, off_t n)
{
    struct statfs fs;

    return n > SHARED_ALLOCATION_BYTES && fstatfs(fd, &fs) == 0 && is_shared(&fs) ? SHARED_ALLOCATION_BYTES : n;
}

EXPORT int statvfs(const char *path, struct statvfs *out)
{
    struct statfs fs;

    if (REAL(statvfs)(path, out) == -1 || statfs(path, &fs) == -1)
        return -1;
    if (is_shared(&fs)) {
        out->f_blocks = LARGE_DISK_BYTES / out->f_frsize;
        out->f_bfree = out->f_bavail = out->f_blocks / 2;
        out->f_files = out->f_blocks;
        out->f_ffree = out->f_favail = out->f_files / 2;
    }
    return 0;
}
ALIAS(statvfs64, statvfs);

/* ---- the times of files ---- */

void file_touch(int fd)
{
    int saved_errno = errno;

    (void)futimens(fd, NULL);
    errno = saved_errno;
}

static const struct timespec *virtual_times(const struct timespec *given, struct timespec out[2])
{
    if (!is_simulated())
        return given;
    for (int i = 0; i < 2; i++)
        out[i] = given == NULL || given[i].tv_nsec == UTIME_NOW ? wall_time() : given[i];
    return out;
}

EXPORT int futimens(int fd, const struct timespec times[2])
{
    struct timespec replaced[2];

    return REAL(futimens)(fd, virtual_times(times, replaced));
}

EXPORT int utimensat(int directory_fd, const char *name, const struct timespec times[2], int flags)
{
    struct timespec replaced[2];

    return REAL(utimensat)(directory_fd, name, virtual_times(times, replaced), flags);
}

/* The kernel has set the times of directories, and of files that were written through stdio.  They become the start of the run. */
static int with_virtual_times(int rc, struct stat *st)
{
    struct timespec real_now;

    if (rc == -1 || !is_simulated() || st->st_ctim.tv_sec < world->real_start_s)
        return rc;
    REAL(clock_gettime)(CLOCK_REALTIME, &real_now);
    if (st->st_mtim.tv_sec >= world->real_start_s && st->st_mtim.tv_sec <= real_now.tv_sec)
        st->st_mtim = (struct timespec){.tv_sec = WALL_START_NS / SEC};
    st->st_atim = st->st_ctim = st->st_mtim;
    return rc;
}

EXPORT int fstat(int fd, struct stat *st)
{
    return with_virtual_times(REAL(fstat)(fd, st), st);
}
ALIAS(fstat64, fstat);

EXPORT int fstatat(int directory_fd, const char *name, struct stat *st, int flags)
{
    return with_virtual_times(REAL(fstatat)(directory_fd, name, st, flags), st);
}
ALIAS(fstatat64, fstatat);

EXPORT int stat(const char *path, struct stat *st)
{
    return fstatat(AT_FDCWD, path, st, 0);
}
ALIAS(stat64, stat);

EXPORT int lstat(const char *path, struct stat *st)
{
    return fstatat(AT_FDCWD, path, st, AT_SYMLINK_NOFOLLOW);
}
ALIAS(lstat64, lstat);

/* ---- directories, in the order of their names ---- */

struct listing {
    DIR *directory;
    struct dirent *entries;
    size_t count, next;
    struct listing *other;
};

static struct listing *listings;

static int order_by_name(const void *a, const void *b)
{
    return strcmp(((const struct dirent *)a)->d_name, ((const struct dirent *)b)->d_name);
}

static struct listing **find_listing(const DIR *directory)
{
    struct listing **at = &listings;

    while (*at != NULL && (*at)->directory != directory)
        at = &(*at)->other;
    return at;
}

static struct listing *read_listing(DIR *directory)
{
    struct listing *l = calloc(1, sizeof *l);
    size_t capacity = 0;

    if (l == NULL)
        world_fail("out of memory");
    l->directory = directory;
    for (const struct dirent *e; (e = REAL(readdir)(directory)) != NULL;) {
        if (l->count == capacity && (l->entries = reallocarray(l->entries, capacity = 2 * capacity + 16, sizeof *e)) == NULL)
            world_fail("out of memory");
        memcpy(&l->entries[l->count++], e, e->d_reclen < sizeof *e ? e->d_reclen : sizeof *e);
    }
    if (l->count > 0)
        qsort(l->entries, l->count, sizeof *l->entries, order_by_name);
    return l;
}

static void drop_listing(const DIR *directory)
{
    struct listing **at = find_listing(directory), *l = *at;

    if (l == NULL)
        return;
    *at = l->other;
    free(l->entries);
    free(l);
}

EXPORT struct dirent *readdir(DIR *directory)
{
    if (self == NULL)
        return REAL(readdir)(directory);
    struct listing **at = find_listing(directory);

    if (*at == NULL)
        *at = read_listing(directory);
    return (*at)->next < (*at)->count ? &(*at)->entries[(*at)->next++] : NULL;
}
ALIAS(readdir64, readdir);

EXPORT void rewinddir(DIR *directory)
{
    drop_listing(directory);
    REAL(rewinddir)(directory);
}

EXPORT int closedir(DIR *directory)
{
    drop_listing(directory);
    descriptor_release(dirfd(directory));
    return REAL(closedir)(directory);
}
