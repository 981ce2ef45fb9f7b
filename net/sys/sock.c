/* The one file that makes socket calls. */
#include "net/sys/sock.h"

#include <errno.h>
#include <linux/sockios.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "net/sys/eintr.h"
#include "net/sys/sock_source.h"

/* The buffer for a file that sendfile() cannot send. */
#define COPY_BYTES ((size_t)128 << 10)

/* NULL: use the system calls, without the cost of an indirect call. */
static const struct sock_ops *replaced;

void sock_set_ops(const struct sock_ops *ops)
{
    replaced = ops;
}

#define CALL(name, ...) (__builtin_expect(replaced == NULL, 1) ? name(__VA_ARGS__) : replaced->name(__VA_ARGS__))

static void set_option(int fd, int level, int name, int value)
{
    setsockopt(fd, level, name, &value, sizeof value);
}

/* ---- descriptors ---- */

int sock_new(int family)
{
    return socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
}

void sock_drop(int fd)
{
    CALL(close, fd);
}

/* Closes fd after a failure, and preserves errno. */
static int drop_failed(int fd)
{
    int err = errno;
    sock_drop(fd);
    errno = err;
    return -1;
}

int sock_listen(const struct sockaddr *at, socklen_t at_len, int backlog)
{
    int fd = sock_new(at->sa_family);
    if (fd == -1)
        return -1;
    set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1);
    if (at->sa_family == AF_INET6)
        set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 0);
    return bind(fd, at, at_len) == -1 || listen(fd, backlog) == -1 ? drop_failed(fd) : fd;
}

static bool is_dead_socket(const struct sockaddr_un *at)
{
    struct stat st;
    int fd = lstat(at->sun_path, &st) == 0 && S_ISSOCK(st.st_mode) ? sock_new(AF_UNIX) : -1;
    if (fd == -1)
        return false;
    bool is_dead = connect(fd, (const struct sockaddr *)at, sizeof *at) == -1 && errno == ECONNREFUSED;
    sock_drop(fd);
    return is_dead;
}

int sock_listen_unix(const char *path, int backlog)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof at.sun_path) {
        errno = ENAMETOOLONG;
        return -1;
    }
    memcpy(at.sun_path, path, strlen(path));
    if (is_dead_socket(&at) && unlink(path) == -1)
        return -1;
    int fd = sock_listen((const struct sockaddr *)&at, sizeof at, backlog);
    return fd != -1 && chmod(path, 0660) == -1 ? drop_failed(fd) : fd;
}

void sock_keep_alive(int fd, unsigned silent_s)
{
    const int probes = 3;
    set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
    set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, (int)silent_s / 2);
    set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, (int)silent_s / 2 / probes);
    set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, probes);
}

void sock_set_send_buffer(int fd, int bytes)
{
    set_option(fd, SOL_SOCKET, SO_SNDBUF, bytes);
}

int sock_congestion_control(int fd, char out[SOCK_ALGORITHM_MAX])
{
    socklen_t len = SOCK_ALGORITHM_MAX - 1;

    memset(out, 0, SOCK_ALGORITHM_MAX);
    return getsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, out, &len);
}

int sock_set_congestion_control(int fd, const char *algorithm)
{
    return setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, algorithm, (socklen_t)strlen(algorithm));
}

/* A dual-stack socket shows IPv4 addresses as ::ffff:a.b.c.d.  Passes on the result of the call that filled `a`. */
static int unmap(int result, struct sockaddr_storage *a)
{
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)a;

    if (result != -1 && a->ss_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr)) {
        struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = v6->sin6_port, .sin_addr = {v6->sin6_addr.s6_addr32[3]}};

        memcpy(a, &v4, sizeof v4);
    }
    return result;
}

int sock_accept(int listening, struct sockaddr_storage *peer)
{
    socklen_t len = sizeof *peer;
    int fd = RETRY_EINTR(CALL(accept4, listening, (struct sockaddr *)peer, &len, SOCK_NONBLOCK | SOCK_CLOEXEC));
    if (fd != -1)
        set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    return unmap(fd, peer);
}

static struct sockaddr_storage source; /* AF_UNSPEC: there is none */
static socklen_t source_len;

void sock_set_source(const struct sockaddr_storage *from, socklen_t from_len)
{
    source = *from;
    source_len = from_len;
}

bool sock_is_loopback(const struct sockaddr *a)
{
    if (a->sa_family == AF_INET6)
        return IN6_IS_ADDR_LOOPBACK(&((const struct sockaddr_in6 *)(const void *)a)->sin6_addr);
    return ntohl(((const struct sockaddr_in *)(const void *)a)->sin_addr.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
}

static int start_connection(const struct sockaddr *to, socklen_t to_len, bool uses_source)
{
    int fd = sock_new(to->sa_family);
    if (fd == -1)
        return -1;
    set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    if (uses_source) {
        set_option(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1); /* so one port can serve several destinations */
        if (bind(fd, (const struct sockaddr *)&source, source_len) == -1)
            return drop_failed(fd);
    }
    return CALL(connect, fd, to, to_len) == -1 && errno != EINPROGRESS ? drop_failed(fd) : fd;
}

int sock_connect(const struct sockaddr *to, socklen_t to_len)
{
    return start_connection(to, to_len, to->sa_family == source.ss_family && !sock_is_loopback(to));
}

int sock_connect_foreign(const struct sockaddr *to, socklen_t to_len)
{
    return start_connection(to, to_len, false);
}

int sock_name(int fd, struct sockaddr_storage *out)
{
    socklen_t len = sizeof *out;
    return unmap(getsockname(fd, (struct sockaddr *)out, &len), out);
}

int sock_other_name(int fd, struct sockaddr_storage *out)
{
    socklen_t len = sizeof *out;
    return unmap(getpeername(fd, (struct sockaddr *)out, &len), out);
}

#define PREFER_PUBLIC_SOURCE 2 /* IPV6_PREFER_SRC_PUBLIC, whose header conflicts with the C library's */

int sock_route_source(const struct sockaddr *to, socklen_t to_len, struct sockaddr_storage *out)
{
    int fd = socket(to->sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd == -1)
        return -1;
    if (to->sa_family == AF_INET6) /* a temporary address would be gone within days */
        (void)setsockopt(fd, IPPROTO_IPV6, IPV6_ADDR_PREFERENCES, &(int){PREFER_PUBLIC_SOURCE}, sizeof(int));
    if (connect(fd, to, to_len) == -1 || sock_name(fd, out) == -1)
        return drop_failed(fd);
    sock_drop(fd);
    return 0;
}

/* ---- on a loop ---- */

void sock_init(struct sock *s, struct event_base *base, int fd, event_callback_fn on_recv, event_callback_fn on_send, void *arg)
{
    s->fd = fd;
    s->layer = NULL;
    s->waits_recv = s->waits_send = false;
    event_assign(&s->recv_event, base, fd, EV_READ | EV_PERSIST, on_recv, arg);
    event_assign(&s->send_event, base, fd, EV_WRITE | EV_PERSIST, on_send, arg);
}

void sock_move(struct sock *to, struct sock *from, event_callback_fn on_recv, event_callback_fn on_send, void *arg)
{
    event_del(&from->recv_event);
    event_del(&from->send_event);
    sock_init(to, event_get_base(&from->recv_event), from->fd, on_recv, on_send, arg);
    to->layer = from->layer;
    if (to->layer != NULL)
        to->layer->ops->moved(to->layer, to);
    from->fd = -1;
    from->layer = NULL;
    from->waits_recv = from->waits_send = false;
}

void sock_change_base(struct sock *s, struct event_base *base)
{
    struct sock_layer *layer = s->layer;

    event_del(&s->recv_event);
    event_del(&s->send_event);
    sock_init(s, base, s->fd, event_get_callback(&s->recv_event), event_get_callback(&s->send_event),
              event_get_callback_arg(&s->recv_event));
    s->layer = layer;
    if (layer != NULL)
        layer->ops->change_base(layer, base);
}

void sock_close(struct sock *s, bool reset)
{
    if (s->fd == -1)
        return;
    sock_wait_send(s, false);  /* first, because a layer may then activate recv_event */
    event_del(&s->recv_event); /* also if only sock_recv_soon() activated it */
    if (reset) {
        struct linger now = {.l_onoff = 1, .l_linger = 0};
        setsockopt(s->fd, SOL_SOCKET, SO_LINGER, &now, sizeof now);
    }
    if (s->layer != NULL)
        s->layer->ops->close(s->layer, reset);
    else
        sock_drop(s->fd);
    s->layer = NULL;
    s->fd = -1;
    s->waits_recv = false;
}

static bool set_wait(struct sock *s, struct event *ev, bool *waits, bool on)
{
    if (*waits == on)
        return true;
    if (on ? s->layer == NULL && event_add(ev, NULL) == -1 : event_del(ev) == -1)
        return false;
    *waits = on;
    return s->layer == NULL || s->layer->ops->waits_changed(s->layer);
}

bool sock_wait_recv(struct sock *s, bool on)
{
    return set_wait(s, &s->recv_event, &s->waits_recv, on);
}

bool sock_wait_send(struct sock *s, bool on)
{
    return set_wait(s, &s->send_event, &s->waits_send, on);
}

void sock_recv_soon(struct sock *s)
{
    event_active(&s->recv_event, EV_READ, 0);
}

int sock_connect_error(struct sock *s)
{
    int err = 0;
    socklen_t len = sizeof err;
    if (s->layer != NULL)
        return s->layer->ops->connect_error(s->layer);
    return CALL(getsockopt, s->fd, SOL_SOCKET, SO_ERROR, &err, &len) == -1 ? errno : err;
}

const char *sock_other_address(struct sock *s, char out[SOCK_ADDRESS_TEXT_MAX])
{
    struct sockaddr_storage other = {0};
    socklen_t len = sizeof other;
    if (sock_other_name(s->fd, &other) == -1)
        return "?";
    return getnameinfo((struct sockaddr *)&other, len, out, SOCK_ADDRESS_TEXT_MAX, NULL, 0, NI_NUMERICHOST) == 0 ? out : "?";
}

/* ---- receiving ---- */

static ssize_t receive(struct sock *s, void *buf, size_t n, int flags)
{
    if (s->layer != NULL)
        return s->layer->ops->recv(s->layer, buf, n, flags);
    return RETRY_EINTR(CALL(recv, s->fd, buf, n, flags));
}

ssize_t sock_recv(struct sock *s, void *buf, size_t n)
{
    return receive(s, buf, n, 0);
}

ssize_t sock_discard(struct sock *s, size_t n)
{
    return receive(s, NULL, n, MSG_TRUNC);
}

ssize_t sock_peek_bytes(struct sock *s, void *buf, size_t n)
{
    return receive(s, buf, n, MSG_PEEK);
}

ssize_t sock_peek(struct sock *s)
{
    char byte;
    return sock_peek_bytes(s, &byte, 1);
}

/* Without a descriptor, the peer's end shows only after the bytes before it were received or discarded. */
enum sock_peer sock_peer(struct sock *s)
{
    if (s->fd == SOCK_NO_DESCRIPTOR) {
        ssize_t n = sock_peek(s);
        return n == 0 ? SOCK_PEER_ENDED : n == -1 && errno != EAGAIN ? SOCK_PEER_GONE : SOCK_PEER_SENDS;
    }
    struct pollfd p = {.fd = s->fd, .events = POLLRDHUP};
    if (poll(&p, 1, 0) <= 0)
        return SOCK_PEER_SENDS;
    return (p.revents & (POLLERR | POLLHUP)) != 0 ? SOCK_PEER_GONE : SOCK_PEER_ENDED;
}

ssize_t sock_unread(struct sock *s)
{
    int bytes;
    return s->layer != NULL || ioctl(s->fd, FIONREAD, &bytes) == -1 ? -1 : bytes;
}

ssize_t sock_under_way(struct sock *s)
{
    int bytes;
    return ioctl(s->fd, SIOCOUTQ, &bytes) == -1 ? -1 : bytes;
}

struct sock_acks sock_acks(const struct sock *s)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof info;

    if (getsockopt(s->fd, IPPROTO_TCP, TCP_INFO, &info, &len) == -1)
        return (struct sock_acks){0};
    return (struct sock_acks){info.tcpi_unacked > 0, info.tcpi_retransmits, info.tcpi_probes, info.tcpi_last_ack_recv};
}

void sock_set_probing(const struct sock *s, bool on)
{
    if (on) {
        set_option(s->fd, IPPROTO_TCP, TCP_KEEPIDLE, 1);
        set_option(s->fd, IPPROTO_TCP, TCP_KEEPINTVL, 1);
        set_option(s->fd, IPPROTO_TCP, TCP_KEEPCNT, 120);
    }
    set_option(s->fd, SOL_SOCKET, SO_KEEPALIVE, on);
}

/* ---- sending ---- */

static bool layer_sends(const struct sock *s)
{
    return s->layer != NULL && !s->layer->passes_sends;
}

ssize_t sock_send(struct sock *s, const void *p, size_t n)
{
    struct iovec iov = {(void *)(uintptr_t)p, n};
    return sock_sendv(s, &iov, 1, false);
}

ssize_t sock_sendv(struct sock *s, struct iovec *iov, size_t count, bool more)
{
    int flags = MSG_NOSIGNAL | (more ? MSG_MORE : 0);
    struct msghdr msg = {.msg_iov = iov, .msg_iovlen = count};
    if (layer_sends(s))
        return s->layer->ops->sendv(s->layer, iov, count, more);
    if (count == 1) /* costs less */
        return RETRY_EINTR(CALL(send, s->fd, iov->iov_base, iov->iov_len, flags));
    return RETRY_EINTR(CALL(sendmsg, s->fd, &msg, flags));
}

/* Bytes that the socket does not accept are read again by the next call. */
static ssize_t __attribute__((noinline)) send_copy(struct sock *s, int file, off_t pos, size_t n)
{
    char buf[COPY_BYTES];
    ssize_t got = RETRY_EINTR(pread(file, buf, n < sizeof buf ? n : sizeof buf, pos));
    struct iovec iov = {buf, (size_t)got};
    return got > 0 ? sock_sendv(s, &iov, 1, iov.iov_len < n) : got;
}

ssize_t sock_send_file(struct sock *s, int file, uint64_t pos, size_t n)
{
    off_t at = (off_t)pos;
    if (layer_sends(s))
        return send_copy(s, file, at, n);
    ssize_t sent = RETRY_EINTR(CALL(sendfile, s->fd, file, &at, n));
    /* Some file systems have no sendfile. */
    return sent == -1 && (errno == EINVAL || errno == ENOSYS) ? send_copy(s, file, (off_t)pos, n) : sent;
}

int sock_end_sending(struct sock *s)
{
    if (s->layer != NULL && s->layer->ops->end_sending(s->layer) == -1)
        return -1;
    return shutdown(s->fd, SHUT_WR);
}

void sock_cork(struct sock *s, bool on)
{
    set_option(s->fd, IPPROTO_TCP, TCP_CORK, on);
}

void sock_bound_unsent(struct sock *s, int bytes)
{
    set_option(s->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, bytes);
}

void sock_set_ack_timeout(struct sock *s, unsigned ms)
{
    set_option(s->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, (int)ms);
}
