/* Each end has the buffer from which it receives.  An owner is woken only through its events, so no call here runs the code of
 * the other owner. */
#include "net/sys/sock_pair.h"

#include <errno.h>
#include <event2/buffer.h>
#include <stdlib.h>

#include "needle/bytes.h"
#include "needle/check.h"

#define BUFFER_BYTES_MAX (120u << 10) /* with its header, a buffer of libevent then takes 128 KiB */
/* libevent runs activated events before it polls again, so two owners could keep each other busy for ever.  Therefore one in so
 * many wakeups of an end waits for the loop's next step. */
#define WAKEUPS_PER_STEP 8u

struct pair_end {
    struct sock_layer layer;
    struct sock *owner;
    struct pair_end *other; /* NULL once that end is closed */
    struct evbuffer *input;
    struct event next_step;
    uint32_t wakeups;
    bool was_reset;
};

static struct pair_end *end_of(struct sock_layer *layer)
{
    return CONTAINER_OF(layer, struct pair_end, layer);
}

static int fail(int error)
{
    errno = error;
    return -1;
}

/* ---- waking the owners ---- */

static bool should_recv(const struct pair_end *e)
{
    return e->owner->waits_recv && (e->other == NULL || evbuffer_get_length(e->input) > 0);
}

static bool should_send(const struct pair_end *e)
{
    return e->owner->waits_send && (e->other == NULL || evbuffer_get_length(e->other->input) < BUFFER_BYTES_MAX);
}

static void activate(evutil_socket_t, short, void *arg)
{
    struct pair_end *e = arg;

    if (should_send(e))
        event_active(&e->owner->send_event, EV_WRITE, 0);
    if (should_recv(e))
        event_active(&e->owner->recv_event, EV_READ, 0);
}

/* The first wakeup waits too, so a chain of new connections cannot starve the loop either. */
static void wake(struct pair_end *e)
{
    if (e == NULL || !(should_recv(e) || should_send(e)) || evtimer_pending(&e->next_step, NULL))
        return;
    if (e->wakeups++ % WAKEUPS_PER_STEP != 0 || evtimer_add(&e->next_step, &(struct timeval){0}) != 0)
        activate(-1, 0, e);
}

/* ---- the layer ---- */

static bool pair_waits_changed(struct sock_layer *layer)
{
    wake(end_of(layer));
    return true;
}

static ssize_t pair_recv(struct sock_layer *layer, void *buf, size_t n, int flags)
{
    struct pair_end *e = end_of(layer);
    size_t waiting_bytes = evbuffer_get_length(e->input);

    if (waiting_bytes == 0)
        return e->other != NULL ? fail(EAGAIN) : e->was_reset ? fail(ECONNRESET) : 0;
    n = min_u64(n, waiting_bytes);
    if (flags != MSG_TRUNC)
        evbuffer_copyout(e->input, buf, n);
    if (flags != MSG_PEEK)
        evbuffer_drain(e->input, n);
    wake(e->other);
    wake(e);
    return (ssize_t)n;
}

static ssize_t pair_sendv(struct sock_layer *layer, const struct iovec *iov, size_t count, bool)
{
    struct pair_end *e = end_of(layer), *to = e->other;
    size_t total = 0;

    if (to == NULL)
        return fail(EPIPE);
    size_t room = BUFFER_BYTES_MAX - evbuffer_get_length(to->input);

    if (room == 0)
        return fail(EAGAIN);
    for (size_t i = 0; i < count; i++)
        total += iov[i].iov_len;
    total = min_u64(total, room);
    if (evbuffer_expand(to->input, total) != 0)
        return fail(ENOMEM);
    for (size_t left = total, part; left > 0; left -= part, iov++) {
        part = min_u64(left, iov->iov_len);
        if (part > 0)
            CHECK(evbuffer_add(to->input, iov->iov_base, part) == 0);
    }
    wake(to);
    wake(e);
    return (ssize_t)total;
}

static int pair_end_sending(struct sock_layer *)
{
    return fail(EOPNOTSUPP);
}

static void end_free(struct pair_end *e)
{
    if (e == NULL)
        return;
    event_del(&e->next_step);
    evbuffer_free(e->input);
    free(e);
}

/* A reset discards what the other end has not received, so a request that was given up cannot begin after later ones. */
static void pair_close(struct sock_layer *layer, bool reset)
{
    struct pair_end *other = end_of(layer)->other;

    end_free(end_of(layer));
    if (other == NULL)
        return;
    other->other = NULL;
    other->was_reset = reset;
    if (reset)
        evbuffer_drain(other->input, BUFFER_BYTES_MAX);
    wake(other);
}

static const struct sock_layer_ops pair_ops = {
    .waits_changed = pair_waits_changed,
    .recv = pair_recv,
    .sendv = pair_sendv,
    .end_sending = pair_end_sending,
    .close = pair_close,
};

static struct pair_end *end_new(struct sock *owner)
{
    struct pair_end *e = malloc(sizeof *e);
    struct evbuffer *input = e != NULL ? evbuffer_new() : NULL;

    if (input == NULL) {
        free(e);
        return NULL;
    }
    *e = (struct pair_end){.layer.ops = &pair_ops, .owner = owner, .input = input};
    evtimer_assign(&e->next_step, event_get_base(&owner->recv_event), activate, e);
    return e;
}

bool sock_pair_join(struct sock *a, struct sock *b)
{
    struct pair_end *of_a = end_new(a), *of_b = end_new(b);

    if (of_a == NULL || of_b == NULL) {
        end_free(of_a);
        end_free(of_b);
        return false;
    }
    of_a->other = of_b;
    of_b->other = of_a;
    a->layer = &of_a->layer;
    b->layer = &of_b->layer;
    return true;
}
