#include "tests/sim/tcp.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "tests/sim/world.h"

#define NET (&world->network)

#define SCRIPT_IP           0x0a5c0201u /* 10.92.2.1 */
#define SCRIPT_PUBLIC_IP    0xc0000201u /* 192.0.2.1, from which a script may call too */
#define EPHEMERAL_FIRST     32768
#define EPHEMERAL_COUNT     28000
#define RETRANSMIT_FIRST_NS (200 * MS)
#define RETRANSMIT_LIMIT_NS (3200 * MS)
#define CONNECT_TIMEOUT_NS  (127 * SEC) /* the defaults of Linux */
#define SEND_TIMEOUT_NS     (924 * SEC)
#define SYN_RETRANSMIT_NS   SEC
#define PACKET_BYTES        1500
#define SEGMENTS_PER_S      200       /* on a link with a rate limit */
#define QUEUE_NS            (50 * MS) /* a single packet waits no longer, however many connections fill the link */

/* Connections to which a filter applies */
#define HEADER_BYTES     52
#define JUMBO_DATA_BYTES (9000 - HEADER_BYTES)
#define INITIAL_WINDOW   10
#define WINDOW_MAX       128
#define BACKOFF_LIMIT_NS (120 * SEC)

#define SOCKETS_EACH(s) for (struct tcp_socket * (s) = NET->sockets; (s) < NET->sockets + NET->socket_count; (s)++)

static uint64_t min_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

uint32_t tcp_watch_bit(const struct tcp_socket *s)
{
    return (uint32_t)(s - NET->sockets);
}

static void announce(struct tcp_socket *s)
{
    s->changes++;
    if (s->owner != NULL)
        wake_watchers(s->owner, tcp_watch_bit(s));
}

static int take_error(struct tcp_socket *s, int otherwise)
{
    int error = s->error != 0 ? s->error : otherwise;

    s->error = 0;
    return -error;
}

/* ---- links ---- */

static uint64_t link_delay_ns(struct address from, struct address to)
{
    uint64_t delay_ns = 0;

    for (const struct link_rule *r = NET->rules; r < NET->rules + NET->rule_count; r++)
        if (r->from == from.ip && r->to == to.ip && (r->port == 0 || r->port == from.port || r->port == to.port) &&
            r->delay_ns > delay_ns)
            delay_ns = r->delay_ns;
    return delay_ns;
}

static bool is_cut_either_way(const struct tcp_socket *s)
{
    return link_delay_ns(s->local, s->remote) == LINK_CUT || link_delay_ns(s->remote, s->local) == LINK_CUT;
}

static void set_due(const struct tcp_socket *s, uint64_t due_ns)
{
    NET->due_ns[s - NET->sockets] = due_ns;
    NET->next_due_ns = min_of(NET->next_due_ns, due_ns);
}

static struct link_rule *limit_of(const struct tcp_socket *s)
{
    for (struct link_rule *r = NET->rules; r < NET->rules + NET->rule_count; r++)
        if (r->from == s->local.ip && r->to == s->remote.ip && r->bytes_per_s != 0)
            return r;
    return NULL;
}

static uint64_t retransmissions_ns(const struct tcp_socket *s, const struct link_rule *link)
{
    uint64_t wait_ns = s->state == SOCKET_CONNECTING ? SYN_RETRANSMIT_NS : RETRANSMIT_FIRST_NS;
    uint64_t total_ns = 0;

    while (total_ns < RETRANSMIT_LIMIT_NS && random_between(1, 100) <= link->loss_percent) {
        total_ns += wait_ns;
        wait_ns *= 2;
    }
    return total_ns;
}

/* Sizes the socket's next segment, and returns when it has passed the link's rate limit.  A connection has one segment in the queue
 * at a time, so all get equal shares. */
static uint64_t queue_segment(struct tcp_socket *s)
{
    struct link_rule *link = limit_of(s);

    s->segment_bytes = SOCKET_BUFFER_BYTES;
    if (link == NULL)
        return world->now_ns;
    uint64_t waiting_bytes = s->peer != NULL ? s->peer->sent - s->peer->arrived : 0;
    uint64_t queued_ns = link->idle_ns - min_of(link->idle_ns, world->now_ns);

    s->segment_bytes = (uint32_t)min_of(waiting_bytes, PACKET_BYTES + link->bytes_per_s / SEGMENTS_PER_S);
    uint64_t own_ns = s->segment_bytes * SEC / link->bytes_per_s;
    uint64_t lost_ns = queued_ns > 0 ? retransmissions_ns(s, link) : 0;

    link->idle_ns = world->now_ns + queued_ns + own_ns;
    if (s->segment_bytes <= PACKET_BYTES)
        queued_ns = min_of(queued_ns, QUEUE_NS);
    return world->now_ns + queued_ns + own_ns + lost_ns;
}

/* Without a rate limit, whatever a socket sends while an earlier segment is in flight arrives with that one. */
static void transmit(struct tcp_socket *s)
{
    if (NET->due_ns[s - NET->sockets] != NEVER && !s->recovery.is_idle)
        return;
    s->recovery.is_idle = false;
    uint64_t delay_ns = link_delay_ns(s->local, s->remote);
    uint64_t sent_ns = queue_segment(s);

    set_due(s, sent_ns + random_between(NET->latency_ns / 2, NET->latency_ns * 3 / 2) + (delay_ns != LINK_CUT ? delay_ns : 0));
}

void tcp_add_rule(struct link_rule rule)
{
    if (NET->rule_count == LINK_RULES_MAX)
        world_fail("more than %d rules for links", LINK_RULES_MAX);
    NET->rules[NET->rule_count++] = rule;
    SOCKETS_EACH (s)
        if (s->state == SOCKET_CONNECTED && s->keepalive && is_cut_either_way(s))
            transmit(s); /* a probe */
}

/* ---- filters ---- */

enum direction { OUTBOUND, INBOUND };

static bool matches(const struct packet_filter *f, const struct tcp_socket *s, enum direction direction)
{
    struct address from = direction == OUTBOUND ? s->local : s->remote, to = direction == OUTBOUND ? s->remote : s->local;
    bool is_for_listener = s->is_accepted == (direction == INBOUND);

    return from.ip != to.ip && (f->from == 0 || f->from == from.ip) && (f->to == 0 || f->to == to.ip) &&
           (f->port == LISTENING_PORTS ? is_for_listener : f->port == 0 || f->port == to.port);
}

static bool is_filtered(const struct tcp_socket *s)
{
    for (const struct packet_filter *f = NET->filters; f < NET->filters + NET->filter_count; f++)
        if (matches(f, s, OUTBOUND) || matches(f, s, INBOUND))
            return true;
    return s->is_forgotten;
}

static bool is_too_large(const struct tcp_socket *s, size_t write_bytes)
{
    for (const struct packet_filter *f = NET->filters; f < NET->filters + NET->filter_count; f++)
        if (f->max_bytes != 0 && min_of(write_bytes, JUMBO_DATA_BYTES) + HEADER_BYTES > f->max_bytes && matches(f, s, OUTBOUND))
            return true;
    return false;
}

/* Draws the fate of one packet that is not too large. */
static bool passes(const struct tcp_socket *s, enum direction direction)
{
    for (const struct packet_filter *f = NET->filters; f < NET->filters + NET->filter_count; f++)
        if (f->loss_percent != 0 && matches(f, s, direction) && random_between(1, 100) <= f->loss_percent)
            return false;
    return !s->is_forgotten &&
           (direction == OUTBOUND ? link_delay_ns(s->local, s->remote) : link_delay_ns(s->remote, s->local)) != LINK_CUT;
}

/* Starts the wait for a keepalive anew, unless the socket has something else to send. */
static void await_keepalive(struct tcp_socket *s)
{
    if (s->state != SOCKET_CONNECTED || !s->keepalive || s->broken || !is_filtered(s) ||
        (NET->due_ns[s - NET->sockets] != NEVER && !s->recovery.is_idle))
        return;
    s->recovery.is_idle = true;
    s->recovery.keepalives = 0;
    set_due(s, world->now_ns + s->keepalive_idle_s * SEC);
}

void tcp_set_keepalive(struct tcp_socket *s, bool on)
{
    s->keepalive = on;
    if (s->recovery.is_idle)
        set_due(s, NEVER);
    s->recovery.is_idle = false;
    await_keepalive(s);
}

void tcp_add_filter(struct packet_filter filter)
{
    if (NET->filter_count == FILTERS_MAX)
        world_fail("more than %d filters", FILTERS_MAX);
    NET->filters[NET->filter_count++] = filter;
    SOCKETS_EACH (s)
        if (!s->recovery.is_idle)
            await_keepalive(s);
}

void tcp_forget_connections(uint32_t ip)
{
    SOCKETS_EACH (s) {
        if (s->state == SOCKET_CONNECTED && (s->local.ip == ip) != (s->remote.ip == ip)) {
            s->is_forgotten = true;
            await_keepalive(s);
        }
    }
}

/* As in Linux, a sender notices it only at its next retransmission. */
void tcp_heal(void)
{
    NET->rule_count = NET->filter_count = 0;
    SOCKETS_EACH (s)
        s->is_forgotten = s->recovery.is_wedged = false;
}

/* ---- allocation ---- */

struct tcp_socket *tcp_new(struct process *owner)
{
    struct tcp_socket *s = NET->sockets;

    while (s < NET->sockets + NET->socket_count && s->state != SOCKET_FREE)
        s++;
    if (s == NET->sockets + SOCKETS_MAX)
        world_fail("more than %d sockets", SOCKETS_MAX);
    if (s == NET->sockets + NET->socket_count)
        NET->socket_count++;
    *s = (struct tcp_socket){.state = SOCKET_NEW,
                             .owner = owner,
                             .references = 1,
                             .segment_bytes = SOCKET_BUFFER_BYTES,
                             .keepalive_idle_s = 7200,
                             .keepalive_interval_s = 75,
                             .keepalive_count = 9};
    set_due(s, NEVER);
    return s;
}

static void socket_free(struct tcp_socket *s)
{
    s->state = SOCKET_FREE;
    set_due(s, NEVER);
}

static void socket_close(struct tcp_socket *s)
{
    s->owner = NULL;
    if (s->peer == NULL) {
        socket_free(s);
    } else if (s->peer->owner == NULL) {
        socket_free(s->peer);
        socket_free(s);
    } else if (!s->broken) {
        s->reset_sent = s->reset_on_close || s->read < s->arrived;
        s->fin_sent |= !s->reset_sent;
        transmit(s);
    }
}

static void close_with_queue(struct tcp_socket *s)
{
    for (struct tcp_socket *queued; s->state == SOCKET_LISTENING && (queued = tcp_accept(s)) != NULL;) {
        queued->reset_on_close = true;
        socket_close(queued);
    }
    socket_close(s);
}

void tcp_release(struct tcp_socket *s)
{
    if (--s->references == 0)
        close_with_queue(s);
}

void tcp_close_all(const struct process *owner)
{
    SOCKETS_EACH (s)
        if (s->state == SOCKET_LISTENING && s->owner == owner)
            close_with_queue(s);
    SOCKETS_EACH (s)
        if (s->state != SOCKET_FREE && s->owner == owner)
            socket_close(s);
}

/* ---- addresses and the handshake ---- */

static bool is_loopback(uint32_t ip)
{
    return ip >> 24 == IN_LOOPBACKNET;
}

static uint32_t own_ip(const struct tcp_socket *s)
{
    return s->owner->host != NULL ? s->owner->host->ip : SCRIPT_IP;
}

uint32_t tcp_source(const struct tcp_socket *s, uint32_t remote_ip)
{
    return is_loopback(remote_ip) ? INADDR_LOOPBACK : own_ip(s);
}

/* All hosts share the loopback addresses. */
static bool covers(const struct tcp_socket *s, struct address a)
{
    return s->local.port == a.port && (s->local.ip == INADDR_ANY ? is_loopback(a.ip) || a.ip == own_ip(s) : s->local.ip == a.ip);
}

/* Every socket behaves as if it had SO_REUSEADDR. */
static bool is_in_use(const struct tcp_socket *s, struct address a, bool by_connections_too)
{
    SOCKETS_EACH (other) {
        if (other == s || other->state == SOCKET_FREE || other->local.port != a.port)
            continue;
        if (by_connections_too)
            return true;
        if (other->state == SOCKET_LISTENING && (a.ip == INADDR_ANY ? own_ip(other) == own_ip(s) : covers(other, a)))
            return true;
    }
    return false;
}

int tcp_bind(struct tcp_socket *s, struct address local)
{
    if (s->state != SOCKET_NEW || s->local.port != 0)
        return -EINVAL;
    bool is_own = local.ip == own_ip(s) || (local.ip == SCRIPT_PUBLIC_IP && s->owner->host == NULL);

    if (local.ip != INADDR_ANY && !is_loopback(local.ip) && !is_own)
        return -EADDRNOTAVAIL;
    if (local.port == 0) {
        do
            local.port = EPHEMERAL_FIRST + NET->next_port++ % EPHEMERAL_COUNT;
        while (is_in_use(s, local, true));
    } else if (is_in_use(s, local, false)) {
        return -EADDRINUSE;
    }
    s->local = local;
    return 0;
}

int tcp_listen(struct tcp_socket *s)
{
    if (s->state != SOCKET_NEW && s->state != SOCKET_LISTENING)
        return -EINVAL;
    if (s->local.port == 0)
        tcp_bind(s, s->local);
    if (is_in_use(s, s->local, false))
        return -EADDRINUSE;
    s->state = SOCKET_LISTENING;
    return 0;
}

int tcp_connect(struct tcp_socket *s, struct address remote)
{
    if (s->state != SOCKET_NEW)
        return s->state == SOCKET_CONNECTING ? -EALREADY : take_error(s, EISCONN);
    if (remote.ip == INADDR_ANY)
        remote.ip = INADDR_LOOPBACK;
    if (s->local.port == 0)
        tcp_bind(s, s->local);
    if (s->local.ip == INADDR_ANY)
        s->local.ip = tcp_source(s, remote.ip);
    s->remote = remote;
    s->state = SOCKET_CONNECTING;
    transmit(s);
    return -EINPROGRESS;
}

struct tcp_socket *tcp_accept(struct tcp_socket *listener)
{
    struct tcp_socket *s = listener->next_queued;

    if (s != NULL)
        listener->next_queued = s->next_queued;
    return s;
}

static void break_connection(struct tcp_socket *s, int error)
{
    if (s->broken)
        return;
    s->state = SOCKET_CONNECTED;
    s->broken = true;
    s->error = error;
    announce(s);
}

static void finish_handshake(struct tcp_socket *s)
{
    SOCKETS_EACH (listener) {
        if (listener->state != SOCKET_LISTENING || !covers(listener, s->remote) ||
            link_delay_ns(s->local, s->remote) == LINK_REFUSES)
            continue;
        struct tcp_socket *peer = tcp_new(listener->owner), *last = listener;

        peer->state = s->state = SOCKET_CONNECTED;
        peer->local = s->remote;
        peer->remote = s->local;
        peer->peer = s;
        peer->is_accepted = true;
        s->peer = peer;
        while (last->next_queued != NULL)
            last = last->next_queued;
        last->next_queued = peer;
        announce(listener);
        announce(s);
        return;
    }
    break_connection(s, ECONNREFUSED);
}

/* ---- delivery ---- */

static uint64_t timeout_ns(const struct tcp_socket *s)
{
    if (s->user_timeout_ms != 0)
        return s->user_timeout_ms * MS;
    if (s->peer == NULL)
        return CONNECT_TIMEOUT_NS;
    if (s->keepalive && s->peer->sent == s->peer->arrived)
        return (s->keepalive_idle_s + s->keepalive_interval_s * s->keepalive_count) * SEC;
    return SEND_TIMEOUT_NS;
}

static void retransmit_later(struct tcp_socket *s)
{
    if (s->cut_since_ns == 0)
        s->cut_since_ns = world->now_ns;
    uint64_t lost_ns = world->now_ns - s->cut_since_ns;

    if (lost_ns < timeout_ns(s))
        set_due(s, world->now_ns + min_of(lost_ns + RETRANSMIT_FIRST_NS, RETRANSMIT_LIMIT_NS));
    else
        break_connection(s, ETIMEDOUT);
}

static void deliver_segment(struct tcp_socket *s, struct tcp_socket *to)
{
    bool has_data = to->arrived < to->sent;

    if (s->broken && !s->reset_sent)
        return;
    if (to->broken || (to->owner == NULL && has_data)) {
        to->reset_sent = true;
        if (!s->reset_sent)
            transmit(to);
        return;
    }
    if (!s->broken) {
        to->arrived = min_of(to->sent, to->arrived + s->segment_bytes);
        to->fin_arrived |= s->fin_sent && to->arrived == to->sent;
    }
    if (s->reset_sent)
        break_connection(to, to->fin_arrived ? EPIPE : ECONNRESET);
    else if (to->arrived < to->sent)
        set_due(s, queue_segment(s));
    announce(to);
}

/* ---- delivery through filters ---- */

static void note_progress(struct tcp_socket *s)
{
    s->cut_since_ns = s->recovery.timeout_ns = s->recovery.unacknowledged = s->recovery.spare_packets = 0;
}

static void back_off(struct tcp_socket *s)
{
    struct recovery *r = &s->recovery;
    bool is_connecting = s->state == SOCKET_CONNECTING;
    uint64_t patience_ns = s->user_timeout_ms != 0 ? s->user_timeout_ms * MS : is_connecting ? CONNECT_TIMEOUT_NS : SEND_TIMEOUT_NS;

    if (s->cut_since_ns == 0)
        s->cut_since_ns = world->now_ns;
    if (r->timeout_ns == 0)
        r->timeout_ns = is_connecting ? SYN_RETRANSMIT_NS : RETRANSMIT_FIRST_NS;
    else
        r->timeout_ns = min_of(2 * r->timeout_ns, BACKOFF_LIMIT_NS);
    r->window = 1;
    if (world->now_ns < s->cut_since_ns + patience_ns)
        set_due(s, min_of(world->now_ns + r->timeout_ns, s->cut_since_ns + patience_ns));
    else
        break_connection(s, ETIMEDOUT);
}

/* Returns how many of the bytes the peer has taken.  The caller decides when the rest follows. */
static uint64_t deliver_bytes(struct tcp_socket *s, uint64_t n)
{
    uint32_t segment_bytes = s->segment_bytes;
    uint64_t arrived = s->peer->arrived;

    s->segment_bytes = (uint32_t)min_of(n, segment_bytes);
    deliver_segment(s, s->peer);
    s->segment_bytes = segment_bytes;
    set_due(s, NEVER);
    await_keepalive(s->peer);
    return s->peer->arrived - arrived;
}

static void send_keepalive(struct tcp_socket *s)
{
    struct recovery *r = &s->recovery;
    uint64_t silent_ns = (s->keepalive_idle_s + (uint64_t)r->keepalives * s->keepalive_interval_s) * SEC;

    if (s->user_timeout_ms != 0 ? r->keepalives > 0 && silent_ns >= s->user_timeout_ms * MS : r->keepalives >= s->keepalive_count) {
        break_connection(s, ETIMEDOUT);
    } else if (passes(s, OUTBOUND) && passes(s, INBOUND)) {
        deliver_bytes(s, 0);
        await_keepalive(s);
    } else {
        r->keepalives++;
        set_due(s, world->now_ns + s->keepalive_interval_s * SEC);
    }
}

static uint64_t passable_bytes(const struct tcp_socket *s)
{
    return s->recovery.is_wedged ? s->recovery.passable_bytes : s->peer->sent - s->peer->arrived;
}

/* One round trip.  The packets before the first lost one arrive.  Any acknowledgement lets the sender go on at once, as a selective
 * one does.  Without one it waits for its timeout, after which it sends nothing new until the old bytes are acknowledged. */
static void send_window(struct tcp_socket *s)
{
    struct recovery *r = &s->recovery;
    uint64_t bytes = r->unacknowledged > 0 ? 0 : passable_bytes(s), window = r->window != 0 ? r->window : INITIAL_WINDOW;
    uint64_t packets = bytes == 0 ? 1 : min_of((bytes + JUMBO_DATA_BYTES - 1) / JUMBO_DATA_BYTES, window), in_order = 0;
    bool is_acknowledged = false;

    if (r->is_wedged && bytes == 0 && r->unacknowledged == 0)
        packets = 0;
    for (uint64_t i = 0; i < packets; i++) {
        if (passes(s, OUTBOUND)) {
            in_order += in_order == i;
            is_acknowledged |= passes(s, INBOUND);
        }
    }
    if (packets > 1 && !is_acknowledged) /* the tail loss probe */
        is_acknowledged = passes(s, OUTBOUND) && passes(s, INBOUND);
    uint64_t taken = in_order > 0 ? deliver_bytes(s, min_of(bytes, in_order * JUMBO_DATA_BYTES)) : 0;

    r->passable_bytes -= r->is_wedged ? taken : 0;
    r->unacknowledged += taken;
    if (!is_acknowledged) {
        r->spare_packets = r->timeout_ns == 0 && !r->is_wedged ? (uint32_t)(window - packets) : 0;
        back_off(s);
        return;
    }
    note_progress(s);
    r->window = (uint32_t)(in_order < packets ? window / 2 + 1 : min_of(window + 1, WINDOW_MAX));
    if (s->peer->arrived < s->peer->sent)
        transmit(s);
    else
        await_keepalive(s);
}

/* Until its first timeout, a sender sends new data behind a lost packet.  The acknowledgement of that starts a fast retransmission.
 */
static void send_behind_loss(struct tcp_socket *s)
{
    struct recovery *r = &s->recovery;

    if (r->spare_packets == 0 || r->is_wedged)
        return;
    r->spare_packets--;
    if (!passes(s, OUTBOUND) || !passes(s, INBOUND))
        return;
    r->window = r->spare_packets / 2 + 2;
    note_progress(s);
    set_due(s, NEVER);
}

static void deliver_filtered(struct tcp_socket *s)
{
    if (s->state == SOCKET_CONNECTING) {
        if (passes(s, OUTBOUND) && passes(s, INBOUND)) {
            note_progress(s);
            finish_handshake(s);
        } else {
            back_off(s);
        }
    } else if (s->broken || s->reset_sent) {
        if (s->reset_sent && passes(s, OUTBOUND)) /* a reset is not repeated */
            deliver_bytes(s, passable_bytes(s));
    } else if (s->recovery.is_idle) {
        send_keepalive(s);
    } else {
        send_window(s);
    }
}

/* Data passes a link that is cut only in the opposite direction, but its sender gets no acknowledgement and may time out. */
static void deliver(struct tcp_socket *s)
{
    set_due(s, NEVER);
    if (is_filtered(s)) {
        deliver_filtered(s);
        return;
    }
    s->recovery = (struct recovery){0};
    if (s->peer != NULL && link_delay_ns(s->local, s->remote) != LINK_CUT)
        deliver_segment(s, s->peer);
    if (is_cut_either_way(s)) {
        if (!s->broken)
            retransmit_later(s);
        return;
    }
    s->cut_since_ns = 0;
    if (s->state == SOCKET_CONNECTING)
        finish_handshake(s);
}

void tcp_deliver(void)
{
    NET->next_due_ns = NEVER;
    for (uint32_t i = 0; i < NET->socket_count; i++)
        if (NET->due_ns[i] <= world->now_ns)
            deliver(&NET->sockets[i]);
        else
            NET->next_due_ns = min_of(NET->next_due_ns, NET->due_ns[i]);
}

/* ---- the stream ---- */

/* These exist only in a program that is built with ThreadSanitizer. */
__attribute__((weak, visibility("default"))) void AnnotateIgnoreWritesBegin(const char *file, int line);
__attribute__((weak, visibility("default"))) void AnnotateIgnoreWritesEnd(const char *file, int line);

/* ThreadSanitizer does not know of turns.  It would see a race for each word of a buffer, and suppressing those takes quadratic
 * time. */
static void copy(void *to, const void *from, size_t n)
{
    if (AnnotateIgnoreWritesBegin != NULL)
        AnnotateIgnoreWritesBegin(__FILE__, __LINE__);
    memcpy(to, from, n);
    if (AnnotateIgnoreWritesEnd != NULL)
        AnnotateIgnoreWritesEnd(__FILE__, __LINE__);
}

static size_t free_bytes(const struct tcp_socket *s)
{
    return SOCKET_BUFFER_BYTES - (size_t)(s->peer->sent - s->peer->read);
}

/* As in Linux, a socket is writable when a third of its buffer is free. */
static bool is_writable(const struct tcp_socket *s)
{
    return free_bytes(s) >= SOCKET_BUFFER_BYTES / 3;
}

ssize_t tcp_send_room(struct tcp_socket *s)
{
    if (s->state == SOCKET_CONNECTING)
        return -EAGAIN;
    if (s->state != SOCKET_CONNECTED || s->broken || s->fin_sent)
        return take_error(s, EPIPE);
    return free_bytes(s) > 0 ? (ssize_t)free_bytes(s) : -EAGAIN;
}

/* NULL unless the address is that of a host in a site. */
static struct host *host_in_site(uint32_t ip)
{
    for (struct host *h = world->hosts; h < world->hosts + world->host_count; h++)
        if (h->ip == ip && h->site != 0)
            return h;
    return NULL;
}

static void note_crossing(const struct tcp_socket *s, const void *p, size_t n)
{
    struct host *from = host_in_site(s->local.ip);
    const struct host *to = host_in_site(s->remote.ip);

    if (from == NULL || to == NULL || from->site == to->site)
        return;
    from->crossed_bytes += n;
    long fd = world->capture_path[0] != '\0' ? syscall(SYS_openat, AT_FDCWD, world->capture_path, O_WRONLY | O_APPEND) : -1;
    if (fd != -1) {
        syscall(SYS_write, fd, p, n);
        syscall(SYS_close, fd);
    }
}

void tcp_send(struct tcp_socket *s, const void *p, size_t n, size_t write_bytes)
{
    char *buffer = NET->buffers[s->peer - NET->sockets];
    size_t at = s->peer->sent % SOCKET_BUFFER_BYTES, first = min_of(n, SOCKET_BUFFER_BYTES - at);

    if (n == 0)
        return;
    if (!s->recovery.is_wedged && is_too_large(s, write_bytes)) {
        s->recovery.passable_bytes = passable_bytes(s);
        s->recovery.is_wedged = true;
    }
    copy(buffer + at, p, first);
    copy(buffer, (const char *)p + first, n - first);
    s->peer->sent += n;
    note_crossing(s, p, n);
    send_behind_loss(s);
    transmit(s);
}

ssize_t tcp_receive(struct tcp_socket *s, void *p, size_t n, bool peek)
{
    if (s->state != SOCKET_CONNECTED)
        return s->state == SOCKET_CONNECTING ? -EAGAIN : -ENOTCONN;
    if (s->read == s->arrived)
        return s->fin_arrived ? 0 : take_error(s, s->broken ? 0 : EAGAIN);
    const char *buffer = NET->buffers[s - NET->sockets];
    size_t at = s->read % SOCKET_BUFFER_BYTES;
    bool was_writable = is_writable(s->peer);

    n = min_of(n, s->arrived - s->read);
    if (p != NULL) {
        size_t first = min_of(n, SOCKET_BUFFER_BYTES - at);

        copy(p, buffer + at, first);
        copy((char *)p + first, buffer, n - first);
    }
    if (peek)
        return (ssize_t)n;
    s->read += n;
    if (s->read == s->sent) /* so that small messages use only the first page */
        s->read = s->arrived = s->sent = 0;
    if (!was_writable && is_writable(s->peer))
        announce(s->peer);
    return (ssize_t)n;
}

int tcp_shutdown(struct tcp_socket *s, int how)
{
    if (s->state == SOCKET_LISTENING) {
        for (struct tcp_socket *queued; (queued = tcp_accept(s)) != NULL;)
            socket_close(queued);
        s->state = SOCKET_NEW;
    } else if (s->state != SOCKET_CONNECTED || s->broken) {
        return -ENOTCONN;
    } else {
        s->fin_arrived |= how != SHUT_WR;
        if (how != SHUT_RD && !s->fin_sent) {
            s->fin_sent = true;
            transmit(s);
        }
    }
    announce(s);
    return 0;
}

uint32_t tcp_events(const struct tcp_socket *s, uint32_t wanted)
{
    if (s->state == SOCKET_LISTENING)
        return s->next_queued != NULL ? POLLIN : 0;
    if (s->state != SOCKET_CONNECTED)
        return s->state == SOCKET_NEW ? POLLOUT | POLLHUP : 0;
    if (s->broken)
        return POLLIN | POLLOUT | POLLRDHUP | POLLHUP | (s->error != 0 ? POLLERR : 0);
    bool can_send = (wanted & POLLOUT) != 0 && (s->fin_sent || is_writable(s));

    return (s->read < s->arrived ? POLLIN : 0) | (s->fin_arrived ? POLLIN | POLLRDHUP : 0) | (can_send ? POLLOUT : 0) |
           (s->fin_arrived && s->fin_sent ? POLLHUP : 0);
}

uint32_t tcp_unacknowledged(const struct tcp_socket *s)
{
    if (s->peer == NULL)
        return 0;
    uint64_t received = min_of(s->peer->arrived, s->peer->read + SOCKET_BUFFER_BYTES / 2);

    return (uint32_t)(s->peer->sent - received + s->recovery.unacknowledged);
}
