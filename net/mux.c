/* Frames the bytes of channels, and implements a channel as a layer of its owner's struct sock.
 *
 * Owners are woken only through their events, so no owner runs inside this file, apart from the accept callback. */
#include "net/mux.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/bytes.h"
#include "needle/check.h"

#define BUFFER_FIRST_BYTES 2048u
#define OUTPUT_KEPT_BYTES  (64u * 1024u) /* a larger output buffer is freed once it is empty */
#define RECEIVE_BYTES      (64u * 1024u) /* of one loop step, which then runs the owners of all those bytes */

/* The bytes from `start` to `end` are waiting. */
struct buffer {
    char *p;
    size_t start, end, capacity;
};

struct mux_channel {
    struct sock_layer layer;
    struct mux *mux;
    struct sock *owner; /* NULL once the owner has closed it */
    event_callback_fn on_recv;
    void *arg;
    bool in_callback;
    bool is_probing;
    struct loop_timer wake_timer; /* repeats a wakeup after the loop's other sockets have been served */
    struct buffer input;
    uint64_t output_end; /* the position in the connection's stream after this channel's last data */
    uint32_t id;
    bool ended; /* it is no longer in mux->open */
    int error;  /* once it has ended: the errno of a receive, or 0 for the end of the stream */
};

struct mux {
    struct sock sock;
    struct loop *loop;
    struct mux **handle;   /* on the client, while it may open channels */
    mux_accept_fn *accept; /* NULL on the client */
    void *accept_arg;
    uint32_t references; /* one for each channel that has an owner, and one while frames are being received */
    uint32_t opened;     /* channels that the client has opened so far */
    uint32_t send_max, receive_max; /* bytes of a message */
    struct mux_channel *open[MUX_CHANNELS_MAX];

    struct buffer output;
    uint64_t sent_bytes, received_bytes;
    uint64_t heard_ms;
    bool send_planned;

    char header[MUX_HEADER_BYTES]; /* of the frame that is being received */
    uint32_t header_bytes, payload_left;
};

static size_t buffer_bytes(const struct buffer *b)
{
    return b->end - b->start;
}

/* Returns the place for n more bytes, which count as waiting from now on, or NULL if memory runs out. */
static char *buffer_extend(struct buffer *b, size_t n)
{
    if (b->start > 0 && b->capacity - b->end < n) {
        memmove(b->p, b->p + b->start, buffer_bytes(b));
        b->end -= b->start;
        b->start = 0;
    }
    if (!ARRAY_RESERVE(b->p, b->capacity, max_u64(b->end + n, BUFFER_FIRST_BYTES)))
        return NULL;
    b->end += n;
    return b->p + b->end - n;
}

/* Empties the buffer, and frees its memory if there is more than kept_bytes. */
static void buffer_clear(struct buffer *b, size_t kept_bytes)
{
    b->start = b->end = 0;
    if (b->capacity <= kept_bytes)
        return;
    free(b->p);
    *b = (struct buffer){0};
}

/* ---- ending channels and the connection ---- */

static bool is_readable(const struct mux_channel *c)
{
    return c->owner->waits_recv && (c->ended || buffer_bytes(&c->input) > 0);
}

static void wake_owner(void *arg)
{
    struct mux_channel *c = arg;

    if (is_readable(c))
        event_active(&c->owner->recv_event, EV_READ, 0);
    if (c->owner->waits_send)
        event_active(&c->owner->send_event, EV_WRITE, 0);
}

static void end_channel(struct mux_channel *c, int error)
{
    c->mux->open[c->id % MUX_CHANNELS_MAX] = NULL;
    c->ended = true;
    c->error = error;
    if (error != 0)
        buffer_clear(&c->input, 0);
    if (c->owner != NULL)
        wake_owner(c);
}

static void clear_handle(struct mux *m)
{
    if (m->handle != NULL)
        *m->handle = NULL;
    m->handle = NULL;
}

/* The client still reads the responses that have arrived. The server executes no request whose response would be lost. */
static void disconnect(struct mux *m, bool reset)
{
    clear_handle(m);
    event_del(&m->sock.send_event); /* plan_send() may have activated it */
    sock_close(&m->sock, reset);
    buffer_clear(&m->output, 0);
    for (uint32_t i = 0; i < MUX_CHANNELS_MAX; i++)
        if (m->open[i] != NULL)
            end_channel(m->open[i], m->accept == NULL ? 0 : ECONNRESET);
}

/* ---- sending ---- */

/* Returns false if the connection has failed. */
static bool send_output(struct mux *m)
{
    struct buffer *out = &m->output;
    ssize_t n = buffer_bytes(out) > 0 ? sock_send(&m->sock, out->p + out->start, buffer_bytes(out)) : 0;

    if (n == -1 && errno != EAGAIN)
        return false;
    if (n > 0) {
        out->start += (size_t)n;
        m->sent_bytes += (uint64_t)n;
    }
    m->send_planned = buffer_bytes(out) > 0;
    if (!m->send_planned)
        buffer_clear(out, OUTPUT_KEPT_BYTES);
    return sock_wait_send(&m->sock, m->send_planned);
}

/* The event runs after all events that are active already, so their frames join the same send. */
static void plan_send(struct mux *m)
{
    if (!m->send_planned)
        event_active(&m->sock.send_event, EV_WRITE, 0);
    m->send_planned = true;
}

/* Queues a frame and returns the place for its payload. Returns NULL if the connection has failed, now or earlier. */
static char *add_frame(struct mux *m, uint32_t id, enum mux_frame type, size_t payload_bytes)
{
    if (m->sock.fd == -1)
        return NULL;
    bool fits = buffer_bytes(&m->output) <= (size_t)m->references * (m->send_max + 4 * MUX_HEADER_BYTES);
    char *p = fits ? buffer_extend(&m->output, MUX_HEADER_BYTES + payload_bytes) : NULL;
    if (p == NULL) {
        disconnect(m, true);
        return NULL;
    }
    be32_put(p, id);
    be16_put(p + 4, (uint16_t)type);
    be16_put(p + 6, (uint16_t)payload_bytes);
    plan_send(m);
    return p + MUX_HEADER_BYTES;
}

static void unref(struct mux *m)
{
    if (--m->references > 0)
        return;
    disconnect(m, m->sock.fd == -1 || !send_output(m) || buffer_bytes(&m->output) > 0);
    free(m);
}

/* ---- a channel as its owner sees it ---- */

static struct mux_channel *channel_of(struct sock_layer *layer)
{
    return CONTAINER_OF(layer, struct mux_channel, layer);
}

static int fail(int error)
{
    errno = error;
    return -1;
}

static bool channel_waits_changed(struct sock_layer *layer)
{
    struct mux_channel *c = channel_of(layer);

    if (is_readable(c) || c->owner->waits_send)
        loop_timer_set(&c->wake_timer, 0);
    return true;
}

/* Makes the owner's callback level-triggered. */
static void on_channel_readable(evutil_socket_t fd, short what, void *arg)
{
    struct mux_channel *c = arg;

    c->in_callback = true;
    c->on_recv(fd, what, c->arg);
    c->in_callback = false;
    if (c->owner == NULL)
        free(c);
    else
        channel_waits_changed(&c->layer);
}

static ssize_t channel_recv(struct sock_layer *layer, void *buf, size_t n, int flags)
{
    struct mux_channel *c = channel_of(layer);
    struct buffer *in = &c->input;

    if (buffer_bytes(in) == 0)
        return !c->ended ? fail(EAGAIN) : c->error != 0 ? fail(c->error) : 0;
    n = min_u64(n, buffer_bytes(in));
    if (flags != MSG_TRUNC)
        memcpy(buf, in->p + in->start, n);
    if (flags != MSG_PEEK)
        in->start += n;
    if (buffer_bytes(in) == 0)
        buffer_clear(in, BUFFER_FIRST_BYTES);
    return (ssize_t)n;
}

static ssize_t channel_sendv(struct sock_layer *layer, const struct iovec *iov, size_t count, bool)
{
    struct mux_channel *c = channel_of(layer);
    struct mux *m = c->mux;
    size_t total = 0;

    for (size_t i = 0; i < count; i++)
        total += iov[i].iov_len;
    if (total > m->send_max)
        return fail(EMSGSIZE);
    char *p = c->ended ? NULL : add_frame(m, c->id, MUX_DATA, total);
    if (p == NULL)
        return fail(EPIPE);
    for (size_t i = 0; i < count; i++)
        if (iov[i].iov_len > 0)
            p = mempcpy(p, iov[i].iov_base, iov[i].iov_len);
    c->output_end = m->sent_bytes + buffer_bytes(&m->output);
    return (ssize_t)total;
}

/* A channel cannot be half closed. It need not be, because a close never discards what was sent before it. */
static int channel_end_sending(struct sock_layer *)
{
    return fail(EOPNOTSUPP);
}

/* With TLS, the kernel counts encrypted bytes, which are more. The error is on the safe side. */
static bool was_delivered(struct mux_channel *c)
{
    ssize_t under_way = sock_under_way(&c->mux->sock);

    return under_way >= 0 && c->output_end + (uint64_t)under_way <= c->mux->sent_bytes;
}

static void channel_close(struct sock_layer *layer, bool reset)
{
    struct mux_channel *c = channel_of(layer);
    struct mux *m = c->mux;

    event_del(&c->owner->send_event);
    loop_timer_release(&c->wake_timer);
    c->owner = NULL;
    if (!c->ended) {
        end_channel(c, 0);
        if (reset && m->accept == NULL && !was_delivered(c))
            disconnect(m, true);
        else
            add_frame(m, c->id, reset ? MUX_RESET : MUX_CLOSE, 0);
    }
    free(c->input.p);
    if (!c->in_callback)
        free(c);
    unref(m);
}

static const struct sock_layer_ops channel_ops = {
    .waits_changed = channel_waits_changed,
    .recv = channel_recv,
    .sendv = channel_sendv,
    .end_sending = channel_end_sending,
    .close = channel_close,
};

static struct mux_channel *channel_new(struct mux *m, uint32_t id)
{
    struct mux_channel *c = malloc(sizeof *c);

    if (c != NULL)
        *c = (struct mux_channel){.layer.ops = &channel_ops, .mux = m, .id = id};
    return c;
}

void mux_attach(struct mux_channel *channel, struct sock *s, event_callback_fn on_recv, event_callback_fn on_send, void *arg)
{
    struct mux *m = channel->mux;

    sock_init(s, loop_base(m->loop), SOCK_NO_DESCRIPTOR, on_recv, on_send, arg);
    event_assign(&s->recv_event, loop_base(m->loop), -1, EV_READ | EV_PERSIST, on_channel_readable, channel);
    s->layer = &channel->layer;
    channel->owner = s;
    channel->on_recv = on_recv;
    channel->arg = arg;
    loop_timer_init(&channel->wake_timer, m->loop, wake_owner, channel);
    m->open[channel->id % MUX_CHANNELS_MAX] = channel;
    m->references++;
}

void mux_set_request_limit(struct mux *m, uint64_t bytes)
{
    m->send_max = (uint32_t)min_u64(max_u64(bytes, MUX_MESSAGE_MAX), MUX_REQUEST_MAX);
}

uint32_t mux_request_limit(const struct mux *m)
{
    return m->send_max;
}

const struct sock *mux_sock(const struct mux *m)
{
    return &m->sock;
}

void mux_retire_if_silent(struct mux *m, uint64_t since_ms)
{
    if (m->heard_ms <= since_ms)
        clear_handle(m);
}

struct mux_channel *mux_open(struct mux *m)
{
    uint32_t slot = 0;

    while (slot < MUX_CHANNELS_MAX && m->open[slot] != NULL)
        slot++;
    struct mux_channel *c = slot < MUX_CHANNELS_MAX ? channel_new(m, ++m->opened * MUX_CHANNELS_MAX + slot) : NULL;
    if (c == NULL || add_frame(m, c->id, MUX_OPEN, 0) != NULL)
        return c;
    free(c);
    return NULL;
}

bool mux_is_channel(const struct sock *s)
{
    return s->layer != NULL && s->layer->ops == &channel_ops;
}

const struct sock *mux_carrier(const struct sock *s)
{
    return mux_is_channel(s) ? &channel_of(s->layer)->mux->sock : s;
}

void mux_set_probing(struct sock *s, bool on)
{
    if (mux_is_channel(s)) {
        struct mux_channel *c = channel_of(s->layer);

        c->is_probing = on;
        for (uint32_t i = 0; i < MUX_CHANNELS_MAX; i++) {
            const struct mux_channel *other = c->mux->open[i];

            if (other != NULL && other != c && other->is_probing)
                return;
        }
    }
    sock_set_probing(mux_carrier(s), on);
}

struct mux_position mux_position_of(const struct sock *channel)
{
    const struct mux_channel *c = channel_of(channel->layer);
    struct mux *m = c->mux;
    ssize_t under_way = sock_under_way(&m->sock);
    struct mux_position at = {.received_bytes = m->received_bytes, .is_inside_frame = m->payload_left > 0};

    if (under_way >= 0)
        at.acknowledged_bytes = min_u64(m->sent_bytes - min_u64((uint64_t)under_way, m->sent_bytes), c->output_end);
    at.is_delivered = at.acknowledged_bytes == c->output_end;
    return at;
}

/* ---- receiving ---- */

static struct mux_channel *find_channel(const struct mux *m, uint32_t id)
{
    struct mux_channel *c = m->open[id % MUX_CHANNELS_MAX];

    return c != NULL && c->id == id ? c : NULL;
}

static void receive_open(struct mux *m, uint32_t id)
{
    struct mux_channel *c = channel_new(m, id);

    if (c != NULL && m->accept(m->accept_arg, &m->sock, c))
        return;
    free(c);
    add_frame(m, id, MUX_DECLINE, 0);
}

/* Returns false if the header violates the protocol. */
static bool receive_header(struct mux *m)
{
    uint32_t id = be32_get(m->header), type = be16_get(m->header + 4);
    struct mux_channel *c = find_channel(m, id);
    bool is_server = m->accept != NULL;

    m->payload_left = be16_get(m->header + 6);
    if (m->payload_left > (type == MUX_DATA ? m->receive_max : 0))
        return false;
    switch (type) {
    case MUX_OPEN:
        if (!is_server || m->open[id % MUX_CHANNELS_MAX] != NULL)
            return false;
        receive_open(m, id);
        return true;
    case MUX_DATA:
        return true;
    case MUX_CLOSE:
    case MUX_RESET:
        if (c != NULL)
            end_channel(c, type == MUX_RESET ? ECONNRESET : 0);
        return true;
    case MUX_DECLINE:
        if (is_server)
            return false;
        clear_handle(m);
        if (c != NULL)
            end_channel(c, ECONNREFUSED);
        return true;
    default:
        return false;
    }
}

static void receive_payload(struct mux *m, struct bytes payload)
{
    struct mux_channel *c = find_channel(m, be32_get(m->header));

    if (c == NULL)
        return;
    char *p = buffer_bytes(&c->input) + payload.n <= m->receive_max ? buffer_extend(&c->input, payload.n) : NULL;
    if (p == NULL) {
        end_channel(c, ECONNRESET);
        add_frame(m, c->id, MUX_RESET, 0);
        return;
    }
    memcpy(p, payload.p, payload.n);
    wake_owner(c);
}

/* Takes any portion of the stream. */
static void receive(struct mux *m, struct bytes in)
{
    while (in.n > 0 && m->sock.fd != -1) {
        size_t n = min_u64(in.n, m->payload_left > 0 ? m->payload_left : MUX_HEADER_BYTES - m->header_bytes);
        if (m->payload_left > 0) {
            m->payload_left -= (uint32_t)n;
            receive_payload(m, bytes_of(in.p, n));
        } else {
            memcpy(m->header + m->header_bytes, in.p, n);
            m->header_bytes = (m->header_bytes + (uint32_t)n) % MUX_HEADER_BYTES;
            if (m->header_bytes == 0 && !receive_header(m))
                disconnect(m, true);
        }
        in = bytes_of(in.p + n, in.n - n);
    }
}

/* May free m. */
static void read_socket(struct mux *m, bool send_failed)
{
    char *scratch = loop_scratch(m->loop);
    ssize_t n = sock_recv(&m->sock, scratch, RECEIVE_BYTES);
    bool has_ended = n == 0 || (n == -1 && errno != EAGAIN);

    m->references++;
    if (n > 0) {
        m->received_bytes += (uint64_t)n;
        m->heard_ms = loop_now_ms(m->loop);
        receive(m, bytes_of(scratch, (size_t)n));
    }
    if (has_ended || send_failed)
        disconnect(m, true);
    unref(m);
}

static void on_readable(evutil_socket_t, short, void *arg)
{
    read_socket(arg, false);
}

/* A server that has closed the connection may have sent its last responses before. */
static void on_writable(evutil_socket_t, short, void *arg)
{
    if (!send_output(arg))
        read_socket(arg, true);
}

/* ---- starting ---- */

static struct mux *start(struct sock *s, struct loop *loop)
{
    event_callback_fn on_recv = event_get_callback(&s->recv_event), on_send = event_get_callback(&s->send_event);
    void *arg = event_get_callback_arg(&s->recv_event);
    struct mux *m = calloc(1, sizeof *m);
    struct mux_channel *first = m != NULL ? channel_new(m, 0) : NULL;

    if (first == NULL) {
        free(m);
        return NULL;
    }
    m->loop = loop;
    m->heard_ms = loop_now_ms(loop);
    m->send_max = MUX_MESSAGE_MAX;
    m->receive_max = MUX_MESSAGE_MAX;
    sock_move(&m->sock, s, on_readable, on_writable, m);
    mux_attach(first, s, on_recv, on_send, arg);
    return sock_wait_recv(&m->sock, true) && sock_wait_recv(s, true) ? m : NULL;
}

bool mux_start_client(struct sock *s, struct loop *loop, struct mux **handle)
{
    *handle = start(s, loop);
    if (*handle != NULL)
        (*handle)->handle = handle;
    return *handle != NULL;
}

bool mux_start_server(struct sock *s, struct loop *loop, mux_accept_fn *accept, void *arg)
{
    struct mux *m = start(s, loop);

    if (m == NULL)
        return false;
    m->accept = accept;
    m->accept_arg = arg;
    m->receive_max = MUX_REQUEST_MAX;
    return true;
}
