/* See bad_link.h.  A connection is known from connect() or accept4() on, by its descriptor. */
#include "tests/support/bad_link.h"

#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <sys/sendfile.h>
#include <unistd.h>

#include "needle/check.h"
#include "net/sys/clock.h"
#include "net/sys/sock.h"

#define FDS_MAX 65536

/* One end of a connection. */
struct end {
    bool known, dialed, refused;
    enum bad_link_end struck;
    in_addr_t from, to;
    uint16_t port;
    uint32_t stutters;
    uint64_t sent, received, again_ms;
};

static struct {
    pthread_mutex_t lock;
    struct bad_link link[BAD_LINKS_MAX];
    int links;
    uint32_t strikes;
    struct end end[FDS_MAX];
} net = {.lock = PTHREAD_MUTEX_INITIALIZER};

static struct end *end_of(int fd)
{
    CHECK(fd >= 0 && fd < FDS_MAX);
    return &net.end[fd];
}

static const struct bad_link *link_of(const struct end *e)
{
    for (int i = 0; e->known && i < net.links; i++) {
        const struct bad_link *l = &net.link[i];
        bool here = l->dialed == l->accepted || l->dialed == e->dialed;
        if (here && (l->from == 0 || l->from == e->from) && (l->to == 0 || l->to == e->to) && (l->port == 0 || l->port == e->port))
            return l;
    }
    return NULL;
}

static void strike(int fd, struct end *e, enum bad_link_end how)
{
    e->struck = how;
    net.strikes++;
    if (how == LINK_CUT)
        shutdown(fd, SHUT_RDWR);
}

/* How many of n bytes a call may move: 0 when it is to fail with the errno that is set. */
static size_t allowance(int fd, struct end *e, bool sends, size_t n)
{
    const struct bad_link *l = link_of(e);
    uint64_t done = sends ? e->sent : e->received;

    if (e->struck == LINK_WHOLE && l != NULL && l->end != LINK_WHOLE && (l->of_sent ? e->sent : e->received) >= l->after)
        strike(fd, e, l->end);
    if (e->struck == LINK_CUT) {
        errno = sends ? EPIPE : ECONNRESET;
        return 0;
    }
    if (l == NULL || e->struck == LINK_SILENT)
        return n;
    uint64_t now_ms = l->pause_ms > 0 ? clock_mono_ms() : 0;
    if (e->stutters < l->stutter || now_ms < e->again_ms) {
        e->stutters++;
        errno = EAGAIN;
        return 0;
    }
    e->stutters = 0;
    e->again_ms = now_ms + l->pause_ms;
    if (l->step_bytes > 0 && n > l->step_bytes)
        n = l->step_bytes;
    return l->end != LINK_WHOLE && l->of_sent == sends && n > l->after - done ? (size_t)(l->after - done) : n;
}

/* ---- the table ---- */

static int link_connect(int fd, const struct sockaddr *to, socklen_t to_len)
{
    const struct sockaddr_in *at = (const struct sockaddr_in *)to;
    struct sockaddr_in own = {0};
    socklen_t len = sizeof own;
    struct end e = {.known = to->sa_family == AF_INET, .dialed = true, .to = at->sin_addr.s_addr, .port = ntohs(at->sin_port)};
    int rc = 0, err = EINPROGRESS;

    pthread_mutex_lock(&net.lock);
    const struct bad_link *l = link_of(&e);
    e.refused = l != NULL && l->refused;
    if (e.refused) {
        net.strikes++; /* a socket that nobody has connected can send at once: then it is told */
        rc = -1;
    } else {
        rc = connect(fd, to, to_len);
        err = errno;
        getsockname(fd, (struct sockaddr *)&own, &len);
        e.from = own.sin_addr.s_addr;
    }
    *end_of(fd) = e;
    pthread_mutex_unlock(&net.lock);
    errno = err;
    return rc;
}

static int link_accept(int fd, struct sockaddr *peer, socklen_t *peer_len, int flags)
{
    int got = accept4(fd, peer, peer_len, flags);
    struct sockaddr_in own = {0};
    socklen_t len = sizeof own;

    if (got == -1 || peer->sa_family != AF_INET)
        return got;
    CHECK(getsockname(got, (struct sockaddr *)&own, &len) == 0);
    pthread_mutex_lock(&net.lock);
    *end_of(got) = (struct end){.known = true, .from = ((struct sockaddr_in *)peer)->sin_addr.s_addr,
                                .to = own.sin_addr.s_addr, .port = ntohs(own.sin_port)};
    pthread_mutex_unlock(&net.lock);
    return got;
}

static int link_getsockopt(int fd, int level, int name, void *value, socklen_t *len)
{
    pthread_mutex_lock(&net.lock);
    bool refused = end_of(fd)->refused;
    pthread_mutex_unlock(&net.lock);
    if (!refused || name != SO_ERROR)
        return getsockopt(fd, level, name, value, len);
    *(int *)value = ECONNREFUSED;
    return 0;
}

static ssize_t link_recv(int fd, void *buf, size_t n, int flags)
{
    pthread_mutex_lock(&net.lock);
    struct end *e = end_of(fd);
    ssize_t got = -1;
    n = allowance(fd, e, false, n);
    if (e->struck == LINK_SILENT) {
        while (recv(fd, NULL, 1u << 20, MSG_TRUNC) > 0)
            ;
        errno = EAGAIN;
    } else if (n > 0) {
        got = recv(fd, buf, n, flags);
        if (got > 0 && (flags & MSG_PEEK) == 0)
            e->received += (uint64_t)got;
    }
    pthread_mutex_unlock(&net.lock);
    return got;
}

/* What is sent by any of three calls. */
static ssize_t link_out(int fd, size_t n, ssize_t (*send_some)(int fd, size_t n, void *arg), void *arg)
{
    pthread_mutex_lock(&net.lock);
    struct end *e = end_of(fd);
    size_t may = allowance(fd, e, true, n);
    ssize_t put = e->struck == LINK_SILENT ? (ssize_t)n : may > 0 || n == 0 ? send_some(fd, may, arg) : -1;
    if (put > 0)
        e->sent += (uint64_t)put;
    pthread_mutex_unlock(&net.lock);
    return put;
}

struct out {
    const void *buf;
    const struct msghdr *msg;
    size_t bytes;
    int flags, file;
    off_t *pos;
};

static ssize_t send_buf(int fd, size_t n, void *arg)
{
    const struct out *o = arg;
    return send(fd, o->buf, n, o->flags);
}

static ssize_t link_send(int fd, const void *buf, size_t n, int flags)
{
    struct out o = {.buf = buf, .flags = flags};
    return link_out(fd, n, send_buf, &o);
}

static ssize_t send_msg(int fd, size_t n, void *arg)
{
    const struct out *o = arg;
    if (n == o->bytes)
        return sendmsg(fd, o->msg, o->flags);
    const struct iovec *v = o->msg->msg_iov;
    while (v->iov_len == 0)
        v++;
    return send(fd, v->iov_base, n < v->iov_len ? n : v->iov_len, o->flags);
}

static ssize_t link_sendmsg(int fd, const struct msghdr *msg, int flags)
{
    struct out o = {.msg = msg, .flags = flags};
    for (size_t i = 0; i < msg->msg_iovlen; i++)
        o.bytes += msg->msg_iov[i].iov_len;
    return link_out(fd, o.bytes, send_msg, &o);
}

static ssize_t send_file(int fd, size_t n, void *arg)
{
    const struct out *o = arg;
    return sendfile(fd, o->file, o->pos, n);
}

static ssize_t link_sendfile(int fd, int file, off_t *pos, size_t n)
{
    struct out o = {.file = file, .pos = pos};
    return link_out(fd, n, send_file, &o);
}

static int link_close(int fd)
{
    pthread_mutex_lock(&net.lock);
    *end_of(fd) = (struct end){0};
    int rc = close(fd); /* under the lock: the next one may get this number */
    pthread_mutex_unlock(&net.lock);
    return rc;
}

static const struct sock_ops table = {
    .connect = link_connect,
    .accept4 = link_accept,
    .getsockopt = link_getsockopt,
    .recv = link_recv,
    .send = link_send,
    .sendmsg = link_sendmsg,
    .sendfile = link_sendfile,
    .close = link_close,
};

/* ---- for tests ---- */

void bad_link_install(void)
{
    net.links = 0;
    net.strikes = 0;
    memset(net.end, 0, sizeof net.end);
    sock_set_ops(&table);
}

void bad_link_remove(void)
{
    sock_set_ops(NULL);
}

void bad_link_add(const struct bad_link *link)
{
    pthread_mutex_lock(&net.lock);
    CHECK(net.links < BAD_LINKS_MAX);
    net.link[net.links++] = *link;
    pthread_mutex_unlock(&net.lock);
}

void bad_link_clear(void)
{
    pthread_mutex_lock(&net.lock);
    net.links = 0;
    pthread_mutex_unlock(&net.lock);
}

uint32_t bad_link_strikes(void)
{
    pthread_mutex_lock(&net.lock);
    uint32_t n = net.strikes;
    pthread_mutex_unlock(&net.lock);
    return n;
}
