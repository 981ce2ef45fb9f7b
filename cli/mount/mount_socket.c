/* Names the sockets of mounts, finds them in /proc, and moves their messages. */
#include "cli/mount/mount_socket.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "needle/array.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"

#define NAME_PREFIX "dfs-mount/"

/* ---- names ---- */

static int open_socket(struct mount_socket_name name, bool listens)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const struct sockaddr *generic = (const struct sockaddr *)&address;
    int length = snprintf(address.sun_path + 1, sizeof address.sun_path - 1, NAME_PREFIX "%" PRIu32 "/%" PRIu64, name.connection,
                          name.time_ns);
    socklen_t size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)length);
    int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    if (fd == -1)
        return -1;
    if (listens ? bind(fd, generic, size) == 0 && listen(fd, SOMAXCONN) == 0 : connect(fd, generic, size) == 0)
        return fd;
    int error = errno;

    close(fd);
    errno = error;
    return -1;
}

int mount_socket_listen(uint32_t connection)
{
    return open_socket((struct mount_socket_name){.connection = connection, .time_ns = clock_mono_ns()}, true);
}

int mount_socket_connect(struct mount_socket_name name)
{
    return open_socket(name, false);
}

/* The fourth column has the flag of a listener, and the eighth the name. */
static bool parse_line(const char *line, struct mount_socket_name *out)
{
    char connection[10], time[21];

    if (sscanf(line, "%*s %*s %*s 00010000 %*s %*s %*s @" NAME_PREFIX "%9[0-9]/%20[0-9]", connection, time) != 2)
        return false;
    out->connection = (uint32_t)strtoul(connection, NULL, 10);
    return bytes_u64(bytes_str(time), &out->time_ns);
}

static int compare_ages(const void *a, const void *b)
{
    const struct mount_socket_name *first = a, *second = b;

    return (first->time_ns < second->time_ns) - (first->time_ns > second->time_ns);
}

size_t mount_socket_list(struct mount_socket_name **out)
{
    FILE *table = fopen("/proc/net/unix", "re");
    struct mount_socket_name *names = NULL, name;
    size_t count = 0, cap = 0;
    char line[512];

    while (table != NULL && fgets(line, sizeof line, table) != NULL)
        if (parse_line(line, &name) && ARRAY_RESERVE(names, cap, count + 1))
            names[count++] = name;
    if (table != NULL)
        fclose(table);
    if (count != 0)
        qsort(names, count, sizeof *names, compare_ages);
    *out = names;
    return count;
}

bool mount_socket_is_trusted(int fd, uid_t user)
{
    struct ucred peer;
    socklen_t size = sizeof peer;

    return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 && (peer.uid == 0 || peer.uid == user);
}

/* ---- messages ---- */

void mount_socket_send(int fd, struct mount_message message)
{
    struct pollfd room = {.fd = fd, .events = POLLOUT}; /* while at most a quarter of the buffer is in use */

    if (message.kind != MOUNT_WAITING || poll(&room, 1, 0) == 1)
        (void)send(fd, &message, sizeof message, MSG_NOSIGNAL);
}

int mount_socket_receive(int fd, struct mount_message *out)
{
    ssize_t n = recv(fd, out, sizeof *out, 0);

    if (n == -1 && errno == ECONNRESET) /* the other side has left a message unread, and its own come after this error */
        n = recv(fd, out, sizeof *out, 0);
    if (n == -1 && errno == EAGAIN)
        return EAGAIN;
    return n == (ssize_t)sizeof *out ? 0 : EPIPE;
}
