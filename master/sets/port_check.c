/* Sends the padded calls of a check, and finds out why a port fails them. */
#include "master/sets/port_check.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/grpc/grpc.h"
#include "net/health/probe_padding.h"
#include "net/http/http_client_tls.h"
#include "net/sys/cpu_shortage.h"
#include "net/sys/sock.h"

#define RETRY_MS 250u

struct port {
    bool has_passed;
    bool is_calling;
    uint64_t called_ms; /* when the call began; for HTTP, when it last lacked a connection */
    uint64_t again_ms;  /* no call begins earlier; each costs the other master a handshake */
    /* The connection without data.  The kernel establishes it, but only the master's loop closes it. */
    struct sock bare;
    uint32_t bare_attempts;
    bool has_connected, was_closed;
};

struct port_check {
    struct loop *loop;
    struct addr at;
    uint64_t began_ms;
    uint32_t limit_ms;
    port_check_fn *done;
    void *arg;
    struct loop_timer timer;
    struct port http, grpc;
    struct http_client *client;
    struct grpc_channel *channel;
};

/* ---- the padded calls ---- */

static void end_call(struct port_check *c, struct port *p, bool has_response)
{
    p->is_calling = false;
    p->has_passed |= has_response;
    if (c->http.has_passed && c->grpc.has_passed)
        loop_timer_set(&c->timer, 0);
}

static void on_http_done(void *arg, struct http_call *, int rc, int)
{
    struct port_check *c = arg;

    end_call(c, &c->http, rc == 0);
}

static int call_http(struct port_check *c)
{
    static const struct http_call_ops ops = {.on_done = on_http_done};

    return http_call_start(c->client,
                           &(struct http_call_request){.addr = &c->at,
                                                       .method = HTTP_GET,
                                                       .target = BYTES_LIT("/healthz"),
                                                       .headers = probe_padding_line(),
                                                       .ops = &ops,
                                                       .arg = c},
                           NULL);
}

static void on_grpc_message(struct grpc_call *, struct bytes)
{
}

static void on_grpc_closed(struct grpc_call *call, enum grpc_status, struct bytes)
{
    struct port_check *c = grpc_call_user(call);

    if (c != NULL)
        end_call(c, &c->grpc, grpc_call_has_peer_status(call));
}

static int call_grpc(struct port_check *c)
{
    static const struct grpc_call_ops ops = {.on_message = on_grpc_message, .on_closed = on_grpc_closed};
    static const char padding[PORT_CHECK_BYTES];
    struct grpc_call *call;

    return grpc_call_request(c->channel, PORT_CHECK_METHOD, (struct grpc_request){.raw = bytes_of(padding, sizeof padding)}, &ops,
                             c, 0, &call);
}

/* ---- the connection without data ---- */

static void on_bare_readable(evutil_socket_t, short, void *arg)
{
    struct port *p = arg;

    p->was_closed = true;
    sock_close(&p->bare, false);
}

static void on_bare_connected(evutil_socket_t, short, void *arg)
{
    struct port *p = arg;

    p->has_connected = sock_connect_error(&p->bare) == 0;
    sock_wait_send(&p->bare, false);
    if (!p->has_connected || sock_end_sending(&p->bare) == -1 || !sock_wait_recv(&p->bare, true))
        sock_close(&p->bare, false);
}

static void connect_bare(struct port_check *c, struct port *p)
{
    struct addr_sockets sockets;
    const union addr_socket *to;
    int fd;

    if (addr_sockets(&c->at, p == &c->grpc, &sockets) != 0)
        return;
    to = &sockets.v[p->bare_attempts++ % sockets.count];
    sock_close(&p->bare, false);
    fd = sock_connect(&to->any, addr_socket_len(to));
    if (fd == -1)
        return;
    sock_init(&p->bare, loop_base(c->loop), fd, on_bare_readable, on_bare_connected, p);
    if (!sock_wait_send(&p->bare, true))
        sock_close(&p->bare, false);
}

/* ---- the check ---- */

static void step_port(struct port_check *c, struct port *p, int (*call)(struct port_check *c))
{
    uint64_t now_ms = loop_now_ms(c->loop);

    if (p->has_passed)
        return;
    if (!p->is_calling && now_ms >= p->again_ms) {
        p->called_ms = now_ms;
        p->again_ms = now_ms + cpu_shortage_grace_ms();
        p->is_calling = call(c) == 0;
    }
    if (!p->has_connected && now_ms >= c->began_ms + c->limit_ms / 4 * (p->bare_attempts + 1ull))
        connect_bare(c, p);
}

/* Whether the call is waiting for its response, and has done so for half of the time. */
static bool is_unanswered(const struct port_check *c, const struct port *p)
{
    return p->is_calling && !p->has_passed && loop_now_ms(c->loop) >= p->called_ms + c->limit_ms / 2;
}

/* A busy master may be late with a TLS handshake alone.  So large packets count as lost only if the HTTP call has its connection,
 * and fails too.  Even that proves nothing while CPU time is short: the server ends its part of a handshake after the client. */
static uint8_t state_of(const struct port_check *c, const struct port *p)
{
    if (p->has_passed)
        return PORT_WORKS;
    if (!p->has_connected)
        return PORT_UNREACHABLE;
    if (!p->was_closed)
        return PORT_SILENT;
    return is_unanswered(c, p) && is_unanswered(c, &c->http) && cpu_shortage_grace_ms() == 0 ? PORT_DROPS_LARGE : PORT_BREAKS;
}

static void on_timer(void *arg)
{
    struct port_check *c = arg;
    bool is_over = loop_now_ms(c->loop) >= c->began_ms + c->limit_ms + cpu_shortage_grace_ms();

    if (http_client_is_unreached(c->client, &c->at))
        c->http.called_ms = loop_now_ms(c->loop);
    if ((c->http.has_passed && c->grpc.has_passed) || is_over) {
        c->done(c->arg, (struct port_states){state_of(c, &c->http), state_of(c, &c->grpc)});
        return;
    }
    step_port(c, &c->http, call_http);
    step_port(c, &c->grpc, call_grpc);
    loop_timer_set(&c->timer, RETRY_MS);
}

static void on_connect_timer(void *arg)
{
    struct port_check *c = arg;

    if (c->http.has_connected || loop_now_ms(c->loop) >= c->began_ms + c->limit_ms) {
        c->done(c->arg, (struct port_states){c->http.has_connected ? PORT_WORKS : PORT_UNREACHABLE, PORT_WORKS});
        return;
    }
    if (loop_now_ms(c->loop) >= c->began_ms + (uint64_t)c->limit_ms / 2 * c->http.bare_attempts)
        connect_bare(c, &c->http);
    loop_timer_set(&c->timer, RETRY_MS);
}

static struct port_check *check_new(struct loop *loop, const struct addr *at, uint32_t limit_ms, port_check_fn *done, void *arg,
                                    void (*step)(void *arg))
{
    struct port_check *c = malloc(sizeof *c);

    if (c == NULL)
        return NULL;
    *c = (struct port_check){.loop = loop,
                             .at = *at,
                             .began_ms = loop_now_ms(loop),
                             .limit_ms = limit_ms,
                             .done = done,
                             .arg = arg,
                             .http.bare.fd = -1,
                             .grpc.bare.fd = -1};
    loop_timer_init(&c->timer, loop, step, c);
    loop_timer_set(&c->timer, 0);
    return c;
}

int port_check_start(struct loop *loop, const struct addr *at, uint32_t limit_ms, port_check_fn *done, void *arg,
                     struct port_check **out)
{
    struct port_check *c = check_new(loop, at, limit_ms, done, arg, on_timer);
    struct http_client_options o;

    http_client_options_init(&o);
    o.loop = loop;
    if (c == NULL || http_client_new(&o, &c->client) != 0 || grpc_channel_new(loop, at, NULL, NULL, &c->channel) != 0) {
        port_check_free(c);
        return DFS_ENOMEM;
    }
    http_client_set_keyless(c->client);
    *out = c;
    return 0;
}

int port_check_start_connect(struct loop *loop, const struct addr *at, uint32_t limit_ms, port_check_fn *done, void *arg,
                             struct port_check **out)
{
    *out = check_new(loop, at, limit_ms, done, arg, on_connect_timer);
    return *out != NULL ? 0 : DFS_ENOMEM;
}

void port_check_free(struct port_check *c)
{
    if (c == NULL)
        return;
    http_client_free(c->client);
    grpc_channel_free(c->channel);
    sock_close(&c->http.bare, false);
    sock_close(&c->grpc.bare, false);
    loop_timer_release(&c->timer);
    free(c);
}
