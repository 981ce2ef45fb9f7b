/* Calls, addresses, and who waits for whom. */
#include "net/http/http_client_internal.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_client_tls.h"
#include "net/http/http_local.h"
#include "net/http/http_retry.h"
#include "net/load/tenant.h"
#include "net/sys/cpu_shortage.h"
#include "net/sys/memory.h"
#include "net/sys/sock_source.h"
#include "net/text/ascii.h"
#include "net/tls/encryption.h"
#include "net/tls/tls.h"

#define OFFER_WAIT_MS  250u  /* the response that accepts an offer may wait for a disk */
#define OFFER_EVERY_MS 5000u /* a server that is down, or does not multiplex, delays calls only this often */

/* ---- lists of calls ---- */

static struct fair_queue *line_of(const struct http_call *call)
{
    return call->lacks_slot ? &call->peer->slot_line : call->is_parked ? &call->peer->parked : &call->peer->line;
}

static void insert_urgent(struct client_peer *peer, struct http_call *call)
{
    struct http_call *next = TAILQ_FIRST(&peer->front);

    while (next != NULL && next->is_urgent)
        next = TAILQ_NEXT(next, link);
    if (next == NULL)
        TAILQ_INSERT_TAIL(&peer->front, call, link);
    else
        TAILQ_INSERT_BEFORE(next, call, link);
}

static void line_push(struct client_peer *peer, struct http_call *call)
{
    call->state = CALL_IN_LINE;
    if (call->is_urgent)
        insert_urgent(peer, call);
    else
        fair_queue_add(line_of(call), &call->ticket);
    peer->client->waiting++;
}

/* Back to where it was. */
static void line_push_front(struct client_peer *peer, struct http_call *call)
{
    call->state = CALL_IN_LINE;
    TAILQ_INSERT_HEAD(&peer->front, call, link);
    peer->client->waiting++;
}

static void line_remove(struct http_call *call)
{
    if (call->ticket.state == FAIR_IDLE)
        TAILQ_REMOVE(&call->peer->front, call, link);
    else
        fair_queue_remove(line_of(call), &call->ticket);
    call->client->waiting--;
}

/* The same when its turn has come, which its tenant is charged for.  Only the order is used, so no time is needed. */
static void line_take(struct http_call *call)
{
    if (call->ticket.state == FAIR_WAITING)
        fair_queue_start(line_of(call), &call->ticket, 0);
    line_remove(call);
}

static struct http_call *next_in_turn(const struct fair_queue *line)
{
    struct fair_ticket *t = fair_queue_peek(line, 0);

    return t != NULL ? CONTAINER_OF(t, struct http_call, ticket) : NULL;
}

/* The call that gets the next connection, or NULL. */
static struct http_call *line_first(const struct client_peer *peer)
{
    return TAILQ_EMPTY(&peer->front) ? next_in_turn(&peer->line) : TAILQ_FIRST(&peer->front);
}

/* Those in line come first: a call that is started while one ends must not overtake them. */
static bool must_queue(const struct http_call *call)
{
    const struct http_call *first = line_first(call->peer);

    return call->lacks_slot || (first != NULL && (first->is_urgent || !call->is_urgent));
}

/* ---- slots for large calls ---- */

static void claim_slot(struct http_call *call, const struct http_call_request *req)
{
    bool is_large = !call->is_urgent && (req->has_large_response || call->send_bytes >= HTTP_LARGE_CALL_BYTES);

    call->has_slot = is_large && call->peer->large_calls < call->client->o.max_per_address;
    call->lacks_slot = is_large && !call->has_slot;
    call->peer->large_calls += call->has_slot;
}

/* The call whose turn it is goes on to the line. */
static void release_slot(struct http_call *call)
{
    struct client_peer *peer = call->peer;
    struct http_call *next = next_in_turn(&peer->slot_line);

    if (!call->has_slot)
        return;
    call->has_slot = false;
    if (next == NULL) {
        peer->large_calls--;
        return;
    }
    line_take(next);
    next->lacks_slot = false;
    next->has_slot = true;
    line_push(peer, next);
}

/* ---- memory of calls ---- */

static void on_deadline(struct wheel_node *node);
static void on_again(struct wheel_node *node);

static struct http_call *call_alloc(struct http_client *c)
{
    struct http_call *call = TAILQ_FIRST(&c->free_calls);
    if (call != NULL) {
        TAILQ_REMOVE(&c->free_calls, call, link);
        c->free_call_count--;
        return call;
    }
    call = calloc(1, sizeof *call);
    if (call != NULL) {
        call->client = c;
        call->deadline.fn = on_deadline;
        call->again.fn = on_again;
    }
    return call;
}

static void call_destroy(struct http_call *call)
{
    free(call->text);
    free(call);
}

static void call_free(struct http_call *call)
{
    struct http_client *c = call->client;
    if (call->pieces != call->inline_pieces)
        free(call->pieces);
    call->pieces = NULL;
    call->state = CALL_FREE;
    if (call->text_cap > CLIENT_KEPT_TEXT_BYTES) {
        free(call->text);
        call->text = NULL;
        call->text_cap = 0;
    }
    if (c->free_call_count == CLIENT_FREE_CALLS_MAX) {
        call_destroy(call);
        return;
    }
    TAILQ_INSERT_HEAD(&c->free_calls, call, link);
    c->free_call_count++;
}

/* ---- ends of calls ---- */

void client_call_finish(struct http_call *call, int rc)
{
    CHECK(call->conn == NULL);
    if (call->peer->offer == call)
        call->peer->offer = NULL;
    wheel_cancel(&call->client->wheel, &call->deadline);
    client_silence_stop(call);
    release_slot(call);
    call->state = CALL_FREE; /* a cancel from inside on_done is a bug and found */
    call->ops->on_done(call->arg, call, rc, call->status);
    call_free(call);
}

static void on_failed_timer(void *arg)
{
    struct http_client *c = arg;
    uint32_t n = 0;
    /* As many as are here now: a call that on_done starts and that fails at once comes with the next step. */
    for (const struct http_call *call = TAILQ_FIRST(&c->failed_calls); call != NULL; call = TAILQ_NEXT(call, link))
        n++;
    while (n-- > 0 && !TAILQ_EMPTY(&c->failed_calls))
        /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): the last one has left the list */
        client_call_end(TAILQ_FIRST(&c->failed_calls), TAILQ_FIRST(&c->failed_calls)->rc);
    if (!TAILQ_EMPTY(&c->failed_calls) && !loop_timer_pending(&c->failed_timer))
        loop_timer_set(&c->failed_timer, 0);
}

void client_call_fail_later(struct http_call *call, int rc)
{
    struct http_client *c = call->client;
    CHECK(call->conn == NULL);
    call->state = CALL_FAILED;
    call->rc = rc;
    TAILQ_INSERT_TAIL(&c->failed_calls, call, link);
    if (!loop_timer_pending(&c->failed_timer))
        loop_timer_set(&c->failed_timer, 0);
}

/* Takes a call out of wherever it is.  A connection that has sent it is closed: its answer must not meet another call. */
static void call_detach(struct http_call *call)
{
    struct http_client *c = call->client;
    switch (call->state) {
    case CALL_IN_LINE:
        line_remove(call);
        break;
    case CALL_FAILED:
        TAILQ_REMOVE(&c->failed_calls, call, link);
        break;
    case CALL_ON_CONN:
        client_conn_abandon(call->conn);
        break;
    case CALL_WAITING:
        wheel_cancel(&c->wheel, &call->again);
        TAILQ_REMOVE(&c->waiting_calls, call, link);
        break;
    case CALL_OFFLOADED:
        client_offload_detach(call);
        break;
    case CALL_FREE:
        CHECK(!"a call that was freed");
    }
}

static void on_late_response(void *, struct http_call *call, int, int)
{
    call->peer->late_conns--;
}

/* A late server is probably busy, and a new handshake would make it later.  Writes are reset all the same, or they could overtake
 * later ones.  So are the reads of blobs, which an overloaded disk then skips. */
static bool keeps_late_conn(const struct http_call *call)
{
    const struct client_peer *peer = call->peer;

    if (call->state != CALL_ON_CONN || call->ops->on_done == on_late_response || !call->is_query)
        return false;
    return !mux_is_channel(&call->conn->sock) && call->client->foreign_host == NULL && peer->late_conns < CLIENT_LATE_CONNS_MAX &&
           client_conn_awaits_response(call->conn);
}

/* Gives the connection of a call to another that only discards the response.  Returns false if memory runs out. */
static bool leave_to_stand_in(struct http_call *call)
{
    static const struct http_call_ops ops = {.on_done = on_late_response};
    struct client_conn *conn = call->conn;
    struct http_call *stand_in = malloc(sizeof *stand_in);

    if (stand_in == NULL)
        return false;
    *stand_in = (struct http_call){.client = call->client,
                                   .peer = call->peer,
                                   .conn = conn,
                                   .state = CALL_ON_CONN,
                                   .ops = &ops,
                                   .deadline.fn = on_deadline,
                                   .again.fn = on_again,
                                   .silence.progress_ms = call->silence.progress_ms,
                                   .method = call->method,
                                   .retried = true, /* it has no request to repeat */
                                   .asks_progress = call->asks_progress,
                                   .offers_mux = call->offers_mux};
    client_conn_detach(conn);
    conn->call = stand_in;
    if (call->peer->reserved == conn)
        call->peer->reserved = NULL;
    call->peer->late_conns++;
    http_call_set_deadline(stand_in, CLIENT_LATE_RESPONSE_MS);
    return true;
}

void client_call_end(struct http_call *call, int rc)
{
    struct client_peer *peer = call->peer;
    if (rc != DFS_ETIMEOUT || !keeps_late_conn(call) || !leave_to_stand_in(call))
        call_detach(call);
    client_call_finish(call, rc);
    client_peer_dispatch(peer);
}

static void on_deadline(struct wheel_node *node)
{
    client_call_end(CONTAINER_OF(node, struct http_call, deadline), DFS_ETIMEOUT);
}

void http_call_cancel(struct http_call *call)
{
    client_call_end(call, DFS_ECANCELLED);
}

void http_call_set_deadline(struct http_call *call, uint32_t ms)
{
    if (ms != 0)
        wheel_set(&call->client->wheel, &call->deadline, ms);
    else
        wheel_cancel(&call->client->wheel, &call->deadline);
}

void http_call_send_on(struct http_call *call)
{
    if (call->conn != NULL)
        client_conn_send_on(call->conn);
}

void http_call_resume(struct http_call *call)
{
    if (call->conn != NULL)
        client_conn_resume(call->conn);
}

/* ---- giving connections to calls ---- */

static bool may_use(const struct http_call *call, const struct client_conn *conn)
{
    return call->is_urgent || conn != call->peer->reserved;
}

/* The connection, or the next one in its list if the call may not use it.  NULL is allowed. */
static struct client_conn *skip_reserved(const struct http_call *call, struct client_conn *conn)
{
    return conn == NULL || may_use(call, conn) ? conn : LIST_NEXT(conn, link);
}

/* Whether a connection may be opened for a call, making room when an idle one stands in the way. */
static bool peer_has_room(const struct http_call *call)
{
    const struct client_peer *peer = call->peer;
    uint64_t most = peer->client->o.max_per_address;

    most += min_u64(peer->large_calls, most / CLIENT_SMALL_CALLS_PART) + peer->late_conns;
    if (peer->reserved != NULL || call->is_urgent)
        most++;
    if (peer->conns < most)
        return true;
    struct client_conn *unused = skip_reserved(call, LIST_FIRST(&peer->abandoned));

    if (unused == NULL)
        unused = skip_reserved(call, LIST_FIRST(&peer->idle));
    if (unused == NULL)
        return false;
    client_conn_close(unused);
    return true;
}

/* A call that fits on a channel takes a connection of its own only while no channel can be opened. */
static struct client_conn *find_idle(const struct http_call *call)
{
    struct client_conn *conn = call->peer->reserved;

    if (call->is_urgent && conn != NULL && conn->state == CONN_IDLE)
        return conn;
    LIST_FOREACH(conn, &call->peer->idle, link) {
        if (!may_use(call, conn))
            continue;
        if (mux_is_channel(&conn->sock) ? call->multiplex : !call->multiplex || call->peer->mux == NULL)
            return conn;
    }
    return NULL;
}

/* Ends the wait for an offer.  Where CPU time is scarce, the offer first becomes late for the length of the grace. */
static void on_offer_timeout(struct wheel_node *node)
{
    struct client_peer *peer = CONTAINER_OF(node, struct client_peer, offer_timeout);
    uint64_t grace_ms = client_peer_grace_ms(peer);

    peer->is_offer_late = peer->offer != NULL && !peer->is_offer_late && grace_ms >= CPU_SHORTAGE_GRACE_MS;
    if (peer->is_offer_late)
        wheel_set(&peer->client->wheel, node, (uint32_t)grace_ms);
    else
        peer->offer = NULL;
    client_peer_dispatch(peer);
}

/* A burst of small calls would make a TLS handshake each, for connections that close as soon as one is multiplexed.  So the first
 * call makes the offer, and the others wait for it.  Returns whether another call is making one. */
static bool make_or_find_offer(struct http_call *call)
{
    struct client_peer *peer = call->peer;
    uint64_t now_ms = loop_now_ms(call->client->o.loop);
    bool uses_tls = tls_use_towards(peer->addr.role) != TLS_NEVER || (peer->is_encrypted && tls_is_likely_towards(peer->addr.role));

    if (!call->multiplex || call->fresh || peer->mux != NULL || !uses_tls)
        return false;
    if (now_ms >= peer->next_offer_ms) {
        peer->offer = call;
        peer->is_offer_late = false;
        peer->next_offer_ms = now_ms + OFFER_EVERY_MS;
        wheel_set(&call->client->wheel, &peer->offer_timeout, OFFER_WAIT_MS);
    }
    return peer->offer != NULL && peer->offer != call;
}

/* After a connection to the host was lost, each older one would probably cost a timeout too. */
static void close_suspects(struct client_peer *peer)
{
    uint64_t lost_ms = ack_watch_lost_ms(client_peer_host(peer));

    if (lost_ms == peer->lost_ms)
        return;
    peer->lost_ms = lost_ms;
    for (struct client_conn *conn = LIST_FIRST(&peer->idle), *next; conn != NULL; conn = next) {
        next = LIST_NEXT(conn, link);
        if (conn->idle_ms <= lost_ms)
            client_conn_close(conn);
    }
    if (peer->mux != NULL)
        mux_retire_if_silent(peer->mux, lost_ms);
}

/* Returns the idle connection for the call, after retiring those whose cluster key is being replaced. */
static struct client_conn *find_current(const struct http_call *call)
{
    struct client_conn *idle;

    while ((idle = find_idle(call)) != NULL && call->peer->is_encrypted && tls_is_outdated(mux_carrier(&idle->sock)))
        client_conn_close(idle);
    return idle;
}

/* Where CPU time is scarce, here or at the peer, many handshakes at once all end late, and few are needed by then. */
static bool awaits_handshake(const struct http_call *call)
{
    bool takes_channel = call->multiplex && !call->fresh && call->peer->mux != NULL;

    return call->peer->handshakes >= CLIENT_HANDSHAKES_MAX + call->is_urgent && !takes_channel && !call->peer->ignores_syn &&
           client_peer_grace_ms(call->peer) >= CPU_SHORTAGE_GRACE_MS;
}

static bool call_place(struct http_call *call)
{
    struct client_peer *peer = call->peer;

    call->is_parked = false;
    close_suspects(peer);
    if (peer->is_encrypted && peer->mux != NULL && tls_is_outdated(mux_sock(peer->mux)))
        mux_retire_if_silent(peer->mux, UINT64_MAX);
    if (call->large_bytes != 0)
        call->multiplex = peer->mux != NULL ? call->large_bytes <= mux_request_limit(peer->mux) : call->offers_mux;
    struct client_conn *idle = call->fresh ? NULL : find_current(call);
    struct client_conn *abandoned = skip_reserved(call, LIST_FIRST(&peer->abandoned));
    bool has_offer = make_or_find_offer(call);

    if (has_offer && !peer->is_offer_late)
        return false;
    if (idle != NULL) {
        client_conn_use(idle, call);
        return true;
    }
    if (abandoned != NULL && !call->fresh && (!call->multiplex || peer->mux == NULL)) {
        client_conn_adopt(abandoned, call);
        return true;
    }
    bool must_wait = awaits_handshake(call);

    /* Even a late offer will probably make a new connection needless. */
    call->is_parked = !call->is_urgent && (has_offer || (must_wait && (call->fresh || peer->mux != NULL)));
    if (call->is_parked || must_wait || !peer_has_room(call))
        return false;
    client_conn_open(peer, call);
    return true;
}

void client_peer_dispatch(struct client_peer *peer)
{
    struct http_call *call;
    if (peer->client->closing)
        return;
    while ((call = next_in_turn(&peer->parked)) != NULL) {
        line_take(call);
        if (!call_place(call)) {
            call->is_parked = true;
            line_push(peer, call);
            break;
        }
    }
    while ((call = line_first(peer)) != NULL) {
        line_take(call);
        if (!call_place(call) && !call->is_parked) {
            line_push_front(peer, call);
            return;
        }
        if (call->is_parked)
            line_push(peer, call);
        /* It could not even begin to connect; the rest of the line goes on when it has been told, a few a step. */
        if (call->state == CALL_FAILED)
            return;
    }
}

void client_call_lost(struct http_call *call, bool conn_was_kept, int rc)
{
    bool harmless = call->method == HTTP_GET || call->method == HTTP_HEAD || !call->has_body || call->client->foreign_host != NULL;
    bool unsent = call->sent_bytes < call->send_bytes;
    struct client_peer *peer = call->peer;

    if (!conn_was_kept || call->retried || !(harmless || unsent) || call->client->closing) {
        client_call_finish(call, rc);
        client_peer_dispatch(peer);
        return;
    }
    call->retried = true;
    call->fresh = true;
    call->sent_bytes = 0;
    call->client->stats.retries++;
    /* The lost connection left room, so this finds its place. */
    if (!call_place(call))
        line_push(peer, call);
}

/* ---- waiting as told ---- */

uint64_t client_call_patience(const struct http_call *call, const struct http_head *head)
{
    uint64_t ms = call->patient && call->waits < CLIENT_WAITS_MAX ? http_retry_after_ms(head) : 0;

    if (loop_now_ms(call->client->o.loop) + ms >= call->patient_until_ms)
        return 0;
    return ms;
}

uint32_t http_call_waits(const struct http_call *call)
{
    return call->waits;
}

void client_call_wait(struct http_call *call)
{
    struct http_client *c = call->client;

    CHECK(call->conn == NULL);
    call->state = CALL_WAITING;
    client_silence_stop(call);
    if (call->challenged) {
        call->challenges++;
        client_request_prove_again(call);
    } else {
        call->waits++;
        c->stats.waits++;
    }
    TAILQ_INSERT_TAIL(&c->waiting_calls, call, link);
    wheel_set(&c->wheel, &call->again, call->wait_ms);
}

static void on_again(struct wheel_node *node)
{
    struct http_call *call = CONTAINER_OF(node, struct http_call, again);

    TAILQ_REMOVE(&call->client->waiting_calls, call, link);
    call->sent_bytes = 0;
    call->wait_ms = 0;
    call->status = 0;
    client_silence_restart(call);
    if (must_queue(call) || !call_place(call))
        line_push(call->peer, call);
}

/* ---- addresses ---- */

/* The same whatever the order of several addresses. */
static uint32_t addr_hash(const struct addr *a)
{
    uint32_t sum = a->port, h = 2166136261u;
    for (const char *p = a->host; *p != '\0'; p++) {
        if (*p == ',') {
            sum += h;
            h = 2166136261u;
        } else {
            h = (h ^ (unsigned char)*p) * 16777619u;
        }
    }
    return (sum + h) % CLIENT_PEER_BUCKETS;
}

static bool addr_same(const struct addr *a, const struct addr *b)
{
    return a->port == b->port && addr_same_host(a->host, b->host) && a->role == b->role && strcmp(a->name, b->name) == 0;
}

static int peer_new(struct http_client *c, const struct addr *addr, struct client_peer **out)
{
    struct client_peer **bucket = &c->buckets[addr_hash(addr)];

    if (c->peer_count == CLIENT_PEERS_MAX)
        return DFS_EBUSY;
    struct client_peer *peer = calloc(1, sizeof *peer);
    if (peer == NULL)
        return DFS_ENOMEM;
    peer->client = c;
    peer->offer_timeout.fn = on_offer_timeout;
    fair_queue_init(&peer->line, (struct fair_queue_options){0});
    fair_queue_init(&peer->slot_line, (struct fair_queue_options){0});
    fair_queue_init(&peer->parked, (struct fair_queue_options){0});
    TAILQ_INIT(&peer->front);
    peer->addr = *addr;
    peer->host_n = addr->role == ADDR_OF_S3 ? addr_join(bytes_str(addr_name(addr)), addr->port, peer->host_text)
                                            : addr_format(addr, peer->host_text);
    if (addr_sockets(addr, false, &peer->to) != 0)
        peer->to.count = 0;
    peer->next = *bucket;
    *bucket = peer;
    c->peer_count++;
    *out = peer;
    return 0;
}

static int peer_get(struct http_client *c, const struct addr *addr, struct client_peer **out)
{
    struct client_peer *peer = c->last_peer;
    if (peer == NULL || !addr_same(&peer->addr, addr)) {
        peer = c->buckets[addr_hash(addr)];
        while (peer != NULL && (peer->is_encrypted || peer->is_local || !addr_same(&peer->addr, addr)))
            peer = peer->next;
        int rc = peer == NULL ? peer_new(c, addr, &peer) : 0;
        if (rc != 0)
            return rc;
        c->last_peer = peer;
    }
    *out = peer;
    return 0;
}

static void adopt_sockets(struct client_peer *peer, const struct addr_sockets *to)
{
    bool is_same = peer->to.count == to->count && memcmp(peer->to.v, to->v, to->count * sizeof *to->v) == 0;

    if (!is_same) /* otherwise it knows best which address responds */
        peer->to = *to;
}

/* Replaces a resolved peer by its twin, if the cluster key is to encrypt a call to it. */
static int choose_twin(struct client_peer **peer)
{
    struct client_peer *plain = *peer;
    struct http_client *c = plain->client;

    if (c->foreign_host != NULL || c->is_keyless || !encryption_applies(&plain->addr) ||
        tls_use_towards(plain->addr.role) != TLS_NEVER || (plain->to.count == 1 && sock_is_loopback(client_peer_host(plain))))
        return 0;
    int rc = plain->encrypted == NULL ? peer_new(c, &plain->addr, &plain->encrypted) : 0;
    if (rc != 0)
        return rc;
    *peer = plain->encrypted;
    (*peer)->is_encrypted = true;
    adopt_sockets(*peer, &plain->to);
    return 0;
}

/* Replaces a resolved peer by its twin for the calls that this thread serves itself. */
static int choose_local_twin(struct client_peer **peer)
{
    struct client_peer *plain = *peer;
    int rc = plain->local == NULL ? peer_new(plain->client, &plain->addr, &plain->local) : 0;

    if (rc != 0)
        return rc;
    *peer = plain->local;
    (*peer)->is_local = true;
    adopt_sockets(*peer, &plain->to);
    return 0;
}

void http_client_set_local(struct http_client *c, struct http_local *l)
{
    c->local = l;
}

/* The twin that calls to `name` have used, if there is one. */
static int peer_in_use(struct http_client *c, const struct addr *name, struct client_peer **out)
{
    int rc = peer_get(c, name, out);

    if (rc == 0 && (*out)->encrypted != NULL && encryption_applies(name))
        *out = (*out)->encrypted;
    return rc;
}

int http_client_set_address(struct http_client *c, const struct addr *name, const struct addr *numeric)
{
    struct addr_sockets to;
    struct client_peer *peer;
    int rc = addr_sockets(numeric, false, &to);
    if (rc != 0 || (rc = peer_get(c, name, &peer)) != 0)
        return rc;
    peer->to = to;
    if (peer->encrypted != NULL)
        peer->encrypted->to = to;
    return 0;
}

int client_adopt_sockets(struct http_client *c, const struct addr *name, const struct addr_sockets *to)
{
    struct client_peer *peer;
    int rc = peer_get(c, name, &peer);

    if (rc == 0)
        adopt_sockets(peer, to);
    return rc;
}

bool http_client_is_unreached(struct http_client *c, const struct addr *name)
{
    struct client_peer *peer;

    return peer_in_use(c, name, &peer) == 0 && peer->is_unreached;
}

int http_client_socket_of(struct http_client *c, const struct addr *name, union addr_socket *out)
{
    struct client_peer *peer;
    int rc = peer_in_use(c, name, &peer);

    if (rc != 0 || peer->to.count == 0)
        return rc != 0 ? rc : DFS_ENOTFOUND;
    *out = peer->to.v[peer->to.first];
    return 0;
}

void http_client_set_keyless(struct http_client *c)
{
    c->is_keyless = true;
}

bool http_client_is_tls_rejected(struct http_client *c, const struct addr *name)
{
    struct client_peer *peer;

    return peer_in_use(c, name, &peer) == 0 && peer->is_unreached && peer->is_tls_rejected;
}

/* ---- the outside ---- */

static uint64_t patient_until_ms(const struct http_client *c, const struct http_call_request *req)
{
    uint64_t timeout_ms = max_u64(req->deadline_ms, req->silence_ms);

    return timeout_ms != 0 ? loop_now_ms(c->o.loop) + timeout_ms : UINT64_MAX;
}

static int start_offloaded(struct http_call *call, const struct http_call_request *req, struct http_call **out)
{
    int rc = client_offload_start(call, req);

    if (rc != 0) {
        call_free(call);
        return rc;
    }
    call->client->stats.calls++;
    if (out != NULL)
        *out = call;
    return 0;
}

int http_call_start(struct http_client *c, const struct http_call_request *req, struct http_call **out)
{
    struct client_peer *peer;
    int rc;

    if (c->closing)
        return DFS_ECANCELLED;
    if (!client_request_ok(req))
        return DFS_EINVAL;
    if ((rc = peer_get(c, req->addr, &peer)) != 0)
        return rc;
    if (peer->to.count == 0)
        return DFS_ENOTFOUND;
    if (c->local != NULL && req->offload == NULL && c->local->suits(req))
        rc = choose_local_twin(&peer);
    else if (!req->may_be_plain)
        rc = choose_twin(&peer);
    if (rc != 0)
        return rc;
    struct http_call *call = call_alloc(c);
    if (call == NULL)
        return DFS_ENOMEM;
    call->peer = peer;
    call->conn = NULL;
    call->ops = req->ops;
    call->arg = req->arg;
    call->method = req->method;
    call->fresh = req->fresh_connection;
    call->on_progress = req->on_progress;
    call->on_interim = req->on_interim;
    call->asks_progress = req->asks_progress;
    call->is_urgent = req->is_urgent;
    call->is_query = req->is_query || req->method == HTTP_HEAD;
    call->may_be_plain = req->may_be_plain;
    call->has_slot = call->is_parked = false;
    call->patient_until_ms = patient_until_ms(c, req);
    call->retried = false;
    call->patient = req->patient;
    call->waits = call->challenges = 0;
    call->wait_ms = 0;
    call->status = 0;
    call->sent_bytes = 0;
    call->more = req->more;
    call->room = req->room;
    if (req->offload != NULL)
        return start_offloaded(call, req, out);
    if ((rc = client_request_build(call, req)) != 0)
        goto fail;
    call->ticket.tenant = req->tenant != NULL ? tenant_id(req->tenant) : 0;
    call->ticket.cost = FAIR_SEEK_COST + call->send_bytes;
    claim_slot(call, req);
    client_silence_start(call, req);
    if (must_queue(call) || !call_place(call)) {
        if (c->waiting >= c->o.max_waiting && !call->is_urgent) {
            rc = DFS_EBUSY;
            goto fail;
        }
        line_push(peer, call);
    }
    if (req->deadline_ms != 0)
        wheel_set(&c->wheel, &call->deadline, req->deadline_ms + client_peer_grace_ms(peer));
    c->stats.calls++;
    if (out != NULL)
        *out = call;
    return 0;
fail:
    if (peer->offer == call)
        peer->offer = NULL;
    client_silence_stop(call);
    release_slot(call);
    call_free(call);
    return rc;
}

/* ---- the client ---- */

void http_client_options_init(struct http_client_options *o)
{
    *o = (struct http_client_options){
        .connect_timeout_ms = 1000,
        .max_per_address = 64,
        .max_waiting = 65536,
        .idle_timeout_ms = 20000,
        .read_bytes = 128u * 1024u,
        .stall_timeout_ms = 60000,
    };
}

int http_client_new(const struct http_client_options *o, struct http_client **out)
{
    CHECK(o->loop != NULL && o->max_per_address > 0 && o->read_bytes > 0);
    struct http_client *c = calloc(1, sizeof *c);
    if (c == NULL)
        return DFS_ENOMEM;
    c->read_buf = memory_io_buffer(o->read_bytes);
    if (c->read_buf == NULL) {
        free(c);
        return DFS_ENOMEM;
    }
    c->o = *o;
    TAILQ_INIT(&c->failed_calls);
    TAILQ_INIT(&c->waiting_calls);
    TAILQ_INIT(&c->offloaded_calls);
    TAILQ_INIT(&c->free_calls);
    wheel_init(&c->wheel, o->loop);
    loop_timer_init(&c->failed_timer, o->loop, on_failed_timer, c);
    *out = c;
    return 0;
}

struct http_client_stats http_client_stats(const struct http_client *c)
{
    struct http_client_stats s = c->stats;
    s.waiting = c->waiting;
    return s;
}

static void cancel_lines(struct client_peer *peer)
{
    while (peer->slot_line.waiting > 0)
        client_call_end(next_in_turn(&peer->slot_line), DFS_ECANCELLED); /* NOLINT(clang-analyzer-unix.Malloc): as above */
    while (peer->parked.waiting > 0)
        client_call_end(next_in_turn(&peer->parked), DFS_ECANCELLED); /* NOLINT(clang-analyzer-unix.Malloc): as above */
    while (line_first(peer) != NULL)
        client_call_end(line_first(peer), DFS_ECANCELLED); /* NOLINT(clang-analyzer-unix.Malloc): as above */
}

static void cancel_all(struct http_client *c)
{
    for (uint32_t i = 0; i < CLIENT_PEER_BUCKETS; i++)
        for (struct client_peer *peer = c->buckets[i]; peer != NULL; peer = peer->next)
            cancel_lines(peer);
    while (!TAILQ_EMPTY(&c->failed_calls))
        client_call_end(TAILQ_FIRST(&c->failed_calls), DFS_ECANCELLED);
    while (!TAILQ_EMPTY(&c->waiting_calls))
        client_call_end(TAILQ_FIRST(&c->waiting_calls), DFS_ECANCELLED);
    while (!TAILQ_EMPTY(&c->offloaded_calls))
        client_call_end(TAILQ_FIRST(&c->offloaded_calls), DFS_ECANCELLED);
    while (c->all_conns != NULL) {
        struct http_call *call = c->all_conns->call;
        if (call != NULL)
            client_call_end(call, DFS_ECANCELLED);
        else
            client_conn_close(c->all_conns);
    }
}

void http_client_stop(struct http_client *c)
{
    c->closing = true;
    cancel_all(c);
}

void http_client_free(struct http_client *c)
{
    if (c == NULL)
        return;
    http_client_stop(c);
    wheel_release(&c->wheel);
    loop_timer_release(&c->failed_timer);
    while (!TAILQ_EMPTY(&c->free_calls)) {
        struct http_call *call = TAILQ_FIRST(&c->free_calls);
        TAILQ_REMOVE(&c->free_calls, call, link);
        call_destroy(call);
    }
    while (!LIST_EMPTY(&c->free_conns)) {
        struct client_conn *conn = LIST_FIRST(&c->free_conns);
        LIST_REMOVE(conn, link);
        free(conn);
    }
    for (uint32_t i = 0; i < CLIENT_PEER_BUCKETS; i++)
        while (c->buckets[i] != NULL) {
            struct client_peer *peer = c->buckets[i];
            c->buckets[i] = peer->next;
            free(peer);
        }
    free(c->read_buf);
    free(c);
}
