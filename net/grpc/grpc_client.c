/* gRPC, client side: channels, requests, unary calls in one go. */
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/grpc_internal.h"
#include "net/keyring.h"
#include "net/sys/cpu_shortage.h"
#include "net/sys/sock.h"
#include "net/tls/encryption.h"
#include "net/version.h"

/* A caller that starts anew whenever a call fails must not turn into a storm of connects. */
#define DIAL_INTERVAL_MS 100u

struct grpc_channel {
    struct loop *loop;
    struct addr addr;
    struct addr resolved; /* addr, looked up */
    struct addr_sockets to;
    struct grpc_channel_ops ops;
    void *arg;
    struct grpc_conn *current; /* new calls go here; NULL = dial first */
    struct grpc_conn_list conns; /* current, and older ones that end their calls */
    struct grpc_memory memory;
    size_t message_bytes_max;
    uint64_t dial_ms; /* of the last attempt; 0 = none */
    enum tls_use tls, dialled_tls; /* the second is that of `current` */
    bool freed;
    char authority[ADDR_TEXT_MAX];
    char fencing_token[FENCING_TOKEN_TEXT_MAX]; /* "" = none */
    char issued_key[CLUSTER_KEY_BYTES + 1];
};

/* ---- channels ---- */

int grpc_channel_new(struct loop *loop, const struct addr *addr, const struct grpc_channel_ops *ops, void *arg,
                     struct grpc_channel **out)
{
    struct grpc_channel *ch = calloc(1, sizeof *ch);
    if (ch == NULL)
        return DFS_ENOMEM;
    struct addr numeric = *addr;
    int rc = addr_look_up(&numeric);
    if (rc == 0)
        rc = addr_sockets(&numeric, true, &ch->to);
    if (rc != 0) {
        free(ch);
        return rc;
    }
    ch->loop = loop;
    ch->addr = *addr;
    ch->resolved = numeric;
    ch->tls = TLS_GRPC_CLIENT;
    if (ops != NULL)
        ch->ops = *ops;
    ch->arg = arg;
    ch->message_bytes_max = GRPC_RESPONSE_MAX_DEFAULT;
    struct addr grpc_addr = *addr;
    grpc_addr.port = addr->grpc_port;
    addr_format(&grpc_addr, ch->authority);
    TAILQ_INIT(&ch->conns);
    *out = ch;
    return 0;
}

void grpc_channel_set_tls(struct grpc_channel *ch, enum tls_use use)
{
    ch->tls = use;
}

void grpc_channel_set_message_max(struct grpc_channel *ch, size_t bytes)
{
    ch->message_bytes_max = bytes;
}

void grpc_channel_set_fencing_token(struct grpc_channel *ch, const struct fencing_token *m)
{
    fencing_token_format(m, ch->fencing_token);
}

bool grpc_channel_is_idle(const struct grpc_channel *ch)
{
    const struct grpc_conn *conn;
    TAILQ_FOREACH(conn, &ch->conns, entry)
        if (!TAILQ_EMPTY(&conn->calls))
            return false;
    return true;
}

void grpc_channel_set_issued_key(struct grpc_channel *ch, const char *key)
{
    snprintf(ch->issued_key, sizeof ch->issued_key, "%s", key);
}

static void forget_conn(struct grpc_channel *ch, struct grpc_conn *conn)
{
    TAILQ_REMOVE(&ch->conns, conn, entry);
    conn->channel = NULL;
    conn->memory = NULL;
}

void grpc_channel_free(struct grpc_channel *ch)
{
    if (ch == NULL)
        return;
    CHECK(!ch->freed);
    ch->freed = true;
    ch->current = NULL;
    struct grpc_conn *conn;
    while ((conn = TAILQ_FIRST(&ch->conns)) != NULL) {
        forget_conn(ch, conn);
        conn_end(conn, GRPC_CANCELLED, "the channel was closed");
    }
    free(ch);
}

static enum tls_use use_for_dial(const struct grpc_channel *ch)
{
    return !tls_is_on(ch->tls) && encryption_applies(&ch->resolved) ? TLS_KEY_CLIENT : ch->tls;
}

static int dial(struct grpc_channel *ch)
{
    struct grpc_conn *conn;
    int rc = conn_new(ch->loop, false, 0, &conn);
    if (rc != 0)
        return rc;
    conn->channel = ch;
    conn->memory = &ch->memory;
    memcpy(conn->peer, ch->authority, sizeof conn->peer);
    TAILQ_INSERT_TAIL(&ch->conns, conn, entry);
    ch->current = conn;

    uint64_t now_ms = loop_now_ms(ch->loop), delay_ms = 0;
    if (ch->dial_ms != 0 && now_ms < ch->dial_ms + DIAL_INTERVAL_MS)
        delay_ms = ch->dial_ms + DIAL_INTERVAL_MS - now_ms;
    ch->dial_ms = now_ms + delay_ms;
    ch->dialled_tls = use_for_dial(ch);
    h2_set_tls(conn->h2, ch->dialled_tls, addr_name(&ch->addr));
    h2_connect(conn->h2, &ch->to, (uint32_t)delay_ms);
    return 0;
}

void client_conn_up(struct grpc_conn *conn)
{
    conn->connected = true;
    struct grpc_channel *ch = conn->channel;
    if (ch != NULL)
        ch->to.first = h2_connected_to(conn->h2);
    if (ch != NULL && ch->ops.on_up != NULL)
        ch->ops.on_up(ch->arg, ch);
}

void client_conn_down(struct grpc_conn *conn, int rc)
{
    struct grpc_channel *ch = conn->channel;
    bool was_current = ch != NULL && ch->current == conn;
    /* Calls that users start while they are told of the end are for the next connection. */
    if (was_current)
        ch->current = NULL;
    /* A port with TLS closes on a caller without it, and cannot tell it why. */
    bool may_want_tls = was_current && conn->connected && !h2_was_greeted(conn->h2) && !tls_is_on(ch->tls) && rc != DFS_ETIMEOUT;
    char why[ADDR_TEXT_MAX + 160];
    snprintf(why, sizeof why, conn->connected ? "connection to '%s' is lost: %s%s" : "cannot connect to '%s': %s%s", conn->peer,
             dfs_err_text(rc), may_want_tls ? "; if that server uses TLS, the local security.toml needs a gRPC certificate" : "");
    conn_end(conn, GRPC_UNAVAILABLE, why);
    ch = conn->channel;
    if (ch == NULL)
        return; /* freed by one of them */
    forget_conn(ch, conn);
    if (was_current && ch->ops.on_down != NULL)
        ch->ops.on_down(ch->arg, ch, rc);
}

/* ---- requests ---- */

static bool is_outdated(const struct grpc_channel *ch)
{
    const struct sock *s = h2_sock(ch->current->h2);

    if (ch->dialled_tls == use_for_dial(ch))
        return tls_is_outdated(s);
    return s->layer != NULL || !encryption_protects(s);
}

/* A connection that has had GOAWAY, or has used up its stream ids, ends its calls while new ones go to the next. */
static int usable_conn(struct grpc_channel *ch, struct grpc_conn **out)
{
    if (ch->current != NULL && !nghttp2_session_check_request_allowed(h2_session(ch->current->h2)))
        ch->current = NULL;
    if (ch->current != NULL && is_outdated(ch)) {
        if (ch->current->open_calls == 0)
            h2_fail(ch->current->h2, DFS_ECLOSED);
        ch->current = NULL;
    }
    if (ch->current != NULL && ch->current->open_calls == 0 && h2_is_suspect(ch->current->h2)) {
        h2_fail(ch->current->h2, DFS_ETIMEOUT);
        ch->current = NULL;
    }
    if (ch->current == NULL) {
        int rc = dial(ch);
        if (rc != 0)
            return rc;
    }
    *out = ch->current;
    return 0;
}

/* request: the only message that will follow, or NULL. */
static int submit(struct grpc_channel *ch, struct grpc_call *call, const struct bytes *request, uint32_t deadline_ms)
{
    static const nghttp2_data_provider provider = {.read_callback = call_fill};
    const char *scheme = tls_is_on(ch->tls) ? "https" : "http";
    char timeout[GRPC_TIMEOUT_TEXT_MAX], proof[PROOF_TEXT_MAX];
    nghttp2_nv nv[11] = {
        GRPC_NV(":method", "POST"),
        GRPC_NV_COPY(":scheme", scheme, strlen(scheme)),
        GRPC_NV_COPY(":path", call->path, strlen(call->path)),
        GRPC_NV_COPY(":authority", ch->authority, strlen(ch->authority)),
        GRPC_NV("te", "trailers"),
        GRPC_NV("content-type", "application/grpc"),
        GRPC_NV("user-agent", DFS_USER_AGENT),
    };
    size_t n = 7;
    if (deadline_ms != 0)
        nv[n++] = (nghttp2_nv)GRPC_NV_COPY("grpc-timeout", timeout, grpc_timeout_format(deadline_ms, timeout));
    if (ch->fencing_token[0] != '\0')
        nv[n++] = (nghttp2_nv)GRPC_NV_COPY("dfs-mandate", ch->fencing_token, strlen(ch->fencing_token));
    if (ch->issued_key[0] != '\0')
        nv[n++] = (nghttp2_nv)GRPC_NV_COPY(GRPC_TOLD_KEY_HEADER, ch->issued_key, strlen(ch->issued_key));
    struct proof_request q = {.method = PROOF_GRPC, .path = bytes_str(call->path)};
    size_t proof_n = encryption_allows_proof(&ch->resolved) ? proof_make(&q, &ch->resolved, ch->addr.grpc_port, request, proof) : 0;
    if (proof_n != 0)
        nv[n++] = (nghttp2_nv)GRPC_NV_COPY(PROOF_HEADER, proof, proof_n);
    int32_t id = nghttp2_submit_request(h2_session(call->conn->h2), NULL, nv, n, &provider, call);
    if (id < 0)
        return id == NGHTTP2_ERR_NOMEM ? DFS_ENOMEM : DFS_ECLOSED;
    call->stream_id = id;
    return 0;
}

/* For a call that the user never got to see. */
static void abandon(struct grpc_call *call)
{
    call->ops = NULL;
    call->unary_done = NULL;
    call_reset_stream(call, NGHTTP2_CANCEL);
    conn_close_call(call, GRPC_CANCELLED, BYTES_NONE);
}

static int start(struct grpc_channel *ch, const char *path, const struct bytes *request, uint32_t deadline_ms,
                 struct grpc_call **out)
{
    size_t path_n = strlen(path);
    if (path_n > GRPC_PATH_MAX)
        return DFS_EINVAL;
    if (ch->freed)
        return DFS_ECLOSED;
    struct grpc_conn *conn;
    int rc = usable_conn(ch, &conn);
    if (rc != 0)
        return rc;
    if (conn->open_calls >= GRPC_CHANNEL_CALLS_MAX)
        return DFS_EBUSY;
    struct grpc_call *call = conn_call_new(conn);
    if (call == NULL)
        return DFS_ENOMEM;
    memcpy(call->path, path, path_n + 1);
    grpc_reader_init(&call->reader, ch->message_bytes_max);
    if (deadline_ms != 0)
        deadline_ms = (uint32_t)min_u64((uint64_t)deadline_ms + cpu_shortage_grace_ms(), UINT32_MAX);
    rc = submit(ch, call, request, deadline_ms);
    if (rc != 0) {
        abandon(call);
        return rc;
    }
    if (deadline_ms != 0)
        conn_set_deadline(call, deadline_ms);
    h2_touch(conn->h2);
    *out = call;
    return 0;
}

int grpc_call_start(struct grpc_channel *ch, const char *path, const struct grpc_call_ops *ops, void *user,
                    uint32_t deadline_ms, struct grpc_call **out)
{
    CHECK(ops->on_message != NULL && ops->on_closed != NULL);
    struct grpc_call *call;
    int rc = start(ch, path, NULL, deadline_ms, &call);
    if (rc != 0)
        return rc;
    call->ops = ops;
    call->user = user;
    *out = call;
    return 0;
}

/* With a key the message is packed first and kept: the proof in the headers covers it, and a challenge asks for it again. */
static int start_request(struct grpc_channel *ch, const char *path, struct grpc_request request, uint32_t deadline_ms,
                         struct grpc_call **out)
{
    uint8_t *kept = NULL;
    if (keyring_count() != 0) {
        size_t n = request.message != NULL ? protobuf_c_message_get_packed_size(request.message) : request.raw.n;
        kept = malloc(n + 1);
        if (kept == NULL)
            return DFS_ENOMEM;
        if (request.message != NULL)
            protobuf_c_message_pack(request.message, kept);
        else if (n != 0)
            memcpy(kept, request.raw.p, n);
        request = (struct grpc_request){.raw = bytes_of(kept, n)};
    }
    int rc = start(ch, path, kept != NULL ? &request.raw : NULL, deadline_ms, out);
    if (rc != 0) {
        free(kept);
        return rc;
    }
    (*out)->request = kept;
    (*out)->request_n = request.raw.n;
    rc = request.message != NULL ? grpc_call_send(*out, request.message) : grpc_call_send_raw(*out, request.raw);
    if (rc != 0)
        abandon(*out);
    return rc;
}

int grpc_call_request(struct grpc_channel *ch, const char *path, struct grpc_request request, const struct grpc_call_ops *ops,
                      void *user, uint32_t deadline_ms, struct grpc_call **out)
{
    CHECK(ops->on_message != NULL && ops->on_closed != NULL);
    struct grpc_call *call;
    int rc = start_request(ch, path, request, deadline_ms, &call);
    if (rc != 0)
        return rc;
    call->ops = ops;
    call->user = user;
    grpc_call_half_close(call);
    *out = call;
    return 0;
}

/* ---- responses ---- */

static void take_http_status(struct grpc_call *call, struct bytes value)
{
    call->http_status = 0;
    for (size_t i = 0; i < value.n && i < 3; i++)
        call->http_status = call->http_status * 10 + (uint32_t)(value.p[i] - '0');
}

static void take_message(struct grpc_call *call, struct bytes value)
{
    call_set_message(call, value);
    if (call->message != NULL)
        call->message_n = grpc_percent_decode(value, call->message);
}

void client_header(struct grpc_call *call, struct bytes name, struct bytes value)
{
    const struct grpc_channel *ch = call->conn->channel;
    switch (name.n) {
    case 7:
        if (bytes_eq(name, BYTES_LIT(":status")))
            take_http_status(call, value);
        return;
    case 10:
        if (ch != NULL && !call->headers_seen && bytes_eq(name, BYTES_LIT(PROOF_NODE_HEADER)))
            call->challenged = proof_learn_node(&ch->resolved, ch->addr.grpc_port, value);
        return;
    case 11:
        if (bytes_eq(name, BYTES_LIT("grpc-status"))) {
            call->status = grpc_status_parse(value);
            call->status_seen = true;
        }
        return;
    case 12:
        if (bytes_eq(name, BYTES_LIT("content-type")))
            call->content_type_seen = grpc_is_content_type(value);
        else if (bytes_eq(name, BYTES_LIT("grpc-message")))
            take_message(call, value);
        return;
    default:
        return;
    }
}

static void end_by_us(struct grpc_call *call, enum grpc_status status, const char *why)
{
    call_reset_stream(call, NGHTTP2_CANCEL);
    conn_close_call(call, status, bytes_str(why));
}

void client_headers(struct grpc_call *call)
{
    if (call->headers_seen || call->http_status < 200)
        return;
    call->headers_seen = true;
    if (call->status_seen)
        return;
    char why[64];
    if (call->http_status != 200) {
        snprintf(why, sizeof why, "HTTP status %u", call->http_status);
        end_by_us(call, grpc_status_from_http(call->http_status), why);
    } else if (!call->content_type_seen) {
        end_by_us(call, GRPC_UNKNOWN, "the response's content-type is not application/grpc");
    }
}

/* On the same connection, which leads to the same node.  The call keeps its deadline. */
static void repeat_challenged(struct grpc_call *call)
{
    struct grpc_channel *ch = call->conn->channel;
    struct bytes request = bytes_of(call->request, call->request_n);
    if (call->request == NULL || ch == NULL || ch->freed || call->repeats++ == PROOF_NODES_MAX) {
        conn_close_call(call, GRPC_UNAVAILABLE, bytes_of(call->message, call->message_n));
        return;
    }
    uint64_t now_ms = loop_now_ms(ch->loop);
    uint64_t left_ms = call->deadline_ms > now_ms ? call->deadline_ms - now_ms : call->deadline_ms != 0;
    call_rewind(call);
    if (submit(ch, call, &request, (uint32_t)left_ms) == 0 && grpc_call_send_raw(call, request) == 0)
        grpc_call_half_close(call);
    else
        end_by_us(call, GRPC_UNAVAILABLE, "the call could not be repeated after a challenge");
}

void client_stream_closed(struct grpc_call *call, uint32_t code)
{
    if (call->challenged && call->status == GRPC_UNAUTHENTICATED && !call->any_message && !grpc_reader_partial(&call->reader)) {
        repeat_challenged(call);
        return;
    }
    if (call->status_seen && (code == NGHTTP2_NO_ERROR || call->input != INPUT_OPEN)) {
        if (call->status == GRPC_OK && grpc_reader_partial(&call->reader))
            conn_close_call(call, GRPC_INTERNAL, BYTES_LIT("the last message was truncated"));
        else
            conn_close_call(call, call->status, bytes_of(call->message, call->message_n));
        return;
    }
    if (code == NGHTTP2_NO_ERROR) {
        conn_close_call(call, GRPC_UNKNOWN, BYTES_LIT("the server ended the call without a status"));
        return;
    }
    /* A server whose clock is a little ahead gives up first. */
    if (code == NGHTTP2_CANCEL && call->deadline_ms != 0 && loop_now_ms(call->conn->loop) >= call->deadline_ms) {
        conn_close_call(call, GRPC_DEADLINE_EXCEEDED, BYTES_LIT("deadline exceeded"));
        return;
    }
    char why[96];
    snprintf(why, sizeof why, "the stream was reset: %s", nghttp2_http2_strerror(code));
    conn_close_call(call, grpc_status_from_h2(code), bytes_str(why));
}

/* ---- unary ---- */

void client_unary_message(struct grpc_call *call, struct bytes message)
{
    if (call->unary_response != NULL)
        call->unary_broken = true;
    else
        call->unary_response = grpc_unpack(call->unary_type, message);
}

void client_unary_closed(struct grpc_call *call)
{
    struct bytes message = bytes_of(call->message, call->message_n);
    enum grpc_status status = call->status;
    if (status == GRPC_OK && (call->unary_broken || call->unary_response == NULL)) {
        status = GRPC_INTERNAL;
        message = BYTES_LIT("the response is not one message of the expected type");
    }
    call->unary_done(call->user, status, message, status == GRPC_OK ? call->unary_response : NULL);
}

int grpc_unary(struct grpc_channel *ch, const char *path, const ProtobufCMessage *request,
               const ProtobufCMessageDescriptor *response_type, uint32_t deadline_ms, grpc_unary_cb *done, void *arg)
{
    struct grpc_call *call;
    int rc = start_request(ch, path, (struct grpc_request){.message = request}, deadline_ms, &call);
    if (rc != 0)
        return rc;
    call->unary_done = done;
    call->unary_type = response_type;
    call->user = arg;
    grpc_call_half_close(call);
    return 0;
}
