/* Preloaded into the nodes of a cluster: stops the one that reaches a chosen step with SIGSTOP, just before it takes that step.
 * The test then kills it, cuts its power, or lets it continue.
 *
 * The step is chosen by the file that STOP_AT names, for as long as that exists.  It has lines of LINE_BYTES, and begins with
 *
 *     N PATTERN
 *
 * Each call below is described as "PREVIOUS; THIS", where PREVIOUS is the last such call of the same thread:
 *
 *     write PATH    flush PATH    rename FROM TO    unlink PATH    send METHOD TARGET
 *
 * A description that matches the shell pattern is appended to the file, and the node that appends the Nth stops.  All nodes share
 * the file, so a test need not know which of them the leader will choose.  With N = 0 the file is only a trace. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#define CALL_MAX   500
#define LINE_BYTES 1024
#define NEXT(name) ((__typeof__(&(name)))dlsym(RTLD_NEXT, #name))

static void count_if_chosen(int fd, const char *description)
{
    char line[LINE_BYTES + 1] = "", *pattern;

    if (read(fd, line, LINE_BYTES) != LINE_BYTES)
        return;
    line[strcspn(line, "\n")] = '\0';
    long nth = strtol(line, &pattern, 10);

    if (*pattern != ' ' || fnmatch(pattern + 1, description, 0) != 0)
        return;
    snprintf(line, sizeof line, "%-*s\n", LINE_BYTES - 1, description);
    if (write(fd, line, LINE_BYTES) == LINE_BYTES && lseek(fd, 0, SEEK_CUR) == (nth + 1) * LINE_BYTES)
        raise(SIGSTOP);
}

static void reach(const char *call)
{
    static thread_local char previous[CALL_MAX];
    char description[LINE_BYTES];
    const char *path = getenv("STOP_AT");
    int saved_errno = errno, fd = path != NULL ? open(path, O_RDWR | O_APPEND | O_CLOEXEC) : -1;

    if (fd != -1) {
        snprintf(description, sizeof description, "%s; %s", previous, call);
        count_if_chosen(fd, description);
        close(fd);
    }
    snprintf(previous, sizeof previous, "%s", call);
    errno = saved_errno;
}

/* ---- files ---- */

static void reach_file(const char *verb, int fd)
{
    char link[32], call[CALL_MAX] = "";
    size_t n = (size_t)snprintf(call, sizeof call, "%s ", verb);

    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, call + n, sizeof call - n - 1) > 0)
        reach(call);
}

ssize_t pwrite(int fd, const void *p, size_t n, off_t at)
{
    reach_file("write", fd);
    return NEXT(pwrite)(fd, p, n, at);
}

ssize_t pwritev(int fd, const struct iovec *iov, int count, off_t at)
{
    reach_file("write", fd);
    return NEXT(pwritev)(fd, iov, count, at);
}

int fsync(int fd)
{
    reach_file("flush", fd);
    return NEXT(fsync)(fd);
}

int fdatasync(int fd)
{
    reach_file("flush", fd);
    return NEXT(fdatasync)(fd);
}

int rename(const char *from, const char *to)
{
    char call[CALL_MAX];

    snprintf(call, sizeof call, "rename %s %s", from, to);
    reach(call);
    return NEXT(rename)(from, to);
}

/* Removing a file that does not exist is no step. */
int unlink(const char *path)
{
    char call[CALL_MAX];

    snprintf(call, sizeof call, "unlink %s", path);
    if (access(path, F_OK) == 0)
        reach(call);
    return NEXT(unlink)(path);
}

/* ---- HTTP requests ---- */

static void reach_request(const char *p, size_t n)
{
    const char *end = memmem(p, n < CALL_MAX ? n : CALL_MAX, " HTTP/1.1\r\n", strlen(" HTTP/1.1\r\n"));
    char call[CALL_MAX];

    if (end == NULL)
        return;
    snprintf(call, sizeof call, "send %.*s", (int)(end - p), p);
    reach(call);
}

ssize_t send(int fd, const void *p, size_t n, int flags)
{
    reach_request(p, n);
    return NEXT(send)(fd, p, n, flags);
}

ssize_t sendmsg(int fd, const struct msghdr *m, int flags)
{
    if (m->msg_iovlen > 0)
        reach_request(m->msg_iov[0].iov_base, m->msg_iov[0].iov_len);
    return NEXT(sendmsg)(fd, m, flags);
}

/* Sees a request before TLS encrypts it. */
int SSL_write_ex(SSL *ssl, const void *p, size_t n, size_t *written)
{
    reach_request(p, n);
    return NEXT(SSL_write_ex)(ssl, p, n, written);
}
