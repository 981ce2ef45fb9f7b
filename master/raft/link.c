/* Buffers, timeouts and socket I/O of one connection between masters. */
#include "master/raft/link.h"

#include <errno.h>
#include <stdlib.h>

#include "master/raft/seal.h"
#include "needle/err.h"
#include "net/keyring.h"
#include "net/sys/loop.h"
#include "net/sys/sock.h"
#include "net/tls/tls.h"

struct link {
    struct loop *loop;
    struct sock sock;
    struct loop_timer timer; /* ends the link, with `rc` or DFS_ETIMEOUT */
    int rc;
    struct seal seal;
    struct codec in, out;
    size_t sent; /* of `out` */
    const struct link_ops *ops;
    void *arg;
};

static void end(struct link *l, int rc)
{
    l->ops->on_ended(l->arg, l, rc);
    link_free(l);
}

static void on_timer(void *arg)
{
    struct link *l = arg;

    /* Unread bytes show that this process stalled, not the other one. */
    if (l->rc == 0 && l->seal.state == SEAL_RECEIVES && sock_unread(&l->sock) > 0)
        loop_timer_set(&l->timer, LINK_TIMEOUT_MS);
    else
        end(l, l->rc != 0 ? l->rc : DFS_ETIMEOUT);
}

static void drop_front(struct codec *c, size_t n)
{
    if (n == c->n) {
        codec_release(c);
    } else if (n != 0) {
        c->n -= n;
        memmove(c->out, c->out + n, c->n);
    }
}

static int send_waiting(struct link *l)
{
    ssize_t n;

    if (l->out.rc != 0 || l->out.n == 0)
        return l->out.rc;
    n = sock_send(&l->sock, l->out.out + l->sent, l->out.n - l->sent);
    if (n == -1 && errno != EAGAIN)
        return DFS_ECLOSED;
    l->sent += n > 0 ? (size_t)n : 0;
    if (l->sent > l->out.n / 2) {
        drop_front(&l->out, l->sent);
        l->sent = 0;
    }
    return sock_wait_send(&l->sock, l->out.n != 0) ? 0 : DFS_ENOMEM;
}

/* A failure ends the link in a step of its own. */
static void flush(struct link *l)
{
    if (l->rc == 0)
        l->rc = send_waiting(l);
    if (l->rc != 0)
        loop_timer_set(&l->timer, 0);
}

static void on_send(evutil_socket_t, short, void *arg)
{
    flush(arg);
}

static int take_frames(struct link *l)
{
    size_t at = 0, used;
    struct bytes frame;
    int rc;

    while ((rc = seal_receive(&l->seal, l->in.out + at, l->in.n - at, &used, &frame, &l->out)) == 0) {
        if (frame.n != 0 && !l->ops->on_frame(l->arg, l, frame))
            return DFS_EPROTO;
        at += used;
    }
    drop_front(&l->in, at);
    return rc == DFS_ESHORT ? 0 : rc;
}

static int receive(struct link *l)
{
    void *buf = loop_scratch(l->loop);
    ssize_t n = sock_recv(&l->sock, buf, l->seal.state == SEAL_RECEIVES ? LOOP_SCRATCH_BYTES : SEAL_HELLO_BYTES);

    if (n == -1 && errno == EAGAIN)
        return 0;
    if (n <= 0)
        return n == -1 && errno == ECONNREFUSED ? DFS_EUNAVAILABLE : DFS_ECLOSED;
    codec_append(&l->in, bytes_of(buf, (size_t)n));
    return l->in.rc != 0 ? l->in.rc : take_frames(l);
}

static void on_recv(evutil_socket_t, short, void *arg)
{
    struct link *l = arg;
    int rc = receive(l);

    if (l->seal.state == SEAL_RECEIVES)
        loop_timer_set(&l->timer, LINK_TIMEOUT_MS);
    else if (l->seal.state == SEAL_SENDS)
        loop_timer_cancel(&l->timer);
    flush(l); /* also sends a rejection */
    if (rc != 0)
        end(l, rc);
}

/* SeaweedFS runs Raft over gRPC, so certificates alone protect it there.  The seal proves nothing without a required key. */
static bool start_tls_if_keyless(struct link *l, bool dialled, const char *key)
{
    if (key[0] != '\0' || keyring_enforced() || !tls_is_on(TLS_GRPC_MASTER))
        return true;
    return dialled ? tls_connect(&l->sock, TLS_GRPC_CLIENT, "") : tls_accept(&l->sock, TLS_GRPC_MASTER);
}

struct link *link_new(struct loop *loop, int fd, bool dialled, const char *key, const struct link_ops *ops, void *arg)
{
    struct link *l = calloc(1, sizeof *l);

    if (l == NULL) {
        sock_drop(fd);
        return NULL;
    }
    l->loop = loop;
    l->ops = ops;
    l->arg = arg;
    sock_init(&l->sock, loop_base(loop), fd, on_recv, on_send, l);
    sock_set_ack_timeout(&l->sock, LINK_TIMEOUT_MS);
    loop_timer_init(&l->timer, loop, on_timer, l);
    loop_timer_set(&l->timer, LINK_TIMEOUT_MS);
    seal_init(&l->seal, key, dialled, &l->out);
    l->rc = start_tls_if_keyless(l, dialled, key) && sock_wait_recv(&l->sock, true) ? 0 : DFS_ENOMEM;
    flush(l);
    return l;
}

void link_free(struct link *l)
{
    if (l == NULL)
        return;
    sock_close(&l->sock, false);
    loop_timer_release(&l->timer);
    codec_release(&l->in);
    codec_release(&l->out);
    free(l);
}

bool link_ready(const struct link *l)
{
    return l != NULL && l->seal.state == SEAL_SENDS;
}

void link_send(struct link *l, struct bytes frame)
{
    if (!link_ready(l) || l->rc != 0 || l->out.n - l->sent > LINK_UNSENT_MAX)
        return;
    if (seal_has_lost_key(&l->seal))
        l->rc = DFS_ECLOSED;
    else
        seal_send(&l->seal, frame, &l->out);
    flush(l);
}
