/* One TLS connection, as a layer of its owner's struct sock.
 *
 * The session waits on the socket, drives the handshake, and wakes the owner through its events, so it never calls the owner's
 * code.  OpenSSL's error queue is empty between calls, as SSL_get_error() requires: the code that sees a failure empties it.
 *
 * A server runs handshake steps on other threads (handshake_slots.h).  While `step_submitted`, the loop does not touch ssl,
 * context, outcome or the wire's bytes, and a broken or closed session keeps them and its descriptor until the step returns. */
#include "net/tls/tls.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/bytes.h"
#include "needle/check.h"
#include "net/keyring.h"
#include "net/local_peer.h"
#include "net/slow_links.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/tls/cluster_ca.h"
#include "net/tls/cluster_psk.h"
#include "net/tls/context.h"
#include "net/tls/encryption.h"
#include "net/tls/handshake_slots.h"
#include "net/tls/psk.h"
#include "net/tls/self_connections.h"
#include "net/tls/setup.h"
#include "net/tls/wire.h"

#define RECORD_BYTES ((size_t)SSL3_RT_MAX_PLAIN_LENGTH)
#define SEND_BYTES_MAX (16 * RECORD_BYTES) /* of one call */
#define SPARE_RECEIVES 2u                  /* of one call, beyond those that its bytes need */
#define LARGE_HELD_MAX 32u                 /* with this many multi-record writes held in the process, records are sent singly */
#define HANDSHAKE_MS 10000u
#define FAIR_MS        2000u /* how long a client may keep us waiting on a contended slot */
#define LOG_EVERY_MS 5000u
#define SECOND_KEY_MS 3000u /* how long a caller uses a connection for which the server lacked its first cluster key */
#define SLOW_RECORD_MS 50u  /* a record that takes longer to arrive is part of a slow transfer */

enum phase {
    AWAITING_WIRE, /* waiting for the client's first byte or for connect(); no OpenSSL memory yet */
    HANDSHAKING,
    OPEN,
    BROKEN,
};

enum direction { IN, OUT };

/* A write that OpenSSL has begun and that the socket accepted only in part.  Its bytes count as sent only once all are accepted,
 * so a close loses nothing: the owner offers them again. */
struct held_write {
    size_t n, counted;
    bool encrypted;
    char bytes[];
};

/* The result of an OpenSSL call. */
struct outcome {
    int error;            /* 0, EAGAIN, or the errno that breaks the session */
    enum direction needs; /* with EAGAIN: what to wait for before retrying */
};

struct session {
    struct sock_layer layer;
    struct sock *owner; /* NULL: the owner has closed it */
    struct tls_wire wire;
    struct event timer; /* before OPEN, the timeout; then it wakes the owner for buffered data, or times an incomplete record */
    struct handshake_slot handshake_slot;
    struct self_connection offer;
    struct work step;
    struct outcome outcome; /* of the step */
    atomic_bool cancelled;  /* skip the step if it has not begun */
    struct tls_context *context;
    SSL *ssl;
    struct psk_exchange *psk; /* or NULL */
    struct held_write *held;
    uint64_t deadline_ms;
    uint64_t partial_ms;                     /* when bytes last arrived for a record that is still incomplete, or 0 */
    uint64_t client_turn_ms, client_took_ms; /* when the current wait for the client began; the sum of earlier waits */
    uint32_t key_generation;                 /* keyring_generation() when its cluster key was last looked up */
    bool has_first_key;                      /* the result */
    enum tls_use use;                        /* TLS_NEVER: the context is a foreign one */
    enum phase phase;
    enum direction handshake_needs, recv_needs, send_needs;
    int error;     /* BROKEN: the errno of every call */
    bool buffered; /* a receive may have a result although the socket is empty */
    bool is_to_self; /* both ends are in this process, so nothing is encrypted after the handshake */
    bool server, step_submitted, certified, has_proved_key, sent_close_notify;
    char host[]; /* for a client: the server's name */
};

static atomic_uint large_held;
static atomic_bool has_called_node;

static struct session *session_of(struct sock_layer *layer)
{
    return CONTAINER_OF(layer, struct session, layer);
}

static int fail(int err)
{
    errno = err;
    return -1;
}

/* ---- waiting ---- */

static bool set_timer(struct session *s, uint64_t ms)
{
    struct timeval in = {(time_t)(ms / 1000), (suseconds_t)(ms % 1000 * 1000)};
    return event_add(&s->timer, &in) == 0;
}

static bool waits_for(const struct session *s, enum direction d)
{
    if (s->phase == OPEN)
        return (s->owner->waits_recv && s->recv_needs == d) || (s->owner->waits_send && s->send_needs == d);
    return s->phase < OPEN && !s->step_submitted && s->handshake_needs == d;
}

static bool has_pending_event(const struct session *s)
{
    return s->phase == BROKEN ? s->owner->waits_recv || s->owner->waits_send : s->buffered && s->owner->waits_recv;
}

/* Wakeups use the timer, not an active event, so that the loop's other sockets are served first. */
static bool set_waits(struct sock_layer *layer)
{
    struct session *s = session_of(layer);
    return sock_wait_recv(&s->wire.sock, waits_for(s, IN)) && sock_wait_send(&s->wire.sock, waits_for(s, OUT)) &&
           (!has_pending_event(s) || set_timer(s, 0));
}

static void wake_owner(struct session *s, bool recv, bool send)
{
    if (recv && s->owner->waits_recv)
        event_active(&s->owner->recv_event, EV_READ, 0);
    if (send && s->owner->waits_send)
        event_active(&s->owner->send_event, EV_WRITE, 0);
}

/* ---- failing ---- */

static void release_ssl(struct session *s)
{
    SSL_free(s->ssl);
    s->ssl = NULL;
    ERR_clear_error();
    handshake_slot_release(&s->handshake_slot);
}

static void set_broken(struct session *s, int err)
{
    if (s->phase == HANDSHAKING)
        tls_count_handshake(TLS_FAILED);
    (void)self_connection_withdraw(&s->offer);
    s->phase = BROKEN;
    s->error = err;
    s->cancelled = true;
    s->step_submitted = s->step_submitted && !handshake_slot_cancel(&s->handshake_slot);
    if (!s->step_submitted)
        release_ssl(s);
}

static void release_held(struct session *s)
{
    if (s->held != NULL && s->held->n > RECORD_BYTES)
        large_held--;
    free(s->held);
    s->held = NULL;
}

static void session_free(struct session *s, bool reset)
{
    tls_context_put(s->context);
    tls_wire_close(&s->wire, reset);
    release_held(s);
    free(s->psk);
    free(s);
}

static void keep_waiting(struct session *s)
{
    if (set_waits(&s->layer))
        return;
    set_broken(s, ENOMEM);
    wake_owner(s, true, true);
}

static thread_local enum tls_fault last_fault;
static thread_local char last_host[ADDR_TEXT_MAX];

bool tls_take_expiry(const char *host, uint64_t *at_s)
{
    if (last_fault != TLS_FAULT_EXPIRED || strcmp(last_host, host) != 0)
        return false;
    last_host[0] = '\0';
    *at_s = tls_last_expiry_s();
    return true;
}

enum tls_fault tls_last_fault(void)
{
    return last_fault;
}

static enum tls_fault fault_of(const struct session *s, int reason)
{
    if (reason == SSL_R_WRONG_VERSION_NUMBER || reason == SSL_R_HTTP_REQUEST)
        return TLS_FAULT_PLAIN_PEER;
    if (reason != SSL_R_CERTIFICATE_VERIFY_FAILED)
        return TLS_FAULT_OTHER;
    switch (SSL_get_verify_result(s->ssl)) {
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE: /* a trusted CA has the same name as its own */
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
        return TLS_FAULT_UNKNOWN_CA;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        return TLS_FAULT_OTHER_HOST;
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return TLS_FAULT_EXPIRED;
    default:
        return TLS_FAULT_OTHER;
    }
}

static const char other_key_text[] = "it has another cluster key";

static const char *failure_text(const struct session *s, int reason)
{
    if (fault_of(s, reason) == TLS_FAULT_PLAIN_PEER)
        return "it does not use TLS";
    if (s->psk != NULL && s->phase != OPEN && (!s->server || s->psk->is_offered) && psk_lacks_suite(s->ssl))
        return "openssl.cnf or [tls] on one side allows neither TLS_AES_128_GCM_SHA256 nor TLS_CHACHA20_POLY1305_SHA256";
    if (s->psk != NULL && s->psk->is_of_node && s->phase != OPEN)
        return s->server && !s->psk->is_offered ? "this port has no certificate: use http://" : other_key_text;
    if (s->psk != NULL && s->psk->is_offered && s->phase != OPEN)
        return "its key is wrong or was removed; give it one from `dfs nbd key new`";
    if (s->psk != NULL && s->server && !tls_is_on(s->use) && s->phase != OPEN)
        return "it has offered no key with TLS 1.3; give it one from `dfs nbd key new`";
    if (reason != SSL_R_CERTIFICATE_VERIFY_FAILED)
        return openssl_reason();
    long verdict = SSL_get_verify_result(s->ssl);
    if (verdict == X509_V_ERR_APPLICATION_VERIFICATION)
        return "the name in its certificate is not among allowed_commonNames";
    if (verdict == X509_V_ERR_HOSTNAME_MISMATCH)
        return "its certificate names another host";
    return X509_verify_cert_error_string(verdict);
}

/* The response states its length because closing the socket with the request unread resets the connection, and a client cannot
 * take a reset for the end of a body.  S3 clients show only an error in XML. */
static void reject_plain_http(struct session *s)
{
    static const char json[] = "{\"error\":\"this port requires TLS: use https://, or give dfs its security.toml (-security)\"}\n";
    static const char xml[] =
        "<Error><Code>InvalidRequest</Code><Message>This port requires TLS: use https://.</Message></Error>\n";
    const char *body = s->use == TLS_S3 ? xml : json;
    char response[256];
    int bytes = snprintf(response, sizeof response,
                         "HTTP/1.1 400 Bad Request\r\nContent-Type: application/%s\r\nContent-Length: %zu\r\n"
                         "Connection: close\r\nX-Content-Type-Options: nosniff\r\n\r\n%s",
                         body == xml ? "xml" : "json", strlen(body), body);

    (void)sock_send(&s->wire.sock, response, (size_t)bytes);
}

static void log_failure(struct session *s, int reason)
{
    static struct log_gate gates[TLS_USES];
    char other[SOCK_ADDRESS_TEXT_MAX];
    const char *why = failure_text(s, reason);
    uint64_t swallowed;

    last_fault = fault_of(s, reason);
    (void)snprintf(last_host, sizeof last_host, "%s", s->host);
    if (s->use == TLS_NEVER)
        s->context->failure = why;
    if (why == other_key_text)
        encryption_note_other_key(sock_other_address(&s->wire.sock, other));
    if (s->psk != NULL && !s->server && !s->psk->is_of_node) /* its owner knows better what to say */
        return;
    if (log_every(&gates[s->use], LOG_EVERY_MS, &swallowed))
        log_warning("TLS with %s %s failed: %s", s->server ? "the client" : "the server",
                    s->host[0] == '\0' ? sock_other_address(&s->wire.sock, other) : s->host, why);
    if (reason == SSL_R_HTTP_REQUEST)
        reject_plain_http(s);
}

/* Interprets the failure `rc` of an OpenSSL call on this thread. */
static struct outcome outcome_of(struct session *s, int rc)
{
    int kind = SSL_get_error(s->ssl, rc);

    if (kind == SSL_ERROR_WANT_READ || kind == SSL_ERROR_WANT_WRITE)
        return (struct outcome){EAGAIN, kind == SSL_ERROR_WANT_READ ? IN : OUT};
    if (s->wire.outage_errno != 0 && kind == SSL_ERROR_SYSCALL)
        return (struct outcome){.error = s->wire.outage_errno};
    bool rejected = kind == SSL_ERROR_SSL && !s->wire.ended;
    if (rejected)
        log_failure(s, ERR_GET_REASON(ERR_peek_last_error()));
    return (struct outcome){.error = rejected ? EPROTO : ECONNRESET};
}

static void wait_or_break(struct session *s, struct outcome o, enum direction *needs)
{
    if (o.error == EAGAIN)
        *needs = o.needs;
    else
        set_broken(s, o.error);
}

/* The return value for an owner's call that transferred n bytes. */
static ssize_t result(struct session *s, size_t n)
{
    keep_waiting(s);
    return n > 0 ? (ssize_t)n : fail(s->phase == BROKEN ? s->error : EAGAIN);
}

/* ---- the handshake ---- */

static struct tls_context *context_for(const struct session *s)
{
    if (tls_is_on(s->use))
        return tls_context_get(s->use);
    return s->use == TLS_S3 ? cluster_ca_context(s->wire.sock.fd) : tls_context_get_bare(s->server);
}

static bool make_ssl(struct session *s)
{
    if (s->context == NULL)
        s->context = context_for(s);
    s->ssl = s->context != NULL ? tls_context_session(s->context, s->server ? NULL : s->host) : NULL;
    if (s->ssl == NULL || (s->psk != NULL && !psk_attach(s->ssl, s->psk)))
        return false;
    if (s->is_to_self) /* the request may follow the last record of the handshake at once */
        SSL_set_read_ahead(s->ssl, 0);
    return tls_wire_attach(&s->wire, s->ssl, s->use == TLS_HTTP_VOLUME && !s->is_to_self && tls_kernel_has_it());
}

/* OpenSSL offers only one key, and during a rotation a server may know only the other.  It then rejects the ClientHello, and the
 * caller begins a second handshake on the same connection.  Returns whether that follows.  The alert is decrypt_error from OpenSSL
 * 4.1 on. */
static bool tries_second_key(struct session *s)
{
    struct psk_exchange *x = s->psk;
    int reason = ERR_GET_REASON(ERR_peek_last_error());

    if (x == NULL || !x->is_of_node || x->is_second_try || psk_lacks_suite(s->ssl))
        return false;
    if (s->server ? !x->is_offered || x->key.identity[0] != '\0'
                  : reason != SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE && reason != SSL_R_TLSV1_ALERT_DECRYPT_ERROR)
        return false;
    if (!s->server)
        cluster_psk_make(1, &x->key);
    x->is_second_try = true;
    SSL_free(s->ssl);
    s->ssl = NULL;
    s->outcome = (struct outcome){EAGAIN, s->server ? IN : OUT};
    return true;
}

/* Any thread. */
static void run_step(struct work *step)
{
    struct session *s = CONTAINER_OF(step, struct session, step);

    s->outcome = (struct outcome){.error = ENOMEM};
    if (!s->cancelled && (s->ssl != NULL || make_ssl(s))) {
        s->wire.receives_left = SPARE_RECEIVES;
        int rc = SSL_do_handshake(s->ssl);
        if (rc == 1 || !tries_second_key(s))
            s->outcome = rc == 1 ? (struct outcome){0} : outcome_of(s, rc);
        /* No other session is ever resumed.  A server that lacks the key may have gone on with a certificate. */
        s->has_proved_key = rc == 1 && s->psk != NULL && SSL_session_reused(s->ssl) == 1;
        if (rc == 1 && s->psk != NULL && !s->has_proved_key && !s->context->verifies)
            s->outcome.error = EPROTO;
    }
    ERR_clear_error();
}

static void set_open(struct session *s)
{
    handshake_slot_release(&s->handshake_slot);
    event_del(&s->timer);
    s->phase = OPEN;
    s->certified = s->context->verifies && SSL_get0_peer_certificate(s->ssl) != NULL;
    s->is_to_self |= self_connection_withdraw(&s->offer);
    if (s->is_to_self) {
        release_ssl(s);
        s->layer.passes_sends = true;
        tls_count_handshake(TLS_TO_SELF);
        return;
    }
    s->buffered = SSL_has_pending(s->ssl) == 1;
    s->layer.passes_sends = tls_wire_kernel_sends(s->ssl);
    tls_count_handshake(s->layer.passes_sends ? TLS_BY_KERNEL : TLS_BY_LIBRARY);
}

/* Fails a handshake that has timed out, or sets the timer for the next check.  Time spent in steps is not charged to the client. */
static void watch_time(struct session *s)
{
    uint64_t now_ms = clock_mono_ms(), left_ms = s->deadline_ms - now_ms;
    bool has_slot = s->server && s->phase == HANDSHAKING && !s->step_submitted;
    uint64_t took_ms = s->client_took_ms + now_ms - s->client_turn_ms;
    /* Adds jitter, so that clients that connected together are not all closed in one loop iteration. */
    uint64_t check_ms = (took_ms < FAIR_MS ? FAIR_MS - took_ms : FAIR_MS / 2) + rand_below(FAIR_MS / 2);

    if (now_ms >= s->deadline_ms || (has_slot && took_ms >= FAIR_MS && handshake_slot_is_contended(&s->handshake_slot)))
        set_broken(s, ETIMEDOUT);
    else if (!set_timer(s, has_slot ? min_u64(check_ms, left_ms) : left_ms))
        set_broken(s, ENOMEM);
}

static void end_step(struct session *s)
{
    s->client_turn_ms = clock_mono_ms();
    if (s->outcome.error == 0)
        set_open(s);
    else
        wait_or_break(s, s->outcome, &s->handshake_needs);
    if (s->phase == HANDSHAKING)
        watch_time(s);
}

static void on_step_done(struct work *step)
{
    struct session *s = CONTAINER_OF(step, struct session, step);

    s->step_submitted = false;
    if (s->phase == BROKEN)
        release_ssl(s);
    else
        end_step(s);
    if (s->owner != NULL)
        keep_waiting(s);
    else
        session_free(s, false);
}

static void continue_handshake(struct session *s)
{
    s->client_took_ms += clock_mono_ms() - s->client_turn_ms;
    switch (s->server ? handshake_slot_submit(&s->handshake_slot) : HANDSHAKE_RUN_HERE) {
    case HANDSHAKE_SUBMITTED:
        s->step_submitted = true;
        break;
    case HANDSHAKE_RUN_HERE:
        run_step(&s->step);
        end_step(s);
        break;
    case HANDSHAKE_REJECTED:
        set_broken(s, ECONNREFUSED);
        break;
    }
}

static void begin_handshake(struct session *s)
{
    struct sockaddr_storage client = {0};
    int err = sock_connect_error(&s->wire.sock);

    if (err == 0 && s->server && (sock_peek(&s->wire.sock) == 0 || sock_other_name(s->wire.sock.fd, &client) == -1))
        err = ECONNRESET; /* the client only probed whether the port is open */
    if (err != 0) {
        set_broken(s, err);
        return;
    }
    s->phase = HANDSHAKING;
    s->client_turn_ms = clock_mono_ms();
    s->step = (struct work){.loop = loop_current(), .run = run_step, .done = on_step_done};
    if (s->server)
        handshake_slot_init(&s->handshake_slot, &client, &s->step);
    if (s->use == TLS_HTTP_CLIENT)
        self_connection_offer(&s->offer, s->wire.sock.fd);
    else if (s->use == TLS_HTTP_VOLUME)
        s->is_to_self = self_connection_claim(s->wire.sock.fd);
    if (s->is_to_self)
        handshake_slot_exempt(&s->handshake_slot);
    if (s->use == TLS_GRPC_MASTER || s->use == TLS_GRPC_VOLUME)
        handshake_slot_set_urgent(&s->handshake_slot);
    continue_handshake(s);
}

static void on_wire(evutil_socket_t, short what, void *arg)
{
    struct session *s = arg;
    enum direction d = (what & EV_READ) != 0 ? IN : OUT;

    if (s->phase == OPEN) {
        wake_owner(s, s->recv_needs == d, s->send_needs == d);
        return;
    }
    if (s->phase == AWAITING_WIRE)
        begin_handshake(s);
    else if (s->phase == HANDSHAKING && !s->step_submitted)
        continue_handshake(s);
    keep_waiting(s);
}

/* Notes that the peer was heard in a slow transfer.  The owner sees no byte of a record before it is complete, and would take a
 * full link for a silent peer. */
static void note_slow_record(const struct session *s)
{
    struct sockaddr_storage peer;

    if (sock_other_name(s->wire.sock.fd, &peer) == 0)
        slow_links_note((struct sockaddr *)&peer, RECORD_BYTES, SLOW_RECORD_MS, s->partial_ms);
}

static void on_timer(evutil_socket_t, short, void *arg)
{
    struct session *s = arg;

    if (s->phase < OPEN)
        watch_time(s);
    else if (has_pending_event(s))
        wake_owner(s, true, s->phase == BROKEN);
    else if (s->partial_ms != 0)
        note_slow_record(s);
    keep_waiting(s);
}

static int connect_error(struct sock_layer *layer)
{
    return session_of(layer)->error;
}

/* Breaks the connection if it was made with a cluster key that this process has dropped. */
static void check_key(struct session *s)
{
    uint32_t generation = keyring_generation();

    if (s->phase != OPEN || !s->has_proved_key || !s->psk->is_of_node || s->key_generation == generation)
        return;
    int index = cluster_psk_index(bytes_str(s->psk->key.identity));
    s->key_generation = generation;
    s->has_first_key = index == 0;
    if (index < 0)
        set_broken(s, ECONNRESET);
}

/* ---- receiving ---- */

/* Starts the timer if a receive has ended inside a record.  Further bytes of the same record do not postpone it. */
static void time_partial_record(struct session *s, bool has_completed_one)
{
    bool is_partial = !s->buffered && SSL_has_pending(s->ssl) == 1;

    if (is_partial && (has_completed_one || s->partial_ms == 0 || !evtimer_pending(&s->timer, NULL)))
        (void)set_timer(s, SLOW_RECORD_MS);
    s->partial_ms = is_partial ? clock_mono_ms() : 0;
}

static ssize_t decrypt(struct session *s, char *buf, size_t n, bool peek)
{
    size_t got = 0;

    check_key(s);
    if (s->phase != OPEN)
        return result(s, 0);
    uint64_t wire_bytes = BIO_number_read(SSL_get_rbio(s->ssl));

    s->wire.receives_left = n / RECORD_BYTES + SPARE_RECEIVES;
    s->recv_needs = IN;
    s->send_needs = OUT; /* this receive may consume what a send was waiting for */
    while (s->phase == OPEN && got < n && (s->buffered || s->wire.receives_left > 0)) {
        size_t more;
        if ((peek ? SSL_peek_ex(s->ssl, buf, n, &more) : SSL_read_ex(s->ssl, buf + got, n - got, &more)) == 1) {
            got += more;
            s->buffered = SSL_has_pending(s->ssl) == 1;
            if (peek) /* another one would return the same record */
                break;
        } else if (SSL_get_error(s->ssl, 0) == SSL_ERROR_ZERO_RETURN) {
            s->buffered = true; /* like a socket at EOF, it stays readable */
            keep_waiting(s);
            return (ssize_t)got;
        } else {
            s->buffered = false;
            wait_or_break(s, outcome_of(s, 0), &s->recv_needs);
            break;
        }
    }
    if (s->phase == OPEN && BIO_number_read(SSL_get_rbio(s->ssl)) > wire_bytes)
        time_partial_record(s, got > 0);
    return result(s, got);
}

static ssize_t __attribute__((noinline)) discard(struct session *s, size_t n)
{
    char lost[RECORD_BYTES];
    return decrypt(s, lost, n < sizeof lost ? n : sizeof lost, false);
}

static ssize_t recv_unencrypted(struct sock *wire, void *buf, size_t n, int flags)
{
    if (flags == MSG_TRUNC)
        return sock_discard(wire, n);
    if (flags == MSG_PEEK)
        return sock_peek_bytes(wire, buf, n);
    return sock_recv(wire, buf, n);
}

static ssize_t session_recv(struct sock_layer *layer, void *buf, size_t n, int flags)
{
    struct session *s = session_of(layer);
    if (s->phase == OPEN && s->is_to_self)
        return recv_unencrypted(&s->wire.sock, buf, n, flags);
    return flags == MSG_TRUNC ? discard(s, n) : decrypt(s, buf, n, flags == MSG_PEEK);
}

/* ---- sending ---- */

/* Returns n contiguous bytes of the vector from `skip` on: in place if one element has them all, else copied to `room`. */
static const char *contiguous(const struct iovec *iov, size_t skip, size_t n, char *room)
{
    for (; skip >= iov->iov_len; iov++)
        skip -= iov->iov_len;
    if (iov->iov_len - skip >= n)
        return (const char *)iov->iov_base + skip;
    for (size_t got = 0; got < n; iov++, skip = 0) {
        size_t part = iov->iov_len - skip < n - got ? iov->iov_len - skip : n - got;
        if (part > 0)
            memcpy(room + got, (const char *)iov->iov_base + skip, part);
        got += part;
    }
    return room;
}

/* How many of the n bytes from `skip` on go into one write: several records only if they are contiguous. */
static size_t portion(const struct session *s, const struct iovec *iov, size_t skip, size_t n)
{
    if (s->held != NULL)
        return min_u64(min_u64(n, s->held->n - s->held->counted), RECORD_BYTES);
    if (n <= RECORD_BYTES || large_held >= LARGE_HELD_MAX)
        return min_u64(n, RECORD_BYTES);
    for (; skip >= iov->iov_len; iov++)
        skip -= iov->iov_len;
    size_t run = min_u64(iov->iov_len - skip, TLS_GATHER_BYTES);
    if (run < RECORD_BYTES)
        return RECORD_BYTES;
    return n <= run ? n : run - run % RECORD_BYTES;
}

static bool write_records(struct session *s, const char *p, size_t n, bool more)
{
    size_t written;

    s->send_needs = OUT;
    s->wire.receives_left = SPARE_RECEIVES;
    s->wire.more = more;
    bool gathers = n > RECORD_BYTES && s->held == NULL;
    int rc = gathers ? tls_wire_write_gathered(&s->wire, s->ssl, p, n) : SSL_write_ex(s->ssl, p, n, &written);
    s->wire.more = false;
    if (rc != 1)
        wait_or_break(s, outcome_of(s, rc), &s->send_needs);
    if (s->phase == OPEN && s->wire.receives_left != SPARE_RECEIVES)
        s->buffered = true;
    return rc == 1;
}

static bool send_new(struct session *s, const char *p, size_t n, bool more)
{
    bool encrypted = write_records(s, p, n, more);

    if (encrypted && tls_wire_flush(&s->wire))
        return true;
    if (s->phase != OPEN)
        return false;
    s->held = malloc(sizeof *s->held + n);
    if (s->held == NULL) {
        set_broken(s, ENOMEM);
        return false;
    }
    *s->held = (struct held_write){.n = n, .encrypted = encrypted};
    large_held += n > RECORD_BYTES;
    memcpy(s->held->bytes, p, n);
    return false;
}

/* OpenSSL requires a retry with the same arguments, while the owner may offer the bytes in different portions. */
static bool send_held(struct session *s, const char *p, size_t n)
{
    struct held_write *h = s->held;

    if (memcmp(h->bytes + h->counted, p, n) != 0) {
        set_broken(s, EPROTO);
        return false;
    }
    h->encrypted = h->encrypted || write_records(s, h->bytes, h->n, false);
    if (!h->encrypted || !tls_wire_flush(&s->wire))
        return false;
    h->counted += n;
    if (h->counted == h->n)
        release_held(s);
    return true;
}

static ssize_t session_sendv(struct sock_layer *layer, const struct iovec *iov, size_t count, bool more)
{
    struct session *s = session_of(layer);
    char room[RECORD_BYTES];
    size_t total = 0, done = 0;

    for (size_t i = 0; i < count; i++)
        total += iov[i].iov_len;
    if (total == 0)
        return 0;
    total = total < SEND_BYTES_MAX ? total : SEND_BYTES_MAX;
    check_key(s);
    while (s->phase == OPEN && done < total) {
        size_t n = portion(s, iov, done, total - done);
        const char *p = contiguous(iov, done, n, room);
        if (!(s->held != NULL ? send_held(s, p, n) : send_new(s, p, n, more || done + n < total)))
            break;
        if (s->wire.send_errno != 0)
            return fail(s->wire.send_errno);
        done += n;
    }
    return result(s, done);
}

/* ---- beginning and ending ---- */

/* Sent once, without waiting.  If the socket is full, the peer sees only the TCP close. */
static int send_close_notify(struct sock_layer *layer)
{
    struct session *s = session_of(layer);

    if (s->phase != OPEN)
        return fail(ENOTCONN);
    if (!s->is_to_self && !s->sent_close_notify && s->held == NULL && SSL_shutdown(s->ssl) < 0)
        ERR_clear_error();
    s->sent_close_notify = true;
    return 0;
}

static void session_close(struct sock_layer *layer, bool reset)
{
    struct session *s = session_of(layer);

    if (!reset)
        (void)send_close_notify(layer);
    set_broken(s, EBADF);
    event_del(&s->timer);
    s->owner = NULL;
    if (!s->step_submitted)
        session_free(s, reset);
}

static void session_moved(struct sock_layer *layer, struct sock *to)
{
    session_of(layer)->owner = to;
}

static void session_change_base(struct sock_layer *layer, struct event_base *base)
{
    struct session *s = session_of(layer);

    CHECK(s->phase >= OPEN && !s->step_submitted && s->use != TLS_NEVER);
    event_del(&s->timer);
    event_assign(&s->timer, base, -1, 0, on_timer, s);
    sock_change_base(&s->wire.sock, base);
}

static bool session_new(struct sock *owner, enum tls_use use, bool server, const char *host)
{
    static const struct sock_layer_ops ops = {set_waits,         connect_error, session_recv,  session_sendv,
                                              send_close_notify, session_close, session_moved, session_change_base};
    struct event_base *base = event_get_base(&owner->recv_event);
    size_t host_bytes = strlen(host) + 1;
    struct session *s = malloc(sizeof *s + host_bytes);

    if (s == NULL)
        return false;
    *s = (struct session){
        .layer.ops = &ops, .owner = owner, .use = use, .server = server, .deadline_ms = clock_mono_ms() + HANDSHAKE_MS,
        .handshake_needs = server ? IN : OUT, .recv_needs = IN, .send_needs = OUT,
    };
    memcpy(s->host, host, host_bytes);
    sock_init(&s->wire.sock, base, owner->fd, on_wire, on_wire, s);
    event_assign(&s->timer, base, -1, 0, on_timer, s);
    owner->layer = &s->layer;
    return set_timer(s, HANDSHAKE_MS) && set_waits(&s->layer);
}

bool tls_accept(struct sock *s, enum tls_use use)
{
    return !tls_is_on(use) || session_new(s, use, true, "");
}

bool tls_detect(struct sock *s, enum tls_use use)
{
    uint8_t first = 0;

    if (s->layer != NULL || use == TLS_NEVER || (use == TLS_S3 ? !cluster_ca_is_known() : keyring_count() == 0))
        return true;
    if (sock_peek_bytes(s, &first, 1) == -1)
        return false;
    if (first != SSL3_RT_HANDSHAKE)
        return true;
    bool waits = s->waits_recv;
    if (sock_wait_recv(s, false) && (use == TLS_S3 ? session_new(s, use, true, "") : tls_accept_psk(s, use, cluster_psk_find)) &&
        sock_wait_recv(s, waits))
        return true;
    errno = ENOMEM;
    return false;
}

bool tls_connect(struct sock *s, enum tls_use use, const char *host)
{
    return !tls_is_on(use) || session_new(s, use, false, host);
}

bool tls_connect_foreign(struct sock *s, struct tls_context *context, const char *host)
{
    if (!session_new(s, TLS_NEVER, false, host))
        return false;
    context->users++;
    session_of(s->layer)->context = context;
    return true;
}

static bool set_psk(struct sock *s, struct psk_exchange exchange)
{
    struct psk_exchange *x = session_of(s->layer)->psk = malloc(sizeof *x);

    if (x != NULL)
        *x = exchange;
    return x != NULL;
}

bool tls_accept_psk(struct sock *s, enum tls_use use, tls_psk_finder *find)
{
    return session_new(s, use, true, "") && set_psk(s, (struct psk_exchange){.find = find, .is_of_node = find == cluster_psk_find});
}

bool tls_connect_psk(struct sock *s, struct tls_context *context, const struct tls_psk *key)
{
    return tls_connect_foreign(s, context, "") && set_psk(s, (struct psk_exchange){.key = *key});
}

bool tls_connect_node(struct sock *s, const union addr_socket *to)
{
    struct psk_exchange x = {.is_of_node = true};

    if (peer_is_on_this_machine(s->fd, &to->any))
        return true;
    has_called_node = true;
    cluster_psk_make(0, &x.key);
    return session_new(s, TLS_KEY_CLIENT, false, "") && set_psk(s, x);
}

bool tls_is_likely_towards(enum addr_role role)
{
    return tls_use_towards(role) != TLS_NEVER || has_called_node;
}

/* The session of an open connection that was made with a cluster key which this process still has, or NULL. */
static const struct session *session_with_cluster_key(const struct sock *s)
{
    struct session *session = s->layer != NULL ? session_of(s->layer) : NULL;

    if (session == NULL || session->phase != OPEN || !session->has_proved_key || !session->psk->is_of_node)
        return NULL;
    check_key(session);
    if (session->phase == OPEN)
        return session;
    keep_waiting(session);
    return NULL;
}

bool tls_is_outdated(const struct sock *s)
{
    const struct session *session = session_with_cluster_key(s);

    if (session == NULL)
        return s->layer != NULL && session_of(s->layer)->phase == BROKEN;
    uint64_t age_ms = clock_mono_ms() + HANDSHAKE_MS - session->deadline_ms;
    return !session->has_first_key && (!session->psk->is_second_try || age_ms >= SECOND_KEY_MS);
}

const char *tls_psk_identity(const struct sock *s)
{
    const struct session *session = s->layer != NULL ? session_of(s->layer) : NULL;

    return session != NULL && !session->step_submitted && session->has_proved_key ? session->psk->key.identity : NULL;
}

bool tls_is_under_way(const struct sock *s)
{
    return s->layer != NULL && session_of(s->layer)->phase != AWAITING_WIRE;
}

bool tls_is_certified(const struct sock *s)
{
    return s->layer != NULL && s->fd != SOCK_NO_DESCRIPTOR && session_of(s->layer)->certified;
}
