/* Waits for the first bytes of new connections. */
#include "net/peeker.h"

#include <errno.h>
#include <stdlib.h>

#include "needle/check.h"
#include "net/sys/sock.h"

/* A socket with a part of the prefix stays readable, so a timer looks for the rest. */
#define POLL_MS 50u

struct peeked_socket {
    struct peeker *peeker;
    struct sock sock;
    struct sockaddr_storage peer;
    struct loop_timer timer;
    uint64_t deadline_ms;
    LIST_ENTRY(peeked_socket) link;
};

/* Frees s, and returns its descriptor. */
static int take_descriptor(struct peeked_socket *s)
{
    int fd = s->sock.fd;

    sock_wait_recv(&s->sock, false);
    loop_timer_release(&s->timer);
    LIST_REMOVE(s, link);
    s->peeker->count--;
    free(s);
    return fd;
}

static void decide(struct peeked_socket *s, bool matches)
{
    struct peeker *p = s->peeker;
    struct sockaddr_storage peer = s->peer;
    int fd = take_descriptor(s);

    p->decided(p, fd, &peer, matches);
}

static void peek(void *arg)
{
    struct peeked_socket *s = arg;
    struct bytes prefix = s->peeker->prefix;
    uint64_t now_ms = loop_now_ms(s->peeker->loop);
    char first[PEEKER_PREFIX_MAX];
    ssize_t n = sock_peek_bytes(&s->sock, first, prefix.n);
    bool is_empty = n == -1 && errno == EAGAIN;
    bool matches_so_far = n > 0 && memcmp(first, prefix.p, (size_t)n) == 0;
    bool may_wait = now_ms < s->deadline_ms;

    if (matches_so_far && (size_t)n == prefix.n) {
        decide(s, true);
    } else if (matches_so_far && may_wait) {
        sock_wait_recv(&s->sock, false);
        loop_timer_set(&s->timer, POLL_MS);
    } else if (is_empty && may_wait) {
        (void)sock_wait_recv(&s->sock, true); /* if this fails, the timer decides */
        loop_timer_set(&s->timer, s->deadline_ms - now_ms);
    } else {
        decide(s, false);
    }
}

static void on_readable(evutil_socket_t, short, void *arg)
{
    peek(arg);
}

void peeker_add(struct peeker *p, int fd, const struct sockaddr_storage *peer)
{
    CHECK(p->prefix.n != 0 && p->prefix.n <= PEEKER_PREFIX_MAX);
    struct peeked_socket *s = malloc(sizeof *s);

    if (s == NULL) {
        p->decided(p, fd, peer, false);
        return;
    }
    *s = (struct peeked_socket){.peeker = p, .peer = *peer, .deadline_ms = loop_now_ms(p->loop) + PEEKER_WAIT_MS};
    sock_init(&s->sock, loop_base(p->loop), fd, on_readable, NULL, s);
    loop_timer_init(&s->timer, p->loop, peek, s);
    LIST_INSERT_HEAD(&p->sockets, s, link);
    p->count++;
    peek(s);
}

void peeker_clear(struct peeker *p)
{
    for (struct peeked_socket *s = LIST_FIRST(&p->sockets), *next; s != NULL; s = next) {
        next = LIST_NEXT(s, link);
        sock_drop(take_descriptor(s));
    }
}
