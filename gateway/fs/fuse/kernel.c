#include "gateway/fs/fuse/kernel.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/fuse.h>
#include <linux/mount.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define CONNECTIONS    "/sys/fs/fuse/connections/"
#define SHORT_PATH_MAX 64u
#define TIMEOUT_MIN_S  15u /* the kernel looks at the requests only so often */

uint32_t kernel_connection_at(const char *path)
{
    struct statx s;

    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &s) != 0)
        return 0;
    return s.stx_dev_major == 0 ? s.stx_dev_minor : 0;
}

/* The table of mounts has some characters as octal escapes. */
static bool is_escaped_path(const char *escaped, const char *path)
{
    for (; *path != '\0'; path++) {
        char expected[sizeof "\\000"] = {*path};

        if (strchr(" \t\n\\", *path) != NULL)
            snprintf(expected, sizeof expected, "\\%03o", (unsigned char)*path);
        if (strncmp(escaped, expected, strlen(expected)) != 0)
            return false;
        escaped += strlen(expected);
    }
    return *escaped == ' ';
}

/* A line begins with two ids, the device, the mounted directory and the mount point.  The uppermost mount comes last. */
static uint32_t listed_connection(const char *mount_point)
{
    FILE *table = fopen("/proc/self/mountinfo", "re");
    uint32_t connection = 0;
    char *line = NULL;
    size_t cap = 0;

    if (table == NULL)
        return 0;
    while (getline(&line, &cap, table) > 0) {
        char minor[16];
        int path_at = 0;

        if (sscanf(line, "%*s %*s %*[0-9]:%15s %*s %n", minor, &path_at) == 1 && is_escaped_path(line + path_at, mount_point))
            connection = strstr(line, " - fuse.dfs ") != NULL ? (uint32_t)strtoul(minor, NULL, 10) : 0;
    }
    free(line);
    fclose(table);
    return connection;
}

uint32_t kernel_connection_on(const char *mount_point)
{
    uint32_t connection = listed_connection(mount_point);

    if (connection != 0)
        return connection;
    return kernel_connection_at(mount_point);
}

bool kernel_has_selinux(void)
{
    FILE *types = fopen("/proc/filesystems", "re");
    char line[SHORT_PATH_MAX];
    bool is_listed = false;

    if (types == NULL)
        return true;
    while (!is_listed && fgets(line, sizeof line, types) != NULL)
        is_listed = strstr(line, "\tselinuxfs\n") != NULL;
    fclose(types);
    return is_listed;
}

/* 0 if the kernel lacks it, as it does before Linux 6.15. */
static uint32_t read_setting(const char *path)
{
    FILE *f = fopen(path, "re");
    char text[16] = "";

    if (f == NULL)
        return 0;
    bool is_read = fgets(text, sizeof text, f) != NULL;

    fclose(f);
    return is_read ? (uint32_t)strtoul(text, NULL, 10) : 0;
}

/* This server asks for no timeout of its own, so the lower of the two applies, unless that is 0. */
uint32_t kernel_request_timeout_s(const char **setting)
{
    uint32_t default_s = read_setting("/proc/sys/fs/fuse/default_request_timeout");
    uint32_t max_s = read_setting("/proc/sys/fs/fuse/max_request_timeout");
    bool is_default = max_s == 0 || (default_s != 0 && default_s <= max_s);
    uint32_t timeout_s = is_default ? default_s : max_s;

    *setting = is_default ? "fs.fuse.default_request_timeout" : "fs.fuse.max_request_timeout";
    return timeout_s != 0 && timeout_s < TIMEOUT_MIN_S ? TIMEOUT_MIN_S : timeout_s;
}

void kernel_set_read_ahead(uint32_t connection, uint32_t bytes)
{
    char path[SHORT_PATH_MAX];

    snprintf(path, sizeof path, "/sys/class/bdi/0:%" PRIu32 "/read_ahead_kb", connection);
    FILE *f = fopen(path, "r+e");
    if (f == NULL)
        return;
    fprintf(f, "%" PRIu32, bytes >> 10);
    fclose(f);
}

/* ---- aborting ---- */

/* Containers often lack the control file system.  Root can use it without a mount point.  These system calls have
 * no wrappers before glibc 2.36. */
static int open_detached(const char *name)
{
    int context = (int)syscall(SYS_fsopen, "fusectl", FSOPEN_CLOEXEC);

    if (context == -1)
        return -1;
    int root = -1;

    if (syscall(SYS_fsconfig, context, FSCONFIG_CMD_CREATE, NULL, NULL, 0) == 0)
        root = (int)syscall(SYS_fsmount, context, FSMOUNT_CLOEXEC, 0);
    close(context);
    if (root == -1)
        return -1;
    int fd = openat(root, name, O_WRONLY | O_CLOEXEC);
    close(root);
    return fd;
}

/* The signal comes when the parent's thread exits, even if another of its threads cannot.  A pipe would stay open then. */
static _Noreturn void abort_after(pid_t parent, int abort_fd)
{
    siginfo_t info;
    sigset_t all;

    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, NULL);
    prctl(PR_SET_PDEATHSIG, SIGUSR2);
    prctl(PR_SET_NAME, "fuse-abort");
    setsid();
    dup2(abort_fd, 0);
    closefrom(1);
    if (chdir("/") == -1)
        _exit(1);
    while (getppid() == parent) {
        int received = sigwaitinfo(&all, &info);

        if (received == SIGUSR2 && info.si_pid == parent)
            break;
    }
    if (write(0, "1", 1) == -1)
        _exit(1);
    _exit(0);
}

/* The file is opened now, because a later mount may get the same number. */
int kernel_abort_at_exit(uint32_t connection)
{
    char path[SHORT_PATH_MAX];
    pid_t parent = getpid();

    snprintf(path, sizeof path, CONNECTIONS "%" PRIu32 "/abort", connection);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    int error = errno;
    if (fd == -1)
        fd = open_detached(path + strlen(CONNECTIONS));
    if (fd == -1)
        return error;
    pid_t child = fork();
    if (child == 0)
        abort_after(parent, fd);
    error = child == -1 ? errno : 0;
    close(fd);
    return error;
}

/* ---- sizes ---- */

/* Not NULL: a process can have a page there, for example under `setarch -Z`. */
static void *unreadable;

static void map_unreadable(void)
{
    unreadable = mmap(NULL, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
}

/* The kernel raises the size for a store before it copies the bytes, but only if there are any.  So this announces one byte that
 * cannot be copied, and always ends with EFAULT. */
void kernel_raise_size(int fd, uint64_t node, uint64_t size)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, map_unreadable);
    struct fuse_notify_store_out store = {.nodeid = node, .offset = size - 1, .size = 1};
    struct fuse_out_header header = {.len = sizeof header + sizeof store + 1, .error = FUSE_NOTIFY_STORE};
    const struct iovec parts[] = {{&header, sizeof header}, {&store, sizeof store}, {unreadable, 1}};

    if (unreadable != MAP_FAILED)
        (void)!writev(fd, parts, 3);
}

/* ---- names ---- */

#define EXPIRE_ONLY 1u

/* The headers of Debian 12 lack the flags of fuse_notify_inval_entry_out. */
struct entry_notification {
    uint64_t parent;
    uint32_t name_bytes, flags;
};

bool kernel_expire_name(int fd, uint64_t node, const char *name)
{
    struct entry_notification entry = {.parent = node, .name_bytes = (uint32_t)strlen(name), .flags = EXPIRE_ONLY};
    struct fuse_out_header header = {.len = (uint32_t)(sizeof header + sizeof entry) + entry.name_bytes + 1,
                                     .error = FUSE_NOTIFY_INVAL_ENTRY};
    const struct iovec parts[] = {
        {&header, sizeof header}, {&entry, sizeof entry}, {(char *)(uintptr_t)name, entry.name_bytes + 1}};
    ssize_t written = writev(fd, parts, 3);

    return written != -1 || errno == ENOENT;
}
