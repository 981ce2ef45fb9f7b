/* Spawns the worker process that scales an image, and exchanges the source and the result with it through in-memory files. */
#include "volume/read/image_scale.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "needle/err.h"
#include "net/sys/log.h"

#define ALIVE_FD 3 /* the worker's descriptor for the write end of a pipe, whose closing tells the server that it has exited */

int image_file_new(int *fd)
{
    *fd = memfd_create("picture", MFD_CLOEXEC);
    if (*fd == -1 && (errno == ENOSYS || errno == EPERM || errno == EACCES))
        *fd = open("/dev/shm", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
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

int image_file_estimate(int fd, size_t n, enum image_format as, const struct image_params *wanted, uint64_t limit_bytes,
                        uint64_t *memory_bytes)
{
    *memory_bytes = 0;
    if (n == 0)
        return 0;
    void *p = mmap(NULL, n, PROT_READ, MAP_PRIVATE, fd, 0);
    if (p == MAP_FAILED)
        return DFS_ENOMEM;
    *memory_bytes = image_memory_estimate(bytes_of(p, n), as, wanted, limit_bytes);
    munmap(p, n);
    return 0;
}

/* ---- the process ---- */
/* Spawns the worker with `in` and `out` as its standard input and output, and `alive` as ALIVE_FD.  Returns 0 or an errno. */
static int start(int in, int out, int alive, char *const argv[], pid_t *pid)
{
    static char *const no_environment[] = {NULL};
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attr;
    sigset_t none;
    sigemptyset(&none);
    if (posix_spawn_file_actions_init(&files) != 0)
        return ENOMEM;
    if (posix_spawnattr_init(&attr) != 0) {
        posix_spawn_file_actions_destroy(&files);
        return ENOMEM;
    }
    int rc = posix_spawn_file_actions_adddup2(&files, in, STDIN_FILENO);
    rc = rc != 0 ? rc : posix_spawn_file_actions_adddup2(&files, out, STDOUT_FILENO);
    rc = rc != 0 ? rc : posix_spawn_file_actions_adddup2(&files, alive, ALIVE_FD);
    rc = rc != 0 ? rc : posix_spawn_file_actions_addclosefrom_np(&files, ALIVE_FD + 1);
    rc = rc != 0 ? rc : posix_spawnattr_setsigmask(&attr, &none);
    rc = rc != 0 ? rc : posix_spawnattr_setflags(&attr, POSIX_SPAWN_SETSIGMASK);
    rc = rc != 0 ? rc : posix_spawn(pid, "/proc/self/exe", &files, &attr, argv, no_environment);
    posix_spawnattr_destroy(&attr);
    posix_spawn_file_actions_destroy(&files);
    return rc;
}

static enum image_verdict verdict_of(int status)
{
    static atomic_bool warned;
    int verdict = WEXITSTATUS(status) & ~IMAGE_UNCONFINED;
    if (!WIFEXITED(status) || verdict > IMAGE_NO_MEMORY) /* an unknown status, such as the dynamic loader's 127 */
        return IMAGE_FAILED;
    if ((WEXITSTATUS(status) & IMAGE_UNCONFINED) != 0 && !atomic_exchange(&warned, true))
        log_warning("images are decoded without a sandbox: no seccomp filter can be installed on this system");
    return (enum image_verdict)verdict;
}

/* Waits up to IMAGE_WAIT_MS for the worker to exit, kills it, and returns its verdict.  The signal does not change the status of a
 * process that is exiting already.  The wait is on a pipe, because pidfd_open() needs Linux 5.3 and some containers reject it. */
static enum image_verdict wait_for(pid_t pid, int alive)
{
    struct pollfd p = {alive, 0, 0};
    int status;
    while (poll(&p, 1, IMAGE_WAIT_MS) == -1 && errno == EINTR)
        continue;
    kill(pid, SIGKILL);
    while (waitpid(pid, &status, 0) == -1)
        if (errno != EINTR)
            return IMAGE_FAILED;
    return verdict_of(status);
}

static enum image_verdict run(int in, int out, char *const argv[])
{
    static atomic_bool warned;
    int alive[2];
    pid_t pid;
    if (pipe2(alive, O_CLOEXEC) != 0)
        return IMAGE_FAILED;
    int err = start(in, out, alive[1], argv, &pid);
    close(alive[1]);
    if (err != 0 && !atomic_exchange(&warned, true))
        log_warning("cannot start the process that scales an image: %s", strerror(err));
    enum image_verdict verdict = err == 0 ? wait_for(pid, alive[0]) : IMAGE_FAILED;
    close(alive[0]);
    return verdict;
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

enum image_verdict image_scale(int fd, enum image_format as, const struct image_params *wanted, uint32_t memory_bytes, char **out,
                               size_t *n)
{
    char text[IMAGE_WORKER_ARGS][12], *argv[IMAGE_WORKER_ARGS + 3] = {(char[]){"dfs"}, (char[]){IMAGE_WORKER_COMMAND}};
    uint32_t v[IMAGE_WORKER_ARGS] = {as,
                                     wanted->width,
                                     wanted->height,
                                     wanted->mode,
                                     wanted->crop[0],
                                     wanted->crop[1],
                                     wanted->crop[2],
                                     wanted->crop[3],
                                     memory_bytes};
    for (int i = 0; i < IMAGE_WORKER_ARGS; i++) {
        snprintf(text[i], sizeof text[i], "%u", v[i]);
        argv[i + 2] = text[i];
    }
    int result;
    if (image_file_new(&result) != 0)
        return IMAGE_FAILED;
    enum image_verdict verdict = run(fd, result, argv);
    if (verdict == IMAGE_DONE)
        verdict = take_result(result, out, n);
    close(result);
    return verdict;
}
