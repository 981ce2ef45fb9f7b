/* Reads the server's state from /proc, and keeps a marker for each writable export.  A marker is named after the file system and
 * the mount point, and its mount keeps it locked.  One that is neither locked nor empty stands for lost writes. */
#include "cli/mount/export_guard.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gateway/fs/fuse/callers.h"
#include "gateway/fs/fuse/flags.h"
#include "needle/crc.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define MARKERS      "/run/dfs-export"
#define WATCH_MS     1000u
#define LOCK_WAIT_MS 10000u
#define LOCK_POLL_MS 10u
#define LEASES_TEXT                                                                                                                \
    "fs.leases-enable is not 0, so NFS clients with a delegation would miss the writes of other hosts; run `sysctl "               \
    "fs.leases-enable=0`"

/* ---- the server ---- */

/* False if the file is missing. */
static bool is_nonzero(const char *path)
{
    FILE *f = fopen(path, "re");

    if (f == NULL)
        return false;
    int digit = fgetc(f);

    fclose(f);
    return digit != '0';
}

static bool has_leases(void)
{
    return is_nonzero("/proc/sys/fs/leases-enable");
}

/* The inode number of a process's network namespace, or 0. */
static ino_t network_of(const char *process)
{
    char path[PATH_MAX];
    struct stat st;

    snprintf(path, sizeof path, "%s/ns/net", process);
    if (stat(path, &st) != 0)
        return 0;
    return st.st_ino;
}

/* As for the kernel's server, only one in this network namespace counts. */
static bool is_server_running(void)
{
    ino_t network = network_of("/proc/self");
    bool is_running = is_nonzero("/proc/fs/nfsd/threads");
    glob_t processes = {0};

    (void)glob("/proc/[0-9]*", GLOB_NOSORT, NULL, &processes);
    for (size_t i = 0; i < processes.gl_pathc && !is_running; i++) {
        const char *process = processes.gl_pathv[i];
        uint32_t id = (uint32_t)strtoul(basename(process), NULL, 10);

        is_running = caller_nfs_server(id) != NFS_SERVER_NONE && network_of(process) == network;
    }
    globfree(&processes);
    return is_running;
}

/* The kernel lists the exports that clients have used, each as a path, a tab, the clients and the options. */
static bool has_async_export(const char *mount_point)
{
    FILE *table = fopen("/proc/fs/nfsd/exports", "re");
    size_t length = strlen(mount_point);
    bool is_async = false;
    char *line = NULL;
    size_t cap = 0;

    if (table == NULL)
        return false;
    while (!is_async && getline(&line, &cap, table) > 0)
        if (strncmp(line, mount_point, length) == 0 && (line[length] == '\t' || line[length] == '/'))
            is_async = strstr(line + length, ",async,") != NULL;
    free(line);
    fclose(table);
    return is_async;
}

const char *export_guard_objection(unsigned flags)
{
    if ((flags & MOUNT_REMOUNT) != 0)
        return "a remount cannot set it, so unmount first";
    if (geteuid() != 0)
        return "only root may use it";
    if ((flags & MOUNT_ALLOW_OTHER) == 0)
        return "an NFS server acts for all users, so leave out noallow_other";
    if ((flags & MOUNT_IDMAP) != 0)
        return "the mount must know the user of each request, so leave out idmap";
    return has_leases() ? LEASES_TEXT : NULL;
}

static void check_settings(void *arg)
{
    struct export_guard *g = arg;
    bool allows_leases = has_leases();
    bool is_async = has_async_export(g->mount_point);

    if (allows_leases && !g->had_leases)
        log_error(LEASES_TEXT ", and restart the NFS server");
    if (is_async && !g->was_async)
        log_error("'%s' is exported with async, so writes that fsync() has acknowledged may be lost; export it with sync",
                  g->mount_point);
    g->had_leases = allows_leases;
    g->was_async = is_async;
    loop_timer_set(&g->timer, WATCH_MS);
}

void export_guard_watch(struct export_guard *g, struct loop *loop, const char *mount_point)
{
    g->mount_point = mount_point;
    loop_timer_init(&g->timer, loop, check_settings, g);
    loop_timer_set(&g->timer, WATCH_MS);
}

/* ---- markers ---- */

/* Opens and locks a marker.  Returns 0 or an errno; EWOULDBLOCK: another process has it, or has just removed it. */
static int lock_marker(const char *path, int open_flags, int *out)
{
    int fd = open(path, open_flags | O_RDWR | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR);
    struct stat st;
    int error = 0;

    if (fd == -1)
        return errno;
    if (flock(fd, LOCK_EX | LOCK_NB) != 0 || fstat(fd, &st) != 0)
        error = errno;
    else if (st.st_nlink == 0)
        error = EWOULDBLOCK;
    if (error != 0)
        close(fd);
    else
        *out = fd;
    return error;
}

/* `umount` returns before the earlier mount has committed its writes. */
static int await_marker(struct export_guard *g)
{
    uint64_t end_ms = clock_mono_ms() + LOCK_WAIT_MS;

    if (mkdir(MARKERS, S_IRWXU) != 0 && errno != EEXIST)
        return errno;
    for (;;) {
        int error = lock_marker(g->marker_path, O_CREAT, &g->marker);

        if (error != EWOULDBLOCK || clock_mono_ms() >= end_ms)
            return error;
        clock_sleep_ms(LOCK_POLL_MS);
    }
}

static bool needs_server_restart(int marker)
{
    return lseek(marker, 0, SEEK_END) != 0 && is_server_running();
}

/* File handles are also valid under another mount point.  Returns false if a marker must stay until the server has stopped. */
static bool remove_abandoned_markers(const char *file_system)
{
    char pattern[PATH_MAX];
    glob_t markers = {0};
    bool must_stay = false;

    snprintf(pattern, sizeof pattern, MARKERS "/%s@*", file_system);
    (void)glob(pattern, GLOB_NOSORT, NULL, &markers);
    for (size_t i = 0; i < markers.gl_pathc && !must_stay; i++) {
        int marker = -1;

        if (lock_marker(markers.gl_pathv[i], 0, &marker) != 0)
            continue;
        must_stay = needs_server_restart(marker);
        if (!must_stay)
            (void)unlink(markers.gl_pathv[i]);
        close(marker);
    }
    globfree(&markers);
    return !must_stay;
}

/* Returns 0 or an errno; EBUSY: the server must stop first. */
static int take_marker(struct export_guard *g, const char *file_system)
{
    int error = await_marker(g);

    if (error != 0)
        return error;
    if (needs_server_restart(g->marker) || !remove_abandoned_markers(file_system))
        error = EBUSY;
    else if (pwrite(g->marker, g->mount_point, strlen(g->mount_point), 0) == -1)
        error = errno;
    if (error != 0)
        close(g->marker);
    return error;
}

bool export_guard_mark(struct export_guard *g, const char *file_system, char why[EXPORT_WHY_MAX])
{
    uint32_t hash = crc32c(0, g->mount_point, strlen(g->mount_point));

    snprintf(g->marker_path, sizeof g->marker_path, MARKERS "/%s@%08" PRIx32, file_system, hash);
    int error = take_marker(g, file_system);

    if (error == EBUSY)
        snprintf(why, EXPORT_WHY_MAX,
                 "an earlier export of '%.100s' may have lost writes, which clients resend only after a restart: stop the NFS "
                 "server, mount, and start it again",
                 file_system);
    else if (error == EWOULDBLOCK)
        snprintf(why, EXPORT_WHY_MAX, "the earlier mount on '%.200s' is still running; stop the NFS server, and wait for its end",
                 g->mount_point);
    else if (error != 0)
        snprintf(why, EXPORT_WHY_MAX, "cannot write '%.200s': %s", g->marker_path, strerror(error));
    g->has_marker = error == 0;
    return g->has_marker;
}

void export_guard_release(struct export_guard *g, bool has_lost_writes)
{
    if (g->mount_point != NULL)
        loop_timer_release(&g->timer);
    if (!g->has_marker)
        return;
    if (!has_lost_writes)
        (void)unlink(g->marker_path);
    close(g->marker);
}
