/* A host is an HTTP client of its own.  What may block, resolving the name and reading the system's CAs, is a *lookup* on a
 * detached thread.  The loop polls for its result, and whichever of the two lets go of it last frees it, so freeing a host never
 * waits. */
#include "net/http/http_foreign.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_client_internal.h"
#include "net/sys/thread.h"
#include "net/text/ascii.h"
#include "net/tls/context.h"

#define REFRESH_MS 60000u
#define RETRY_MS   1000u /* between lookups, while they or the connections fail */
#define POLL_MS    10u
#define CONNECT_MS 5000u
#define READ_BYTES 16384u

struct url {
    bool is_https;
    struct addr addr;
    char host[ADDR_TEXT_MAX]; /* as written, for the Host header */
    char path[FOREIGN_URL_MAX + 2];
};

struct lookup {
    atomic_bool is_let_go; /* by the thread, which has its result, or by the host, which is freed */
    struct addr addr;
    int rc;
    bool needs_tls;
    struct tls_context *tls;
    char ca[];
};

struct foreign_host {
    struct loop *loop;
    struct http_client *http;
    struct url url;
    struct lookup *lookup; /* in progress, or NULL */
    uint64_t looked_up_ms; /* when the last one ended; 0: never */
    const char *error;     /* of that one, or NULL */
    bool has_address;
    char ca[];
};

/* ---- URLs ---- */

static const char *parse_url(const char *text, struct url *out)
{
    char with_port[ADDR_TEXT_MAX + 8];

    out->is_https = bytes_has_iprefix(bytes_str(text), BYTES_LIT("https://"));
    if (!out->is_https && !bytes_has_iprefix(bytes_str(text), BYTES_LIT("http://")))
        return "it must begin with http:// or https://";
    if (strlen(text) > FOREIGN_URL_MAX)
        return "it is too long";
    for (const unsigned char *p = (const unsigned char *)text; *p != '\0'; p++)
        if (*p <= ' ' || *p >= 0x7f || *p == '#')
            return "spaces, '#' and characters outside ASCII must be percent-encoded";
    const char *host = strstr(text, "//") + 2, *path = host + strcspn(host, "/?");
    snprintf(out->host, sizeof out->host, "%.*s", (int)(path - host), host);
    snprintf(out->path, sizeof out->path, "%s%s", *path == '/' ? "" : "/", path);
    if (strchr(out->host, '@') != NULL)
        return "it must not contain a user or a password";
    const char *port = strrchr(out->host, ':');
    bool has_port = port != NULL && strchr(port, ']') == NULL;
    snprintf(with_port, sizeof with_port, "%s%s", out->host, has_port ? "" : out->is_https ? ":443" : ":80");
    if ((has_port && strchr(port, '.') != NULL) || addr_parse(bytes_str(with_port), &out->addr) != 0)
        return "its host or port is not valid";
    return NULL;
}

const char *foreign_url_error(const char *url)
{
    struct url parsed;

    return parse_url(url, &parsed);
}

const char *foreign_ca_error(const char *ca)
{
    if (strstr(ca, "PRIVATE KEY-----") != NULL)
        return "it contains a private key; give only certificates";
    const char *why = ca[0] != '\0' ? openssl_init() : "it is empty";
    struct tls_context *context = why == NULL ? tls_context_new_foreign(ca) : NULL;

    if (context == NULL)
        return why != NULL ? why : tls_error_text();
    tls_context_free(context);
    return NULL;
}

/* ---- lookups ---- */

static void let_go(struct lookup *l)
{
    if (!atomic_exchange(&l->is_let_go, true))
        return;
    tls_context_free(l->tls);
    free(l);
}

static void *run_lookup(void *arg)
{
    struct lookup *l = arg;

    l->rc = addr_look_up(&l->addr);
    if (l->needs_tls)
        l->tls = tls_context_new_foreign(l->ca);
    let_go(l);
    return NULL;
}

static bool lacks_tls(const struct foreign_host *h)
{
    return h->url.is_https && h->http->foreign_tls == NULL;
}

static void start_lookup(struct foreign_host *h)
{
    struct lookup *l = calloc(1, sizeof *l + strlen(h->ca) + 1);
    pthread_t thread;

    if (l != NULL) {
        l->addr = h->url.addr;
        l->needs_tls = lacks_tls(h);
        memcpy(l->ca, h->ca, strlen(h->ca));
    }
    if (l != NULL && thread_start(&thread, run_lookup, l) == 0) {
        pthread_detach(thread);
        h->lookup = l;
        return;
    }
    free(l);
    h->error = dfs_err_text(DFS_ENOTHREAD);
    h->looked_up_ms = loop_now_ms(h->loop);
}

/* An address stays in use if its refresh fails. */
static void collect_lookup(struct foreign_host *h)
{
    struct lookup *l = h->lookup;

    if (l == NULL || !atomic_load(&l->is_let_go))
        return;
    if (l->needs_tls)
        h->http->foreign_tls = l->tls;
    h->has_address |= l->rc == 0 && http_client_set_address(h->http, &h->url.addr, &l->addr) == 0;
    h->error = !h->has_address ? "its name cannot be resolved" : lacks_tls(h) ? "its CA certificates cannot be loaded" : NULL;
    h->looked_up_ms = loop_now_ms(h->loop);
    h->lookup = NULL;
    free(l);
}

/* Returns whether the host can be called, and starts a lookup if one is due. */
static bool refresh(struct foreign_host *h)
{
    collect_lookup(h);
    bool is_ready = h->has_address && !lacks_tls(h);
    uint64_t age_ms = h->looked_up_ms != 0 ? loop_now_ms(h->loop) - h->looked_up_ms : UINT64_MAX;

    if (h->lookup == NULL && age_ms >= (is_ready && !http_client_is_unreached(h->http, &h->url.addr) ? REFRESH_MS : RETRY_MS))
        start_lookup(h);
    return is_ready;
}

/* ---- calls ---- */

/* done() follows from the timer, outside the HTTP client, so that it may free the host. */
static void end_call(struct foreign_call *call, int rc, const char *error)
{
    call->has_ended = true;
    call->rc = rc;
    call->error = error;
    loop_timer_set(&call->timer, 0);
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct foreign_call *call = arg;

    if (in.n > call->response_max - call->response.len)
        return DFS_ETOOBIG;
    text_append(&call->response, in);
    return call->response.failed ? DFS_ENOMEM : 0;
}

static const char *error_text(const struct foreign_host *h, int rc)
{
    const struct tls_context *tls = h->http->foreign_tls;

    if (rc == DFS_EUNAVAILABLE)
        return tls != NULL && tls->failure != NULL ? tls->failure : "cannot connect";
    return rc == DFS_ETOOBIG ? "the response is too large" : dfs_err_text(rc);
}

static void on_done(void *arg, struct http_call *, int rc, int status)
{
    struct foreign_call *call = arg;

    call->http = NULL;
    call->status = status;
    end_call(call, rc, rc != 0 ? error_text(call->host, rc) : NULL);
}

static void send_request(struct foreign_call *call, uint32_t left_ms)
{
    static const struct http_call_ops ops = {.on_body = on_body, .on_done = on_done};
    struct foreign_host *h = call->host;
    const struct http_call_request request = {
        .addr = &h->url.addr,
        .method = call->method,
        .target = bytes_str(h->url.path),
        .headers = call->headers,
        .body = &call->body,
        .body_count = 1,
        .deadline_ms = left_ms,
        .ops = &ops,
        .arg = call,
    };

    if (h->http->foreign_tls != NULL)
        h->http->foreign_tls->failure = NULL;
    int rc = http_call_start(h->http, &request, &call->http);
    if (rc != 0)
        end_call(call, rc, dfs_err_text(rc));
}

static void try_call(struct foreign_call *call)
{
    struct foreign_host *h = call->host;
    uint64_t now_ms = loop_now_ms(h->loop);

    if (now_ms >= call->deadline_ms)
        end_call(call, DFS_ETIMEOUT, "resolving its name has timed out");
    else if (refresh(h))
        send_request(call, (uint32_t)(call->deadline_ms - now_ms));
    else if (h->lookup != NULL)
        loop_timer_set(&call->timer, POLL_MS);
    else
        end_call(call, DFS_EUNAVAILABLE, h->error);
}

static void on_timer(void *arg)
{
    struct foreign_call *call = arg;
    struct text_buffer response = call->response;

    if (!call->has_ended) {
        try_call(call);
        return;
    }
    call->response = (struct text_buffer){0};
    foreign_cancel(call);
    call->done(call, call->rc, call->status, bytes_of(response.len != 0 ? response.data : "", response.len));
    text_release(&response);
}

void foreign_start(struct foreign_host *h, struct foreign_call *call)
{
    CHECK(call->host == NULL);
    call->host = h;
    call->has_ended = false;
    call->status = 0;
    call->deadline_ms = loop_now_ms(h->loop) + call->timeout_ms;
    loop_timer_init(&call->timer, h->loop, on_timer, call);
    try_call(call);
}

void foreign_cancel(struct foreign_call *call)
{
    if (call->host == NULL)
        return;
    if (call->http != NULL)
        http_call_cancel(call->http);
    loop_timer_release(&call->timer);
    text_release(&call->response);
    call->host = NULL;
}

/* ---- hosts ---- */

int foreign_host_new(struct loop *loop, const char *url, const char *ca, struct foreign_host **out)
{
    struct foreign_host *h = calloc(1, sizeof *h + strlen(ca) + 1);
    struct http_client_options o;
    struct addr_sockets numeric;

    if (h == NULL)
        return DFS_ENOMEM;
    http_client_options_init(&o);
    o.loop = h->loop = loop;
    o.connect_timeout_ms = CONNECT_MS;
    o.read_bytes = READ_BYTES;
    int rc = parse_url(url, &h->url) == NULL ? http_client_new(&o, &h->http) : DFS_EINVAL;
    if (rc != 0) {
        free(h);
        return rc;
    }
    memcpy(h->ca, ca, strlen(ca));
    h->has_address = addr_sockets(&h->url.addr, false, &numeric) == 0;
    h->http->foreign_host = h->url.host;
    *out = h;
    return 0;
}

void foreign_host_free(struct foreign_host *h)
{
    if (h == NULL)
        return;
    struct tls_context *tls = h->http->foreign_tls;
    if (h->lookup != NULL)
        let_go(h->lookup);
    http_client_free(h->http);
    tls_context_free(tls);
    free(h);
}
