/* The socket calls for IPv4, on the model of tcp.h.  There is no IPv6 and no DNS, so nothing leaves the simulation. */
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include "tests/sim/preload.h"

#define SENDFILE_BYTES 65536

static struct tcp_socket *socket_of(int fd)
{
    return descriptor_of(fd)->socket;
}

/* ---- addresses ---- */

static struct address address_of(const struct sockaddr_in *in)
{
    return (struct address){ntohl(in->sin_addr.s_addr), ntohs(in->sin_port)};
}

static int store_address(struct address a, struct sockaddr *out, socklen_t *size)
{
    struct sockaddr_in in = {.sin_family = AF_INET, .sin_port = htons(a.port), .sin_addr = {htonl(a.ip)}};

    if (out != NULL) {
        memcpy(out, &in, *size < sizeof in ? *size : sizeof in);
        *size = sizeof in;
    }
    return 0;
}

EXPORT int getaddrinfo(const char *name, const char *service, const struct addrinfo *given, struct addrinfo **out)
{
    struct addrinfo hints = given != NULL ? *given : (struct addrinfo){0};

    if (!is_simulated())
        return REAL(getaddrinfo)(name, service, given, out);
    if (name != NULL && strcmp(name, "localhost") == 0 && (hints.ai_flags & AI_NUMERICHOST) == 0)
        name = "127.0.0.1";
    hints.ai_flags = (hints.ai_flags | AI_NUMERICHOST) & ~AI_ADDRCONFIG;
    return REAL(getaddrinfo)(name, service, &hints, out);
}

EXPORT int getsockname(int fd, __SOCKADDR_ARG out, socklen_t *size)
{
    const struct tcp_socket *s = socket_of(fd);

    return s != NULL ? store_address(s->local, out.__sockaddr__, size) : REAL(getsockname)(fd, out, size);
}

EXPORT int getpeername(int fd, __SOCKADDR_ARG out, socklen_t *size)
{
    const struct tcp_socket *s = socket_of(fd);

    if (s == NULL)
        return REAL(getpeername)(fd, out, size);
    return s->state == SOCKET_CONNECTED && !s->broken ? store_address(s->remote, out.__sockaddr__, size)
                                                      : (int)result_of(-ENOTCONN);
}

/* ---- connections ---- */

/* The kernel does not know the simulated sockets, all of which belong to this user.  So a query of sock_diag gets a socket that is
 * connected to itself, and has that response waiting. */
static int new_diag_socket(int type)
{
    const struct {
        struct nlmsghdr header;
        struct inet_diag_msg body;
    } response = {{.nlmsg_len = sizeof response, .nlmsg_type = SOCK_DIAG_BY_FAMILY},
                  {.idiag_state = TCP_ESTABLISHED, .idiag_uid = geteuid(), .idiag_inode = 1}};
    struct sockaddr_storage own = {.ss_family = AF_UNIX};
    socklen_t size = sizeof own;
    int fd = REAL(socket)(AF_UNIX, type, 0);

    if (fd != -1 && syscall(SYS_bind, fd, &own, sizeof own.ss_family) == 0 && syscall(SYS_getsockname, fd, &own, &size) == 0 &&
        syscall(SYS_connect, fd, &own, size) == 0)
        (void)syscall(SYS_write, fd, &response, sizeof response);
    descriptor_init(fd, FD_KERNEL);
    return fd;
}

EXPORT int socket(int family, int type, int protocol)
{
    if (is_simulated() && family == AF_NETLINK && protocol == NETLINK_SOCK_DIAG)
        return new_diag_socket(type);
    if (is_simulated() && family == AF_INET6)
        return (int)result_of(-EAFNOSUPPORT);
    int fd = REAL(socket)(family, type, protocol);

    if (fd == -1 || !is_simulated() || family != AF_INET) {
        descriptor_init(fd, FD_KERNEL);
        return fd;
    }
    struct descriptor *d = descriptor_init(fd, FD_SOCKET);

    d->socket = tcp_new(self->process);
    d->is_datagram = (type & ~(SOCK_NONBLOCK | SOCK_CLOEXEC)) != SOCK_STREAM;
    return fd;
}

/* The abstract socket of cli/machine/key_socket.h is named after a port, which each simulation has for itself.  Such an address
 * gets the supervisor's pid appended, in *copy. */
static const struct sockaddr *own_address(const struct sockaddr *a, socklen_t *size, struct sockaddr_un *copy)
{
    static const char prefix[] = "\0dfs-key/";
    const size_t path_at = offsetof(struct sockaddr_un, sun_path);

    if (!is_simulated() || *size < path_at + sizeof prefix || *size + sizeof world->supervisor > sizeof *copy ||
        a->sa_family != AF_UNIX || memcmp((const char *)a + path_at, prefix, sizeof prefix - 1) != 0)
        return a;
    memcpy(copy, a, *size);
    memcpy((char *)copy + *size, &world->supervisor, sizeof world->supervisor);
    *size += sizeof world->supervisor;
    return (const struct sockaddr *)copy;
}

EXPORT int bind(int fd, __CONST_SOCKADDR_ARG a, socklen_t size)
{
    struct tcp_socket *s = socket_of(fd);

    if (s != NULL)
        return (int)result_of(tcp_bind(s, address_of(a.__sockaddr_in__)));
    struct sockaddr_un copy;

    a.__sockaddr__ = own_address(a.__sockaddr__, &size, &copy);
    return REAL(bind)(fd, a, size);
}

EXPORT int listen(int fd, int backlog)
{
    struct tcp_socket *s = socket_of(fd);

    return s != NULL ? (int)result_of(tcp_listen(s)) : REAL(listen)(fd, backlog);
}

EXPORT int connect(int fd, __CONST_SOCKADDR_ARG a, socklen_t size)
{
    struct tcp_socket *s = socket_of(fd);

    if (s == NULL) {
        struct sockaddr_un copy;

        if (is_simulated())
            wake_kernel_waiters();
        a.__sockaddr__ = own_address(a.__sockaddr__, &size, &copy);
        return REAL(connect)(fd, a, size);
    }
    if (descriptor_of(fd)->is_datagram) {
        s->local.ip = tcp_source(s, address_of(a.__sockaddr_in__).ip);
        return 0;
    }
    int rc = tcp_connect(s, address_of(a.__sockaddr_in__));

    if (rc == -EINPROGRESS && descriptor_blocks(fd)) {
        await_events(fd, POLLOUT);
        rc = -s->error;
        s->error = 0;
    }
    return (int)result_of(rc);
}

/* Returns false with errno set if the call must not wait, or if another thread has closed the descriptor meanwhile. */
static bool await_socket(int fd, short events, int flags)
{
    uint32_t generation = descriptor_of(fd)->generation;

    if ((flags & MSG_DONTWAIT) != 0 || !descriptor_blocks(fd))
        return result_of(-EAGAIN) == 0;
    await_events(fd, events);
    return result_of(descriptor_of(fd)->generation == generation ? 0 : -EBADF) == 0;
}

EXPORT int accept4(int listening_fd, __SOCKADDR_ARG out, socklen_t *size, int flags)
{
    struct tcp_socket *listener = socket_of(listening_fd);

    if (listener == NULL) {
        kernel_await_readable(listening_fd);
        return REAL(accept4)(listening_fd, out, size, flags);
    }
    while (listener->state == SOCKET_LISTENING && listener->next_queued == NULL)
        if (!await_socket(listening_fd, POLLIN, 0))
            return -1;
    if (listener->state != SOCKET_LISTENING)
        return (int)result_of(-EINVAL);
    int fd = REAL(socket)(AF_INET, SOCK_STREAM | flags, 0);

    if (fd != -1) {
        struct descriptor *d = descriptor_init(fd, FD_SOCKET);

        d->socket = tcp_accept(listener);
        store_address(d->socket->remote, out.__sockaddr__, size);
    }
    return fd;
}

EXPORT int accept(int fd, __SOCKADDR_ARG out, socklen_t *size)
{
    return accept4(fd, out, size, 0);
}

EXPORT int shutdown(int fd, int how)
{
    struct tcp_socket *s = socket_of(fd);

    if (s == NULL && is_simulated())
        wake_kernel_waiters();
    return s != NULL ? (int)result_of(tcp_shutdown(s, how)) : REAL(shutdown)(fd, how);
}

/* ---- options ---- */

static void set_tcp_option(struct tcp_socket *s, int name, uint32_t value)
{
    if (name == TCP_USER_TIMEOUT)
        s->user_timeout_ms = value;
    if (name == TCP_KEEPIDLE)
        s->keepalive_idle_s = value;
    if (name == TCP_KEEPINTVL)
        s->keepalive_interval_s = value;
    if (name == TCP_KEEPCNT)
        s->keepalive_count = value;
}

/* The kernel's socket validates and stores every option. */
EXPORT int setsockopt(int fd, int level, int name, const void *value, socklen_t size)
{
    struct tcp_socket *s = socket_of(fd);
    int rc = REAL(setsockopt)(fd, level, name, value, size);

    if (rc == -1 || s == NULL || size < sizeof(int))
        return rc;
    if (level == IPPROTO_TCP)
        set_tcp_option(s, name, *(const uint32_t *)value);
    if (level == SOL_SOCKET && name == SO_KEEPALIVE)
        tcp_set_keepalive(s, *(const int *)value != 0);
    if (level == SOL_SOCKET && name == SO_LINGER)
        s->reset_on_close = ((const struct linger *)value)->l_onoff != 0 && ((const struct linger *)value)->l_linger == 0;
    return 0;
}

static int store_tcp_info(const struct tcp_socket *s, void *value, socklen_t *size)
{
    uint64_t lost_ms = s->cut_since_ns != 0 ? (world->now_ns - s->cut_since_ns) / MS : 0;
    uint32_t probes = s->recovery.is_idle ? s->recovery.keepalives : 0;
    struct tcp_info info = {.tcpi_unacked = lost_ms > 0 || tcp_unacknowledged(s) > 0,
                            .tcpi_retransmits = (uint8_t)(63 - __builtin_clzll(lost_ms / 200 + 1)), /* after 0.2, 0.6, 1.4 ... s */
                            .tcpi_probes = (uint8_t)probes,
                            .tcpi_last_ack_recv = (uint32_t)lost_ms + 1000 * probes * s->keepalive_interval_s};

    *size = *size < sizeof info ? *size : sizeof info;
    memcpy(value, &info, *size);
    return 0;
}

EXPORT int getsockopt(int fd, int level, int name, void *value, socklen_t *size)
{
    struct tcp_socket *s = socket_of(fd);

    if (s != NULL && level == IPPROTO_TCP && name == TCP_INFO)
        return store_tcp_info(s, value, size);
    if (s == NULL || level != SOL_SOCKET || name != SO_ERROR)
        return REAL(getsockopt)(fd, level, name, value, size);
    *(int *)value = s->error;
    s->error = 0;
    return 0;
}

/* ---- sending ---- */

/* Returns the number of bytes that can be sent, or -1 with errno set. */
static ssize_t await_room(int fd, int flags)
{
    ssize_t room;

    while ((room = tcp_send_room(socket_of(fd))) == -EAGAIN)
        if (!await_socket(fd, POLLOUT, flags))
            return -1;
    if (room == -EPIPE && (flags & MSG_NOSIGNAL) == 0)
        raise(SIGPIPE);
    return result_of(room);
}

ssize_t socket_send(int fd, const struct iovec *iov, size_t count, int flags)
{
    size_t total = 0, done = 0, write_bytes = 0;

    for (size_t i = 0; i < count; i++)
        write_bytes += iov[i].iov_len;
    for (size_t i = 0; i < count;) {
        ssize_t room = await_room(fd, flags);

        if (room == -1 && total == 0)
            return -1;
        if (room == -1)
            break;
        size_t n = iov[i].iov_len - done < (size_t)room ? iov[i].iov_len - done : (size_t)room;

        tcp_send(socket_of(fd), (const char *)iov[i].iov_base + done, n, write_bytes);
        total += n;
        done += n;
        if (done == iov[i].iov_len) {
            done = 0;
            i++;
        }
    }
    spend_on_bytes(total, "send");
    return (ssize_t)total;
}

EXPORT ssize_t sendmsg(int fd, const struct msghdr *m, int flags)
{
    enum descriptor_kind kind = descriptor_of(fd)->kind;

    if (kind == FD_SOCKET)
        return socket_send(fd, m->msg_iov, m->msg_iovlen, flags);
    if (kind == FD_KERNEL && m->msg_controllen == 0 && m->msg_name == NULL)
        return kernel_write(fd, m->msg_iov, m->msg_iovlen, flags);
    return REAL(sendmsg)(fd, m, flags);
}

EXPORT ssize_t send(int fd, const void *p, size_t n, int flags)
{
    struct iovec iov = {(void *)p, n};

    if (descriptor_of(fd)->kind == FD_SOCKET)
        return socket_send(fd, &iov, 1, flags);
    return descriptor_of(fd)->kind == FD_KERNEL ? kernel_write(fd, &iov, 1, flags) : REAL(send)(fd, p, n, flags);
}

EXPORT ssize_t sendto(int fd, const void *p, size_t n, int flags, __CONST_SOCKADDR_ARG to, socklen_t size)
{
    return socket_of(fd) != NULL ? send(fd, p, n, flags) : REAL(sendto)(fd, p, n, flags, to, size);
}

/* Between two files it is refused, so that callers fall back on writes, which the disks record. */
EXPORT ssize_t sendfile(int fd, int file, off_t *pos, size_t n)
{
    char buffer[SENDFILE_BYTES];

    if (socket_of(fd) == NULL || pos == NULL)
        return descriptor_of(fd)->kind == FD_FILE ? result_of(-EINVAL) : REAL(sendfile)(fd, file, pos, n);
    ssize_t rc = pread(file, buffer, n < sizeof buffer ? n : sizeof buffer, *pos);

    if (rc > 0)
        rc = socket_send(fd, &(struct iovec){buffer, (size_t)rc}, 1, 0);
    if (rc > 0)
        *pos += rc;
    return rc;
}
ALIAS(sendfile64, sendfile);

/* ---- receiving ---- */

/* Only the first buffer is filled, which is a short read like any other. */
ssize_t socket_receive(int fd, const struct iovec *iov, size_t count, int flags)
{
    ssize_t n = 0;

    while (count > 0 && iov->iov_len == 0) {
        iov++;
        count--;
    }
    while (count > 0 && (n = tcp_receive(socket_of(fd), (flags & MSG_TRUNC) != 0 ? NULL : iov->iov_base, iov->iov_len,
                                         (flags & MSG_PEEK) != 0)) == -EAGAIN)
        if (!await_socket(fd, POLLIN, flags))
            return -1;
    if (n > 0)
        spend_on_bytes((size_t)n, "recv");
    return result_of(n);
}

static ssize_t receive_some(int fd, void *p, size_t n, int flags)
{
    if (socket_of(fd) != NULL)
        return socket_receive(fd, &(struct iovec){p, n}, 1, flags);
    if ((flags & MSG_DONTWAIT) == 0)
        kernel_await_readable(fd);
    return REAL(recv)(fd, p, n, flags);
}

EXPORT ssize_t recv(int fd, void *p, size_t n, int flags)
{
    ssize_t got;
    size_t total = 0;

    if ((flags & (MSG_WAITALL | MSG_PEEK)) != MSG_WAITALL)
        return receive_some(fd, p, n, flags);
    do
        got = receive_some(fd, (char *)p + total, n - total, flags & ~MSG_WAITALL);
    while (got > 0 && (total += (size_t)got) < n);
    return total > 0 ? (ssize_t)total : got;
}

EXPORT ssize_t fortified_recv(int fd, void *p, size_t n, size_t capacity, int flags);

ssize_t fortified_recv(int fd, void *p, size_t n, size_t, int flags)
{
    return recv(fd, p, n, flags);
}
ALIAS(__recv_chk, fortified_recv);
