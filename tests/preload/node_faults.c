/* Preloaded into a node of the cluster tests.
 *   DIE_AT_FLUSH=N   Kills the node at its Nth flush of a named file below NODE_DIR. Disk probes have no name and do not count.
 *   FAULTS=DIR       Simulates the faults for which root would use namespaces and mounts. Connections originate at the address
 *                    NODE_HOST. Each file in DIR causes a fault for as long as it exists:
 *     FROM-TO-PORT             what FROM sends to TO is lost if one end has that port (0 = any)
 *     FROM-full                nothing can be written below NODE_DIR
 *     FROM-slow, FROM-failing  flushes there are slow, or fail
 *     FROM-hanging             writes and flushes there block
 *                    If the file of a disk's fault is a symbolic link, its target takes the place of NODE_DIR. */
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define FDS_MAX       1024
#define SLOW_FLUSH_US 1200000 /* longer than a primary waits before it asks whether its peer is alive */
#define HANG_POLL_US  50000
#define NEXT(name)    ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))

static bool is_below(int fd, const char *dir)
{
    char link[32], path[PATH_MAX] = "";

    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return dir != NULL && readlink(link, path, sizeof path - 1) > 0 && strncmp(path, dir, strlen(dir)) == 0;
}

/* `path` receives the name of the fault's file. */
static bool has_fault(const char *what, char path[PATH_MAX])
{
    const char *dir = getenv("FAULTS"), *host = getenv("NODE_HOST");

    if (dir == NULL || host == NULL)
        return false;
    snprintf(path, PATH_MAX, "%s/%s-%s", dir, host, what);
    return access(path, F_OK) == 0;
}

/* ---- the disk ---- */

static bool disk_has_fault(int fd, const char *what)
{
    char path[PATH_MAX], target[PATH_MAX];

    if (!has_fault(what, path))
        return false;
    ssize_t n = readlink(path, target, sizeof target - 1);

    if (n < 0)
        return errno == EINVAL && is_below(fd, getenv("NODE_DIR"));
    target[n] = '\0';
    return is_below(fd, target);
}

static void count_flush(int fd)
{
    static atomic_long flushes;
    const char *last = getenv("DIE_AT_FLUSH");
    struct stat st;

    if (last != NULL && is_below(fd, getenv("NODE_DIR")) && fstat(fd, &st) == 0 && st.st_nlink > 0 &&
        ++flushes == strtol(last, NULL, 10))
        raise(SIGKILL);
}

static void block_while_hanging(int fd)
{
    while (disk_has_fault(fd, "hanging"))
        usleep(HANG_POLL_US);
}

static bool flush_fails(int fd)
{
    count_flush(fd);
    block_while_hanging(fd);
    if (disk_has_fault(fd, "slow"))
        usleep(SLOW_FLUSH_US);
    if (!disk_has_fault(fd, "failing"))
        return false;
    errno = EIO;
    return true;
}

int fsync(int fd)
{
    return flush_fails(fd) ? -1 : NEXT(fsync)(fd);
}

int fdatasync(int fd)
{
    return flush_fails(fd) ? -1 : NEXT(fdatasync)(fd);
}

static bool no_space(int fd)
{
    if (!disk_has_fault(fd, "full"))
        return false;
    errno = ENOSPC;
    return true;
}

ssize_t pwrite(int fd, const void *p, size_t n, off_t at)
{
    block_while_hanging(fd);
    return no_space(fd) ? -1 : NEXT(pwrite)(fd, p, n, at);
}

ssize_t pwritev(int fd, const struct iovec *iov, int count, off_t at)
{
    block_while_hanging(fd);
    return no_space(fd) ? -1 : NEXT(pwritev)(fd, iov, count, at);
}

/* ---- the network ---- */

int connect(int fd, __CONST_SOCKADDR_ARG to, socklen_t size)
{
    struct sockaddr_in from = {.sin_family = AF_INET};
    const char *host = getenv("NODE_HOST");

    /* It fails for other families, which are never cut. */
    if (host != NULL && inet_pton(AF_INET, host, &from.sin_addr) == 1)
        (void)bind(fd, (struct sockaddr *)&from, sizeof from);
    return NEXT(connect)(fd, to, size);
}

static bool is_cut_at(struct in_addr to, in_port_t port)
{
    char host[INET_ADDRSTRLEN], what[32], path[PATH_MAX];

    snprintf(what, sizeof what, "%s-%u", inet_ntop(AF_INET, &to, host, sizeof host), ntohs(port));
    return has_fault(what, path);
}

static bool is_cut(int fd)
{
    struct sockaddr_in own = {0}, other = {0};
    socklen_t size = sizeof own;

    if (getsockname(fd, (struct sockaddr *)&own, &size) == -1 || own.sin_family != AF_INET ||
        getpeername(fd, (struct sockaddr *)&other, &size) == -1)
        return false;
    return is_cut_at(other.sin_addr, 0) || is_cut_at(other.sin_addr, own.sin_port) || is_cut_at(other.sin_addr, other.sin_port);
}

/* A socket's priority remembers it, and goes when that is closed. */
static bool has_lost_bytes(int fd)
{
    int mark = 0;

    return getsockopt(fd, SOL_SOCKET, SO_PRIORITY, &mark, &(socklen_t){sizeof mark}) == 0 && mark != 0;
}

/* TCP delivers late or breaks the connection; it never leaves a hole. */
static void *break_when_healed(void *arg)
{
    for (;; usleep(100000))
        for (int fd = 0; fd < FDS_MAX; fd++)
            if (has_lost_bytes(fd) && !is_cut(fd))
                shutdown(fd, SHUT_RDWR);
    return arg;
}

static bool loses(int fd)
{
    static atomic_flag watched = ATOMIC_FLAG_INIT;
    pthread_t thread;

    if (!is_cut(fd))
        return has_lost_bytes(fd);
    if (!atomic_flag_test_and_set(&watched) && pthread_create(&thread, NULL, break_when_healed, NULL) == 0)
        pthread_detach(thread);
    return setsockopt(fd, SOL_SOCKET, SO_PRIORITY, &(int){1}, sizeof(int)) == 0;
}

ssize_t send(int fd, const void *p, size_t n, int flags)
{
    return loses(fd) ? (ssize_t)n : NEXT(send)(fd, p, n, flags);
}

ssize_t sendfile(int fd, int from, off_t *at, size_t n)
{
    return loses(fd) ? (ssize_t)n : NEXT(sendfile)(fd, from, at, n);
}

ssize_t sendmsg(int fd, const struct msghdr *m, int flags)
{
    size_t n = 0;

    for (size_t i = 0; i < m->msg_iovlen; i++)
        n += m->msg_iov[i].iov_len;
    return loses(fd) ? (ssize_t)n : NEXT(sendmsg)(fd, m, flags);
}
