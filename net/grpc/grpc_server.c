/* gRPC, server side: connections, requests, answers. */
#include <arpa/inet.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/grpc_internal.h"
#include "net/listener.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/sys/sock.h"
#include "net/text/number_text.h"

struct grpc_server {
    struct grpc_server_options opts;
    struct listener *listener;
    struct loop *loop; /* opts.loop, as the listener's list of one */
    struct grpc_conn_list conns;
    uint32_t conn_count;
    struct grpc_memory memory;
    bool draining;
    uint32_t *path_lengths; /* of opts.methods, so that most are told apart without reading them */
};

/* ---- requests ---- */

static const struct grpc_method *find_method(const struct grpc_server *s, struct bytes path)
{
    for (uint32_t i = 0; i < s->opts.method_count; i++)
        if (s->path_lengths[i] == path.n && memcmp(s->opts.methods[i].path, path.p, path.n) == 0)
            return &s->opts.methods[i];
    return NULL;
}

static void take_path(struct grpc_call *call, struct bytes path)
{
    if (call->conn->server != NULL)
        call->method = find_method(call->conn->server, path);
    if (call->method != NULL)
        return;
    size_t n = path.n < GRPC_PATH_MAX ? path.n : GRPC_PATH_MAX;
    memcpy(call->path, path.p, n);
    call->path[n] = '\0';
}

void server_header(struct grpc_call *call, struct bytes name, struct bytes value)
{
    if (call->headers_seen) /* trailers of a request mean nothing to gRPC */
        return;
    forwarded_add(&call->forwarded, name, value);
    switch (name.n) {
    case 5:
        if (bytes_eq(name, BYTES_LIT(":path")))
            take_path(call, value);
        return;
    case 7:
        if (bytes_eq(name, BYTES_LIT(":method")))
            call->bad_method = !bytes_eq(value, BYTES_LIT("POST"));
        return;
    case 11:
        if (bytes_eq(name, BYTES_LIT("dfs-mandate"))) { /* one that is cut is still too long to be parsed */
            call->fencing_token_n = (uint8_t)(value.n < sizeof call->fencing_token ? value.n : sizeof call->fencing_token);
            memcpy(call->fencing_token, value.p, call->fencing_token_n);
        }
        return;
    case 12:
        if (bytes_eq(name, BYTES_LIT("content-type"))) {
            call->content_type_seen = grpc_is_content_type(value);
        } else if (bytes_eq(name, BYTES_LIT(PROOF_HEADER))) {
            call->proof_n = (uint16_t)min_u64(value.n, sizeof call->proof);
            memcpy(call->proof, value.p, call->proof_n);
        } else if (bytes_eq(name, BYTES_LIT("grpc-timeout")) && grpc_timeout_parse(value, &call->timeout_ms) != 0) {
            call->bad_timeout = true;
        }
        return;
    case 16:
        if (bytes_eq(name, BYTES_LIT("x-amz-request-id")) && http_is_request_id(value)) {
            memcpy(call->request_id, value.p, value.n);
            call->request_id_n = (uint8_t)value.n;
        }
        return;
    case 17:
        if (bytes_eq(name, BYTES_LIT(GRPC_TOLD_KEY_HEADER)) && value.n == sizeof call->issued_key) {
            memcpy(call->issued_key, value.p, value.n);
            call->issued_key_n = (uint8_t)value.n;
        }
        return;
    default:
        return;
    }
}

struct bytes grpc_call_fencing_token(const struct grpc_call *call)
{
    return bytes_of(call->fencing_token, call->fencing_token_n);
}

struct bytes grpc_call_proof(const struct grpc_call *call)
{
    return bytes_of(call->proof, call->proof_n);
}

struct bytes grpc_call_issued_key(const struct grpc_call *call)
{
    return bytes_of(call->issued_key, call->issued_key_n);
}

const struct forwarded *grpc_call_forwarded(const struct grpc_call *call)
{
    return &call->forwarded;
}

static bool is_admitted(struct grpc_call *call)
{
    const struct grpc_server *s = call->conn->server;
    return s != NULL && (s->opts.admits == NULL || s->opts.admits(call));
}

/* Not gRPC at all: an answer that HTTP clients understand, too. */
static void refuse_request(struct grpc_call *call, const char *http_status, const char *why)
{
    nghttp2_nv nv[] = {
        GRPC_NV_COPY(":status", http_status, strlen(http_status)),
        GRPC_NV("content-type", "application/grpc"),
        GRPC_NV("grpc-status", "13"),
        GRPC_NV_COPY("grpc-message", why, strlen(why)),
    };
    call_submitted(call, nghttp2_submit_response(h2_session(call->conn->h2), call->stream_id, nv, 4, NULL));
    call->responded = call->out_ended = true;
    call->status = GRPC_INTERNAL;
}

void server_headers(struct grpc_call *call)
{
    if (call->headers_seen)
        return;
    call->headers_seen = true;
    if (call->bad_method) {
        refuse_request(call, "405", "gRPC requests must use POST");
    } else if (!call->content_type_seen) {
        refuse_request(call, "415", "the content-type is not application/grpc");
    } else if (call->bad_timeout) {
        refuse_request(call, "400", "malformed grpc-timeout");
    } else if (call->method == NULL) {
        grpc_call_finish(call, GRPC_UNIMPLEMENTED, "unknown method %s", call->path);
    } else if (is_admitted(call)) {
        size_t max = call->method->message_bytes_max;
        grpc_reader_init(&call->reader, max != 0 ? max : GRPC_MESSAGE_MAX_DEFAULT);
        call->ops = call->method->ops;
        if (call->timeout_ms != 0)
            conn_set_deadline(call, call->timeout_ms);
        if (call->ops->on_open != NULL)
            call->ops->on_open(call);
    }
}

/* ---- answers ---- */

static const nghttp2_data_provider provider = {.read_callback = call_fill};

void server_respond(struct grpc_call *call)
{
    if (call->responded || call->stream_id == 0)
        return;
    nghttp2_nv nv[] = {GRPC_NV(":status", "200"), GRPC_NV("content-type", "application/grpc")};
    call->responded = true;
    call_submitted(call, nghttp2_submit_response(h2_session(call->conn->h2), call->stream_id, nv, 2, &provider));
}

/* The request's name goes back with the status, as SeaweedFS's servers send it. */
static nghttp2_nv request_id_field(struct grpc_call *call)
{
    if (call->request_id_n == 0)
        call->request_id_n = (uint8_t)http_own_request_id(call->conn->id_seed, (uint32_t)call->stream_id, call->request_id).n;
    nghttp2_nv nv = GRPC_NV_COPY("x-amz-request-id", call->request_id, call->request_id_n);
    nv.flags |= NGHTTP2_NV_FLAG_NO_INDEX; /* no two are the same */
    return nv;
}

/* Status and message as they go out; nv has room for three. */
static size_t status_fields(struct grpc_call *call, nghttp2_nv *nv, char status[NUMBER_TEXT_MAX],
                            char message[3 * GRPC_STATUS_MESSAGE_MAX])
{
    nv[1] = request_id_field(call);
    nv[0] = (nghttp2_nv)GRPC_NV_COPY("grpc-status", status, number_text_u64((unsigned)call->status & 0xff, status));
    if (call->message_n == 0)
        return 2;
    size_t n = grpc_percent_encode(bytes_of(call->message, call->message_n), message, 3 * GRPC_STATUS_MESSAGE_MAX);
    nv[2] = (nghttp2_nv)GRPC_NV_COPY("grpc-message", message, n);
    return 3;
}

int server_submit_trailers(struct grpc_call *call)
{
    nghttp2_nv nv[3];
    char status[NUMBER_TEXT_MAX], message[3 * GRPC_STATUS_MESSAGE_MAX];
    size_t n = status_fields(call, nv, status, message);
    return nghttp2_submit_trailer(h2_session(call->conn->h2), call->stream_id, nv, n);
}

/* No message went out, none waits: headers and trailers are one block. */
static void submit_trailers_only(struct grpc_call *call)
{
    char status[NUMBER_TEXT_MAX], node[NUMBER_TEXT_MAX], message[3 * GRPC_STATUS_MESSAGE_MAX];
    nghttp2_nv nv[6] = {GRPC_NV(":status", "200"), GRPC_NV("content-type", "application/grpc")};
    size_t n = 2 + status_fields(call, nv + 2, status, message);
    if (call->node_id != 0)
        nv[n++] = (nghttp2_nv)GRPC_NV_COPY(PROOF_NODE_HEADER, node, number_text_u64(call->node_id, node));
    call->responded = true;
    call_submitted(call, nghttp2_submit_response(h2_session(call->conn->h2), call->stream_id, nv, n, NULL));
}

static void finish(struct grpc_call *call, enum grpc_status status, struct bytes message)
{
    call->status = status;
    call_set_message(call, message);
    call->out_ended = true;
    if (!call->responded && call->out_bytes == 0)
        submit_trailers_only(call);
    else
        call_wake_sender(call);
    h2_touch(call->conn->h2);
}

/* A cut in the middle of a character would make peers throw the whole message away. */
static size_t cut_utf8(const char *p, size_t n)
{
    size_t i = n;
    while (i > 0 && n - i < 3 && ((uint8_t)p[i - 1] & 0xc0) == 0x80)
        i--;
    return i > 0 && (uint8_t)p[i - 1] >= 0xc0 ? i - 1 : n;
}

void grpc_call_finish(struct grpc_call *call, enum grpc_status status, const char *fmt, ...)
{
    CHECK(call->server);
    if (call->closed || call->out_ended || call->stream_id == 0)
        return;
    char text[GRPC_STATUS_MESSAGE_MAX + 1];
    int n = 0;
    if (fmt != NULL) {
        va_list ap;
        va_start(ap, fmt);
        n = vsnprintf(text, sizeof text, fmt, ap);
        va_end(ap);
    }
    size_t len = n > 0 ? (size_t)n : 0;
    if (len >= sizeof text)
        len = cut_utf8(text, sizeof text - 1);
    finish(call, status, bytes_of(text, len));
}

void grpc_call_challenge(struct grpc_call *call, uint32_t node_id, const char *why)
{
    call->node_id = node_id;
    grpc_call_finish(call, GRPC_UNAUTHENTICATED, "%s", why);
}

void grpc_call_reply(struct grpc_call *call, const ProtobufCMessage *message)
{
    int rc = grpc_call_send(call, message);
    if (rc == DFS_ENOMEM)
        finish(call, GRPC_RESOURCE_EXHAUSTED, BYTES_LIT("out of memory"));
    else if (rc == 0)
        finish(call, GRPC_OK, BYTES_NONE);
}

/* The client has given up at the same time, so the answer is only a courtesy, and is left out when another one has begun. */
void server_deadline(struct grpc_call *call)
{
    if (!call->responded && !call->out_ended) {
        finish(call, GRPC_DEADLINE_EXCEEDED, BYTES_LIT("deadline exceeded"));
    } else {
        call_reset_stream(call, NGHTTP2_CANCEL);
    }
    conn_close_call(call, GRPC_DEADLINE_EXCEEDED, BYTES_LIT("deadline exceeded"));
}

/* ---- connections ---- */

static void peer_text(const struct sockaddr_storage *ss, char out[ADDR_TEXT_MAX])
{
    char host[INET6_ADDRSTRLEN] = "?";
    uint16_t port = 0;
    bool v6 = ss->ss_family == AF_INET6;
    if (ss->ss_family == AF_INET) {
        const struct sockaddr_in *in = (const struct sockaddr_in *)ss;
        inet_ntop(AF_INET, &in->sin_addr, host, sizeof host);
        port = ntohs(in->sin_port);
    } else if (v6) {
        const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)ss;
        inet_ntop(AF_INET6, &in6->sin6_addr, host, sizeof host);
        port = ntohs(in6->sin6_port);
    }
    snprintf(out, ADDR_TEXT_MAX, v6 ? "[%s]:%u" : "%s:%u", host, port);
}

static bool at_limit(const struct grpc_server *s)
{
    static struct log_gate gate;
    uint64_t swallowed;
    if (s->conn_count < s->opts.max_connections)
        return false;
    if (log_every(&gate, 10000, &swallowed))
        log_warning("gRPC port %u is at its limit of %u connections: rejected one (and %llu earlier)", s->opts.port,
                    s->opts.max_connections, (unsigned long long)swallowed);
    return true;
}

static void on_accept(void *arg, struct loop *loop, int fd, const struct sockaddr_storage *peer)
{
    struct grpc_server *s = arg;
    struct grpc_conn *conn;
    if (s->draining || at_limit(s) || conn_new(loop, true, GRPC_STREAMS_MAX, &conn) != 0) {
        sock_drop(fd);
        return;
    }
    conn->server = s;
    conn->server_arg = s->opts.arg;
    conn->id_seed = rand_u64();
    conn->memory = &s->memory;
    peer_text(peer, conn->peer);
    TAILQ_INSERT_TAIL(&s->conns, conn, entry);
    s->conn_count++;
    h2_set_tls(conn->h2, s->opts.tls, "");
    h2_accept(conn->h2, fd);
}

static void forget_conn(struct grpc_conn *conn)
{
    if (conn->server == NULL)
        return;
    TAILQ_REMOVE(&conn->server->conns, conn, entry);
    conn->server->conn_count--;
    conn->server = NULL;
    conn->memory = NULL;
}

void server_conn_down(struct grpc_conn *conn)
{
    conn_end(conn, GRPC_CANCELLED, "the client has disconnected");
    forget_conn(conn); /* last, for its calls are counted in the server */
}

int grpc_server_new(const struct grpc_server_options *o, struct grpc_server **out)
{
    int rc = DFS_ENOMEM;
    struct grpc_server *s = calloc(1, sizeof *s);
    if (s == NULL)
        return rc;
    s->opts = *o;
    if (o->max_connections == 0)
        s->opts.max_connections = GRPC_CONNECTIONS_DEFAULT;
    s->loop = o->loop;
    TAILQ_INIT(&s->conns);
    s->path_lengths = calloc(o->method_count + 1, sizeof *s->path_lengths);
    if (s->path_lengths == NULL)
        goto fail;
    for (uint32_t i = 0; i < o->method_count; i++) {
        CHECK(o->methods[i].ops->on_message != NULL && o->methods[i].ops->on_closed != NULL);
        s->path_lengths[i] = (uint32_t)strlen(o->methods[i].path);
    }
    struct listener_options lo = {
        .accept_loop = o->loop,
        .loops = &s->loop,
        .loop_count = 1,
        .host = o->host,
        .port = o->port,
        .unix_path = o->unix_path,
        .on_accept = on_accept,
        .arg = s,
    };
    rc = listener_new(&lo, &s->listener);
    if (rc != 0)
        goto fail;
    *out = s;
    return 0;
fail:
    free(s->path_lengths);
    free(s);
    return rc;
}

void grpc_server_drain(struct grpc_server *s)
{
    if (s->draining)
        return;
    s->draining = true;
    listener_stop(s->listener);
    struct grpc_conn *conn;
    TAILQ_FOREACH(conn, &s->conns, entry)
        h2_drain(conn->h2);
}

uint32_t grpc_server_connections(const struct grpc_server *s)
{
    return s->conn_count;
}

void grpc_server_free(struct grpc_server *s)
{
    if (s == NULL)
        return;
    s->draining = true;
    listener_free(s->listener);
    struct grpc_conn *conn;
    while ((conn = TAILQ_FIRST(&s->conns)) != NULL) {
        forget_conn(conn);
        conn_end(conn, GRPC_CANCELLED, "the server is shutting down");
    }
    free(s->path_lengths);
    free(s);
}
