/* Retries reads and writes after a signal, and waits where a descriptor is not ready. */
#include "net/sys/stream.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

static bool is_ready(int fd, short events, int timeout_ms)
{
    return poll(&(struct pollfd){.fd = fd, .events = events}, 1, timeout_ms) == 1;
}

/* After a call that has failed with errno. */
static bool should_retry(int fd, short events)
{
    return errno == EINTR || (errno == EAGAIN && (is_ready(fd, events, -1) || errno == EINTR));
}

bool stream_is_readable(int fd, int timeout_ms)
{
    return is_ready(fd, POLLIN, timeout_ms);
}

ssize_t stream_read(int fd, void *out, size_t n)
{
    ssize_t got;

    do
        got = read(fd, out, n);
    while (got == -1 && should_retry(fd, POLLIN));
    return got;
}

ssize_t stream_read_to_end(int fd, char *out, size_t n)
{
    size_t filled = 0;

    while (filled < n) {
        ssize_t got = stream_read(fd, out + filled, n - filled);

        if (got == -1)
            return -1;
        if (got == 0)
            break;
        filled += (size_t)got;
    }
    return (ssize_t)filled;
}

ssize_t stream_read_path(const char *path, char *out, size_t n)
{
    /* /dev/stdin cannot be opened if it is a socket, or a pipe of another user. */
    if (strcmp(path, "-") == 0 || strcmp(path, "/dev/stdin") == 0)
        return stream_read_to_end(STDIN_FILENO, out, n);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd == -1)
        return -1;
    ssize_t got = stream_read_to_end(fd, out, n);
    int error = errno;
    close(fd);
    errno = error;
    return got;
}

int stream_write(int fd, struct bytes in)
{
    while (in.n > 0) {
        ssize_t n = write(fd, in.p, in.n);

        if (n != -1)
            in = bytes_of(in.p + n, in.n - (size_t)n);
        else if (!should_retry(fd, POLLOUT))
            return -1;
    }
    return 0;
}

void stream_exit_if_closed(int error)
{
    if (error == EPIPE && signal(SIGPIPE, SIG_DFL) != SIG_ERR)
        (void)raise(SIGPIPE);
}
