/* One connection: connect, send, close; what arrives is for http_client_answer.c.
 *
 * Callbacks may cancel their call, start others and so close or reuse this connection.  While a connection's own code runs
 * (depth > 0) it is never freed; after every callback `dead` and `call` are looked at again. */
#include <errno.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_client_internal.h"
#include "net/http/http_local.h"
#include "net/slow_links.h"
#include "net/sys/sock_source.h"
#include "net/tls/tls.h"

static void on_recv(evutil_socket_t fd, short what, void *arg);
static void on_send(evutil_socket_t fd, short what, void *arg);
static void on_timeout(struct wheel_node *node);

/* ---- memory, lists ---- */

static struct client_conn *conn_alloc(struct http_client *c)
{
    struct client_conn *conn = LIST_FIRST(&c->free_conns);
    if (conn != NULL) {
        LIST_REMOVE(conn, link);
        c->free_conn_count--;
        memset(conn, 0, sizeof *conn);
    } else if ((conn = calloc(1, sizeof *conn)) == NULL) {
        return NULL;
    }
    conn->client = c;
    conn->sock.fd = -1;
    conn->timeout.fn = on_timeout;
    return conn;
}

static void conn_recycle(struct client_conn *conn)
{
    struct http_client *c = conn->client;
    free(conn->stash);
    conn->stash = NULL;
    if (c->free_conn_count == CLIENT_FREE_CONNS_MAX) {
        free(conn);
        return;
    }
    LIST_INSERT_HEAD(&c->free_conns, conn, link);
    c->free_conn_count++;
}

static void end_watch(struct client_conn *conn)
{
    if (conn->is_probing)
        mux_set_probing(&conn->sock, false);
    conn->is_probing = false;
    ack_watch_reset(&conn->acks);
}

void client_conn_idle(struct client_conn *conn)
{
    LIST_INSERT_HEAD(&conn->peer->idle, conn, link);
    conn->state = CONN_IDLE;
    conn->used = true;
    conn->idle_ms = loop_now_ms(conn->client->o.loop);
    end_watch(conn);
    wheel_set(&conn->client->wheel, &conn->timeout, conn->client->o.idle_timeout_ms);
}

static void all_add(struct client_conn *conn)
{
    struct http_client *c = conn->client;
    conn->all_prev = NULL;
    conn->all_next = c->all_conns;
    if (conn->all_next != NULL)
        conn->all_next->all_prev = conn;
    c->all_conns = conn;
    conn->peer->conns++;
    c->stats.open++;
}

static void end_handshake(struct client_conn *conn)
{
    conn->peer->handshakes -= conn->in_handshake;
    conn->in_handshake = false;
}

static void all_remove(struct client_conn *conn)
{
    end_handshake(conn);
    if (conn->all_prev != NULL)
        conn->all_prev->all_next = conn->all_next;
    else
        conn->client->all_conns = conn->all_next;
    if (conn->all_next != NULL)
        conn->all_next->all_prev = conn->all_prev;
    if (conn->peer->reserved == conn)
        conn->peer->reserved = NULL;
    conn->peer->conns--;
    conn->client->stats.open--;
}

void client_conn_detach(struct client_conn *conn)
{
    if (conn->call != NULL)
        conn->call->conn = NULL;
    conn->call = NULL;
}

/* Which of the peer's addresses has its turn. */
static uint32_t conn_address(const struct client_conn *conn)
{
    return (conn->first + conn->tried - 1) % conn->peer->to.count;
}

/* A call may have less time than a connection attempt, so the next one begins behind an address that has been silent. */
static void pass_silent_address(const struct client_conn *conn)
{
    if (conn->state == CONN_CONNECTING && !tls_is_under_way(&conn->sock))
        conn->peer->to.first = (conn_address(conn) + 1) % conn->peer->to.count;
}

/* Whether it has carried a request.  If a new connection fails, that says nothing about the others, and another would fail too. */
static bool has_worked(const struct client_conn *conn)
{
    return conn->client->foreign_host == NULL && (conn->used || conn->is_probing);
}

static const union addr_socket *conn_peer(const struct client_conn *conn)
{
    return &conn->peer->to.v[conn->peer->to.first];
}

void client_conn_close(struct client_conn *conn)
{
    CHECK(!conn->dead);
    pass_silent_address(conn);
    /* After a plain close the kernel goes on sending: a request that was given up could arrive behind later ones. */
    bool given_up = conn->call != NULL && !conn->answer_begun;
    if (given_up && has_worked(conn))
        ack_watch_note_given_up(mux_carrier(&conn->sock), conn_peer(conn), conn->call->silence.progress_ms);
    end_watch(conn);
    client_conn_detach(conn);
    if (conn->state == CONN_IDLE || conn->state == CONN_ABANDONED)
        LIST_REMOVE(conn, link);
    sock_close(&conn->sock, given_up);
    wheel_cancel(&conn->client->wheel, &conn->timeout);
    all_remove(conn);
    conn->dead = true;
    if (conn->depth == 0)
        conn_recycle(conn);
}

void client_conn_fail(struct client_conn *conn, int rc)
{
    struct http_call *call = conn->call;
    struct client_peer *peer = conn->peer;
    client_conn_close(conn);
    client_call_finish(call, rc);
    client_peer_dispatch(peer);
}

/* ---- sending ---- */

/* The next bytes of a piece that is not in memory: 1, or 0 when they are not there yet. */
static size_t next_piece(struct http_call *call, uint64_t off, struct iovec *iov)
{
    struct bytes part = BYTES_NONE;
    if (call->more(call->arg, call, off, &part) != 0 || part.n == 0)
        return 0;
    *iov = (struct iovec){(void *)(uintptr_t)part.p, part.n};
    return 1;
}

/* The unsent rest of the request; returns the number of pieces. */
static size_t send_iov(struct http_call *call, struct iovec *iov)
{
    uint64_t skip = call->sent_bytes;
    size_t n = 0;
    for (uint32_t i = 0; i <= call->piece_count && n < CLIENT_IOV_MAX; i++) {
        struct bytes b = i == 0 ? bytes_of(call->text, call->text_n) : call->pieces[i - 1];
        if (skip >= b.n) {
            skip -= b.n;
            continue;
        }
        if (b.p == NULL) { /* what is behind it waits for its end */
            n += next_piece(call, skip, &iov[n]);
            break;
        }
        iov[n++] = (struct iovec){(void *)(uintptr_t)(b.p + skip), b.n - (size_t)skip};
        skip = 0;
    }
    return n;
}

/* Sends what the socket takes.  An error is not an end yet: the peer may have answered (413) before it closed, and the read
 * side tells. */
static void conn_send(struct client_conn *conn)
{
    struct http_call *call = conn->call;
    bool blocked = false;
    while (call->sent_bytes < call->send_bytes && !blocked) {
        struct iovec iov[CLIENT_IOV_MAX];
        size_t asked = 0, count = send_iov(call, iov);
        if (count == 0) /* http_call_send_on() follows */
            break;
        for (size_t i = 0; i < count; i++)
            asked += iov[i].iov_len;
        ssize_t n = sock_sendv(&conn->sock, iov, count, false);
        if (n == -1 && errno != EAGAIN) {
            conn->send_failed = true;
            break;
        }
        if (n > 0)
            call->sent_bytes += (uint64_t)n;
        blocked = n == -1 || (size_t)n < asked;
    }
    if (!sock_wait_send(&conn->sock, blocked))
        conn->send_failed = true;
    if (conn->client->foreign_host == NULL && !conn->peer->is_local && !wheel_pending(&conn->timeout))
        wheel_set(&conn->client->wheel, &conn->timeout, ACK_WATCH_FIRST_MS);
}

void client_conn_send_on(struct client_conn *conn)
{
    if (conn->state != CONN_BUSY || conn->sock.waits_send || conn->send_failed)
        return;
    conn_send(conn);
}

/* ---- a call on a connection ---- */

static void conn_begin(struct client_conn *conn)
{
    conn->state = CONN_BUSY;
    conn->send_failed = false;
    client_answer_begin(conn);
    client_request_renew_token(conn->call);
    conn->call->silence.acknowledged_bytes = conn->call->silence.shared_bytes = 0;
    conn_send(conn);
}

static void conn_bind(struct client_conn *conn, struct http_call *call)
{
    conn->call = call;
    call->conn = conn;
    call->state = CALL_ON_CONN;
    if (call->is_urgent && conn->peer->reserved == NULL)
        conn->peer->reserved = conn;
}

void client_conn_use(struct client_conn *conn, struct http_call *call)
{
    CHECK(conn->state == CONN_IDLE && conn->call == NULL);
    LIST_REMOVE(conn, link);
    wheel_cancel(&conn->client->wheel, &conn->timeout);
    conn->client->stats.reused++;
    conn_bind(conn, call);
    conn_begin(conn);
}

bool client_conn_awaits_response(struct client_conn *conn)
{
    if (conn->state != CONN_BUSY || conn->answer_begun || conn->send_failed || conn->call->sent_bytes < conn->call->send_bytes)
        return false;
    return mux_is_channel(&conn->sock) ? mux_position_of(&conn->sock).is_delivered : sock_under_way(&conn->sock) == 0;
}

/* Returns a connection on a new channel of the peer's multiplexed one, or NULL. */
static struct client_conn *open_channel(struct client_peer *peer)
{
    struct client_conn *conn = peer->mux != NULL ? conn_alloc(peer->client) : NULL;
    struct mux_channel *channel = conn != NULL ? mux_open(peer->mux) : NULL;

    if (channel == NULL) {
        if (conn != NULL)
            conn_recycle(conn);
        return NULL;
    }
    mux_attach(channel, &conn->sock, on_recv, on_send, conn);
    sock_wait_recv(&conn->sock, true); /* cannot fail on a channel */
    conn->peer = peer;
    conn->used = true; /* as a kept connection, the one that carries it may have been closed unnoticed */
    all_add(conn);
    return conn;
}

/* Returns a connection in memory to the server that this thread hosts, or NULL. */
static struct client_conn *open_local(struct client_peer *peer)
{
    struct client_conn *conn = conn_alloc(peer->client);

    if (conn == NULL)
        return NULL;
    conn->peer = peer;
    sock_init(&conn->sock, loop_base(peer->client->o.loop), SOCK_NO_DESCRIPTOR, on_recv, on_send, conn);
    if (!http_local_connect(peer->client->local, &conn->sock, conn_peer(conn))) {
        conn_recycle(conn);
        return NULL;
    }
    sock_wait_recv(&conn->sock, true); /* cannot fail on a pair */
    all_add(conn);
    return conn;
}

/* A multiplexed connection would end with its last channel, and the retry would need a handshake.  Where those are slow, an idle
 * channel takes the place of one that is given up.  That must end, because the network may have wedged the responses. */
static void keep_carrier(struct client_conn *conn)
{
    struct client_peer *peer = conn->peer;
    uint64_t now_ms = loop_now_ms(conn->client->o.loop);
    struct client_conn *spare;

    if (peer->mux == NULL || mux_sock(peer->mux) != mux_carrier(&conn->sock) || conn->client->closing ||
        client_peer_grace_ms(peer) == 0 || !client_conn_awaits_response(conn))
        return;
    mux_retire_if_silent(peer->mux, now_ms - min_u64(now_ms, CLIENT_LATE_RESPONSE_MS));
    if ((spare = open_channel(peer)) != NULL)
        client_conn_idle(spare);
}

void client_conn_abandon(struct client_conn *conn)
{
    keep_carrier(conn);
    if (conn->state != CONN_CONNECTING || !tls_is_under_way(&conn->sock)) {
        client_conn_close(conn);
        return;
    }
    client_conn_detach(conn);
    wheel_set(&conn->client->wheel, &conn->timeout, ACK_WATCH_PERIOD_MS); /* the handshake has its own deadline */
    conn->state = CONN_ABANDONED;
    LIST_INSERT_HEAD(&conn->peer->abandoned, conn, link);
}

void client_conn_adopt(struct client_conn *conn, struct http_call *call)
{
    CHECK(conn->state == CONN_ABANDONED);
    LIST_REMOVE(conn, link);
    conn->state = CONN_CONNECTING;
    conn_bind(conn, call);
}

static bool start_tls(struct client_conn *conn, const union addr_socket *server)
{
    const struct http_client *c = conn->client;
    const struct addr *to = &conn->peer->addr;

    if (conn->peer->is_encrypted)
        return tls_connect_node(&conn->sock, server);
    if (c->foreign_host == NULL)
        return tls_connect(&conn->sock, tls_use_towards(to->role), addr_name(to));
    return c->foreign_tls == NULL || tls_connect_foreign(&conn->sock, c->foreign_tls, addr_name(to));
}

static int connect_to(struct client_conn *conn, const union addr_socket *to)
{
    bool is_foreign = conn->client->foreign_host != NULL;
    int fd = is_foreign ? sock_connect_foreign(&to->any, addr_socket_len(to)) : sock_connect(&to->any, addr_socket_len(to));
    if (fd == -1)
        return DFS_EUNAVAILABLE;
    sock_init(&conn->sock, loop_base(conn->client->o.loop), fd, on_recv, on_send, conn);
    if (!start_tls(conn, to))
        return DFS_ENOMEM;
    return sock_wait_send(&conn->sock, true) ? 0 : DFS_ENOMEM;
}

/* Begins to connect to the next address that takes it; an attempt before is given up. */
static int conn_connect(struct client_conn *conn)
{
    int rc = DFS_EUNAVAILABLE;
    while (rc != 0 && conn->tried < conn->peer->to.count) {
        end_watch(conn);
        sock_close(&conn->sock, false);
        conn->tried++;
        conn->attempt_ms = loop_now_ms(conn->client->o.loop);
        rc = connect_to(conn, &conn->peer->to.v[conn_address(conn)]);
    }
    return rc;
}

void client_conn_open(struct client_peer *peer, struct http_call *call)
{
    struct http_client *c = peer->client;
    struct client_conn *conn = peer->is_local ? open_local(peer) : call->multiplex && !call->fresh ? open_channel(peer) : NULL;
    int rc;

    if (conn != NULL) {
        conn_bind(conn, call);
        conn_begin(conn);
        return;
    }
    if (peer->is_local || (conn = conn_alloc(c)) == NULL) {
        client_call_fail_later(call, peer->is_local ? DFS_EUNAVAILABLE : DFS_ENOMEM);
        return;
    }
    conn->peer = peer;
    conn->first = peer->to.first;
    peer->is_unreached = true;
    peer->is_tls_rejected = false;
    c->stats.connects++;
    rc = conn_connect(conn);
    if (rc != 0) {
        sock_close(&conn->sock, false);
        conn_recycle(conn);
        client_call_fail_later(call, rc);
        return;
    }
    conn->state = CONN_CONNECTING;
    conn->in_handshake = conn->sock.layer != NULL;
    peer->handshakes += conn->in_handshake;
    all_add(conn);
    conn_bind(conn, call);
    wheel_set(&c->wheel, &conn->timeout, c->o.connect_timeout_ms);
}

/* The address at hand does not answer: the next one, if there is one. */
static void conn_connect_next(struct client_conn *conn)
{
    int rc = conn_connect(conn);
    if (rc != 0)
        client_conn_fail(conn, rc);
    else
        wheel_set(&conn->client->wheel, &conn->timeout, conn->client->o.connect_timeout_ms);
}

/* A host outside the cluster gets no grace, because it could extend any deadline by that. */
static void note_reached(struct client_conn *conn)
{
    uint64_t now_ms = loop_now_ms(conn->client->o.loop);

    conn->peer->is_unreached = false;
    end_handshake(conn);
    end_watch(conn);
    if (conn->sock.layer != NULL && conn->client->foreign_host == NULL)
        grace_note(&conn->peer->grace, &grace_for_handshakes, now_ms - conn->attempt_ms, now_ms);
}

static void conn_connected(struct client_conn *conn)
{
    int error = sock_connect_error(&conn->sock);

    if (error != 0) {
        conn->peer->is_tls_rejected = error == EPROTO;
        conn_connect_next(conn);
        return;
    }
    conn->peer->to.first = conn_address(conn);
    note_reached(conn);
    wheel_cancel(&conn->client->wheel, &conn->timeout);
    sock_wait_send(&conn->sock, false);
    if (!sock_wait_recv(&conn->sock, true)) {
        client_conn_fail(conn, DFS_ENOMEM);
        return;
    }
    conn_begin(conn);
}

static void end_abandoned_handshake(struct client_conn *conn)
{
    sock_wait_send(&conn->sock, false);
    if (sock_connect_error(&conn->sock) != 0 || !sock_wait_recv(&conn->sock, true)) {
        client_conn_close(conn);
        return;
    }
    note_reached(conn);
    LIST_REMOVE(conn, link);
    client_conn_idle(conn);
}

/* A host that is heard on a slow link is up.  The link has dropped the SYN, which TCP repeats only after a second. */
static void check_attempt(struct client_conn *conn)
{
    struct http_client *c = conn->client;
    uint64_t now_ms = loop_now_ms(c->o.loop);
    uint64_t heard_ms = slow_links_heard_ms(&conn->peer->to.v[conn_address(conn)].any);
    uint64_t due_ms = client_transit_excused_until_ms(conn->attempt_ms, heard_ms) + c->o.connect_timeout_ms;

    conn->peer->ignores_syn = heard_ms <= conn->attempt_ms || due_ms <= now_ms;
    if (conn->peer->ignores_syn)
        conn_connect_next(conn);
    else
        wheel_set(&c->wheel, &conn->timeout, due_ms - now_ms);
}

/* Watches a connection that awaits a response or the end of its handshake.  An abandoned one has no call. */
static void check_acks(struct client_conn *conn)
{
    const struct sock *tcp = mux_carrier(&conn->sock);
    struct client_peer *peer = conn->peer;
    struct http_call *call = conn->call;
    bool may_repeat = conn->in_handshake || (conn->used && !conn->answer_begun);
    enum ack_state state = sock_acks(tcp).is_awaited ? ACKS_AWAITED : ACKS_COMPLETE;

    if (has_worked(conn))
        state = ack_watch_look(&conn->acks, tcp, conn_peer(conn), loop_now_ms(conn->client->o.loop));
    if (state == ACKS_LOST) {
        client_conn_close(conn);
        if (call != NULL)
            client_call_lost(call, may_repeat, DFS_ETIMEOUT);
        else
            client_peer_dispatch(peer);
        return;
    }
    if (state == ACKS_COMPLETE && !conn->is_probing) {
        mux_set_probing(&conn->sock, true);
        conn->is_probing = true;
    }
    wheel_set(&conn->client->wheel, &conn->timeout, state == ACKS_AWAITED ? ACK_WATCH_PERIOD_MS : ACK_WATCH_FIRST_MS);
}

static void on_timeout(struct wheel_node *node)
{
    struct client_conn *conn = CONTAINER_OF(node, struct client_conn, timeout);
    switch (conn->state) {
    case CONN_IDLE:
        client_conn_close(conn);
        break;
    case CONN_CONNECTING:
        if (tls_is_under_way(&conn->sock))
            check_acks(conn);
        else
            check_attempt(conn);
        break;
    case CONN_ABANDONED:
    case CONN_BUSY:
        check_acks(conn);
        break;
    }
}

void client_conn_resume(struct client_conn *conn)
{
    conn->resume_seen = true;
    if (!conn->paused)
        return;
    conn->paused = false;
    conn->resumed = true;
    client_silence_restart(conn->call);
    /* Should the wait fail, the call's timeout ends it. */
    sock_wait_recv(&conn->sock, true);
    sock_recv_soon(&conn->sock);
}

static void run_step(struct client_conn *conn, void (*step)(struct client_conn *conn))
{
    conn->depth++;
    step(conn);
    if (--conn->depth == 0 && conn->dead) /* NOLINT(clang-analyzer-unix.Malloc): depth has kept it */
        conn_recycle(conn);
}

static void on_recv(evutil_socket_t, short, void *arg)
{
    struct client_conn *conn = arg;
    /* With TLS, an event may follow the read that has completed a response. */
    if (conn->state == CONN_IDLE && sock_peek(&conn->sock) == -1 && errno == EAGAIN)
        return;
    /* An idle one was closed by the peer, or has bytes that nobody asked for. */
    run_step(conn, conn->state == CONN_IDLE ? client_conn_close : client_answer_readable);
}

static void on_send(evutil_socket_t, short, void *arg)
{
    struct client_conn *conn = arg;
    struct client_peer *peer = conn->peer;
    bool was_in_handshake = conn->in_handshake;
    peer->ignores_syn &= !was_in_handshake;
    if (conn->state == CONN_ABANDONED)
        run_step(conn, end_abandoned_handshake);
    else if (conn->state != CONN_IDLE)
        run_step(conn, conn->state == CONN_CONNECTING ? conn_connected : conn_send);
    if (was_in_handshake)
        client_peer_dispatch(peer);
}
