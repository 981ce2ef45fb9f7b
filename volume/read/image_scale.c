#include "volume/read/image_scale.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "needle/check.h"
#include "needle/err.h"

int image_file_new(int *fd)
{
    *fd = memfd_create("picture", MFD_CLOEXEC);
    return *fd != -1 ? 0 : errno == EMFILE || errno == ENFILE ? DFS_ENOFILES : DFS_ENOMEM;
}

int image_file_add(int fd, struct bytes more)
{
    while (more.n > 0) {
        ssize_t n = write(fd, more.p, more.n);
        if (n <= 0)
            return DFS_ENOMEM;
        more = bytes_of(more.p + n, more.n - (size_t)n);
    }
    return 0;
}

void image_file_close(int fd)
{
    close(fd);
}

/* ---- the process ---- */
static int start(int in, int out, char *const argv[], pid_t *pid)
{
    static char *const no_environment[] = {NULL};
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attr;
    sigset_t none;
    sigemptyset(&none);
    if (posix_spawn_file_actions_init(&files) != 0)
        return DFS_ENOMEM;
    if (posix_spawnattr_init(&attr) != 0) {
        posix_spawn_file_actions_destroy(&files);
        return DFS_ENOMEM;
    }
    int rc = posix_spawn_file_actions_adddup2(&files, in, STDIN_FILENO);
    rc = rc != 0 ? rc : posix_spawn_file_actions_adddup2(&files, out, STDOUT_FILENO);
    rc = rc != 0 ? rc : posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    rc = rc != 0 ? rc : posix_spawnattr_setsigmask(&attr, &none);
    rc = rc != 0 ? rc : posix_spawnattr_setflags(&attr, POSIX_SPAWN_SETSIGMASK);
    rc = rc != 0 ? rc : posix_spawn(pid, "/proc/self/exe", &files, &attr, argv, no_environment);
    posix_spawnattr_destroy(&attr);
    posix_spawn_file_actions_destroy(&files);
    return rc == 0 ? 0 : DFS_ENOMEM;
}

/* Its exit status; it is gone afterwards, whatever it did. */
static enum image_verdict wait_for(pid_t pid)
{
    int status, fd = (int)syscall(SYS_pidfd_open, pid, 0);
    struct pollfd p = {fd, POLLIN, 0};
    if (fd == -1 || poll(&p, 1, IMAGE_WAIT_MS) != 1)
        kill(pid, SIGKILL);
    if (fd != -1)
        close(fd);
    while (waitpid(pid, &status, 0) == -1)
        if (errno != EINTR)
            return IMAGE_FAILED;
    return WIFEXITED(status) ? (enum image_verdict)WEXITSTATUS(status) : IMAGE_FAILED;
}

static enum image_verdict take_result(int fd, char **out, size_t *n)
{
    struct stat st;
    char *p = fstat(fd, &st) == 0 && st.st_size > 0 ? malloc((size_t)st.st_size) : NULL;
    if (p == NULL)
        return IMAGE_FAILED;
    if (pread(fd, p, (size_t)st.st_size, 0) != st.st_size) {
        free(p);
        return IMAGE_FAILED;
    }
    *out = p;
    *n = (size_t)st.st_size;
    return IMAGE_DONE;
}

enum image_verdict image_scale(int fd, enum image_format as, const struct image_wish *wish, char **out, size_t *n)
{
    char text[IMAGE_WORKER_ARGS][12], *argv[IMAGE_WORKER_ARGS + 3] = {(char[]){"dfs"}, (char[]){IMAGE_WORKER_COMMAND}};
    uint32_t v[IMAGE_WORKER_ARGS] = {as, wish->width, wish->height, wish->mode, wish->crop[0], wish->crop[1], wish->crop[2],
                                     wish->crop[3]};
    for (int i = 0; i < IMAGE_WORKER_ARGS; i++) {
        snprintf(text[i], sizeof text[i], "%u", v[i]);
        argv[i + 2] = text[i];
    }
    int result;
    pid_t pid;
    if (image_file_new(&result) != 0)
        return IMAGE_FAILED;
    enum image_verdict verdict = start(fd, result, argv, &pid) == 0 ? wait_for(pid) : IMAGE_FAILED;
    if (verdict == IMAGE_DONE)
        verdict = take_result(result, out, n);
    close(result);
    return verdict;
}
