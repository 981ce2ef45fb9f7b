/* Forks, and moves the child out of the driver's control groups before it runs the program. */
#include "cli/csi/spawn.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "cli/mount/mount_process.h"
#include "net/sys/mounts.h"

#define GROUP_NAME      "dfs-csi"
#define HIERARCHIES_MAX 32u
#define ERRNO_FD        3
#define ERRNO_FD_TEXT   "3"

/* The file cgroup.procs of the destination in each hierarchy. */
struct groups {
    int fds[HIERARCHIES_MAX];
    size_t count;
};

/* ---- control groups ---- */

static void close_groups(struct groups *g)
{
    for (size_t i = 0; i < g->count; i++)
        close(g->fds[i]);
}

static int add_group(struct groups *g, int dir_fd, const char *procs_path)
{
    if (g->count == HIERARCHIES_MAX)
        return E2BIG;
    int fd = openat(dir_fd, procs_path, O_WRONLY | O_CLOEXEC);
    if (fd == -1)
        return errno;
    g->fds[g->count++] = fd;
    return 0;
}

/* In version 1 the destination is the root.  In version 2 the root takes no process if the node is itself a container.  Other
 * directories are skipped. */
static int add_hierarchy(struct groups *g, int dir_fd)
{
    struct statfs fs;

    if (fstatfs(dir_fd, &fs) != 0)
        return errno;
    if (fs.f_type == CGROUP_SUPER_MAGIC)
        return add_group(g, dir_fd, "cgroup.procs");
    if (fs.f_type != CGROUP2_SUPER_MAGIC)
        return 0;
    if (mkdirat(dir_fd, GROUP_NAME, 0755) != 0 && errno != EEXIST)
        return errno;
    return add_group(g, dir_fd, GROUP_NAME "/cgroup.procs");
}

static int add_hierarchies_below(struct groups *g, DIR *dir)
{
    for (const struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        if (entry->d_type != DT_DIR || entry->d_name[0] == '.')
            continue;
        int fd = openat(dirfd(dir), entry->d_name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (fd == -1)
            return errno;
        int error = add_hierarchy(g, fd);
        close(fd);
        if (error != 0)
            return error;
    }
    return g->count != 0 ? 0 : ENOENT;
}

/* The caller closes them, also after an error. */
static int open_groups(struct groups *g, const char *cgroup_dir)
{
    g->count = 0;
    if (cgroup_dir[0] == '\0')
        return 0;
    DIR *dir = opendir(cgroup_dir);
    if (dir == NULL)
        return errno;
    int error = add_hierarchy(g, dirfd(dir));
    if (error == 0 && g->count == 0)
        error = add_hierarchies_below(g, dir);
    closedir(dir);
    return error;
}

/* Where the host mounts version 2 with nsdelegate, as systemd does, a process cannot be moved out of the mover's cgroup namespace.
 * Elsewhere this step is not needed, so only the move reports an error. */
static void enter_cgroup_namespace_of_init(void)
{
    int fd = open("/proc/1/ns/cgroup", O_RDONLY | O_CLOEXEC);

    if (fd == -1)
        return;
    (void)setns(fd, CLONE_NEWCGROUP);
    close(fd);
}

int spawn_prepare(const char *cgroup_dir)
{
    struct groups groups;

    signal(SIGCHLD, SIG_IGN); /* so that children leave no zombies */
    if (setenv(MOUNT_ERRNO_VARIABLE, ERRNO_FD_TEXT, 1) != 0)
        return errno;
    if (cgroup_dir[0] != '\0')
        enter_cgroup_namespace_of_init();
    int error = open_groups(&groups, cgroup_dir);
    close_groups(&groups);
    return error;
}

/* ---- the child, which may call only what is async-signal-safe ---- */

static _Noreturn void exit_with(const char *line)
{
    ssize_t written = write(STDERR_FILENO, line, strlen(line));

    (void)written;
    _exit(1);
}

static _Noreturn void run_child(const char *program, const char *const *argv, struct spawn_files files, const struct groups *g)
{
    sigset_t none;

    if (dup2(files.log_fd, STDOUT_FILENO) == -1 || dup2(files.log_fd, STDERR_FILENO) == -1)
        exit_with("cannot redirect the standard files\n");
    for (size_t i = 0; i < g->count; i++)
        if (write(g->fds[i], "0", 1) != 1)
            exit_with("cannot leave the control group of the driver, whose pod must be privileged and have hostPID\n");
    setsid();
    close(STDIN_FILENO); /* main() puts /dev/null there */
    if (dup2(files.errno_fd, ERRNO_FD) == -1 || fcntl(ERRNO_FD, F_SETFD, 0) == -1)
        exit_with("cannot pass a file to dfs\n");
    closefrom(ERRNO_FD + 1);
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    execv(program, (char *const *)argv);
    exit_with("cannot execute dfs\n");
}

/* ---- the parent ---- */

static int fork_child(const char *const *argv, struct spawn_files files, const struct groups *g)
{
    char resolved[PATH_MAX];
    const char *program = "/proc/self/exe";

    /* The link works also after the file was replaced, but gives the process the name "exe". */
    if (path_resolve(program, resolved))
        program = resolved;
    pid_t child = fork();
    if (child == 0)
        run_child(program, argv, files, g);
    return child == -1 ? errno : 0;
}

int spawn_detached(const char *const *argv, struct spawn_files files, const char *cgroup_dir)
{
    struct groups groups;
    int error = open_groups(&groups, cgroup_dir);

    if (error == 0)
        error = fork_child(argv, files, &groups);
    close_groups(&groups);
    return error;
}
