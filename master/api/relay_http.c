/* Forwards an HTTP request to the leader, and returns the response. */
#include "master/api/relay_http.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/gate.h"
#include "net/clock/cluster_clock.h"
#include "net/http/http_client.h"
#include "net/http/http_retry.h"
#include "net/text/ascii.h"
#include "net/tls/encryption.h"

/* Each relay task that is sent has a connection to itself, and an assign may wait there for a growth. */
#define CONNECTIONS_MAX 1024u

struct http_task {
    struct relay_task relay_task;
    struct relay_request request;
    struct http_call *call; /* NULL: none, or it is being recalled */
    bool sent_back;
    char *response;
    size_t response_bytes, response_length;
};

static struct http_task *http_task_of(struct relay_task *task)
{
    return CONTAINER_OF(task, struct http_task, relay_task);
}

static void refuse(struct http_req *http, int status, const char *word, const char *why)
{
    http_reply_begin(http, status);
    http_reply_header(http, "X-Dfs-Reason", bytes_str(word));
    http_reply_error_body(http, status, bytes_str(why));
}

/* ---- the response ---- */

/* Nothing goes to the client before the body is complete, so the response can be started again after a failure. */
static void on_head(void *arg, struct http_call *, const struct http_head *head)
{
    static const char *const kept[] = {"X-Dfs-Reason", "Retry-After", "Content-Type", "Cache-Control", "Location",
                                       "X-Content-Type-Options", STORED_ON_HEADER, CLOCK_HEADER};
    struct http_task *h = arg;
    struct bytes reason = head->status == 503 ? http_header_get(head, "X-Dfs-Reason") : BYTES_NONE;
    struct bytes token = http_header_get(head, "Authorization"), announcement = http_header_get(head, ENCRYPTION_HEADER);

    h->response_length = head->has_length ? head->content_length : 0;
    h->sent_back = bytes_eq(reason, BYTES_LIT("follower")) || bytes_eq(reason, BYTES_LIT("stopping"));
    if (h->sent_back)
        return;
    h->request.http->header_lines = NULL; /* the leader's announcement is the better one */
    http_reply_begin(h->request.http, head->status >= 200 && head->status <= 599 ? head->status : 502);
    for (size_t i = 0; i < ARRAY_LEN(kept); i++) {
        struct bytes value = http_header_get(head, kept[i]);

        if (value.p != NULL)
            http_reply_header(h->request.http, kept[i], value);
    }
    /* The leader has not seen the client's headers. */
    if (token.p != NULL && gate_gives_tokens(&h->request.http->head))
        http_reply_header(h->request.http, "Authorization", token);
    if (announcement.p != NULL && !gate_lacks_key(h->request.http))
        http_reply_header(h->request.http, ENCRYPTION_HEADER, announcement);
}

static int on_body(void *arg, struct http_call *, struct bytes in)
{
    struct http_task *h = arg;

    if (h->sent_back || in.n == 0)
        return 0;
    if (in.n > h->response_length - h->response_bytes) /* a master always says the length */
        return DFS_EPROTO;
    if (h->response == NULL && relay_task_hold(&h->relay_task, h->response_length))
        h->response = malloc(h->response_length);
    if (h->response == NULL)
        return DFS_ENOMEM;
    memcpy(h->response + h->response_bytes, in.p, in.n);
    h->response_bytes += in.n;
    return 0;
}

static void on_done(void *arg, struct http_call *call, int rc, int)
{
    struct http_task *h = arg;
    bool recalled = h->call != call, responded = rc == 0 && !h->sent_back;

    if (responded)
        http_reply_bytes(h->request.http, bytes_of(h->response, h->response_bytes));
    else if (rc == DFS_ENOMEM)
        refuse(h->request.http, 503, "memory",
               "this master has no buffer space for the leader's response; try again, or ask the leader");
    free(h->response);
    h->response = NULL;
    h->call = NULL;
    if (responded || rc == DFS_ENOMEM) {
        relay_task_end(&h->relay_task);
        http_req_drop(h->request.http);
    } else if (!recalled) {
        relay_task_retry(&h->relay_task, h->sent_back || rc == DFS_EUNAVAILABLE);
    }
}

/* ---- the request ---- */

bool header_is_of_body(struct bytes name)
{
    struct bytes pair = BYTES_LIT("Seaweed-");

    return bytes_ieq(name, BYTES_LIT("Content-Type")) || bytes_ieq(name, BYTES_LIT("Content-MD5")) ||
           bytes_ieq(name, BYTES_LIT("Content-Encoding")) || bytes_ieq(name, BYTES_LIT("Cache-Control")) ||
           (name.n > pair.n && bytes_ieq(bytes_of(name.p, pair.n), pair));
}

bool refuse_large_body_headers(struct http_req *r)
{
    const struct http_head *h = &r->head;
    size_t bytes = 0, count = 0;

    for (uint32_t i = 0; i < h->header_count; i++) {
        if (!header_is_of_body(h->headers[i].name))
            continue;
        bytes += h->headers[i].name.n + h->headers[i].value.n + strlen(": \r\n");
        count++;
    }
    if (bytes <= HTTP_FORWARDED_BYTES_MAX && count <= HTTP_FORWARDED_HEADERS_MAX)
        return false;
    http_reply_error(r, 431, "a master forwards at most %u Seaweed-* and Content-* headers, with %u bytes in all",
                     HTTP_FORWARDED_HEADERS_MAX, HTTP_FORWARDED_BYTES_MAX);
    return true;
}

static char *put(char *at, struct bytes b)
{
    return b.n != 0 ? mempcpy(at, b.p, b.n) : at;
}

static char *put_header(char *at, struct bytes name, struct bytes value)
{
    return put(put(put(put(at, name), BYTES_LIT(": ")), value), BYTES_LIT("\r\n"));
}

static_assert(LOOP_SCRATCH_BYTES >= 2 * HTTP_HEAD_MAX, "the headers and the added lines fit into the scratch buffer");

/* Target and headers, in the loop's scratch. */
static void write_head(const struct relay_request *q, struct http_call_request *call)
{
    const struct http_head *head = &q->http->head;
    char *target = loop_scratch(q->http->loop), *headers = put(target, head->path), *at;

    if (head->query.n != 0)
        headers = put(put(headers, BYTES_LIT("?")), head->query);
    at = put_header(headers, BYTES_LIT(RELAY_CLIENT_HEADER), bytes_str(q->client));
    at = put_header(at, BYTES_LIT(CLUSTER_KEY_HEADER), bytes_str(q->cluster_key));
    for (uint32_t i = 0; q->body != NULL && i < head->header_count; i++)
        if (header_is_of_body(head->headers[i].name))
            at = put_header(at, head->headers[i].name, head->headers[i].value);
    call->target = bytes_of(target, (size_t)(headers - target));
    call->headers = bytes_of(headers, (size_t)(at - headers));
}

static int open_client(struct relay *r)
{
    struct http_client_options o;

    http_client_options_init(&o);
    o.loop = r->loop;
    o.max_per_address = CONNECTIONS_MAX;
    return http_client_new(&o, &r->http);
}

static int send_task(struct relay_task *task, uint32_t deadline_ms)
{
    static const struct http_call_ops ops = {.on_head = on_head, .on_body = on_body, .on_done = on_done};
    struct http_task *h = http_task_of(task);
    struct http_call_request call = {
        .addr = &task->relay->leader_at,
        .method = h->request.body != NULL ? HTTP_POST : HTTP_GET, /* no route that is forwarded tells the others apart */
        .body = h->request.body,
        .body_count = h->request.body_count,
        .body_is_form = h->request.body_is_form,
        .is_query = h->request.is_query,
        .deadline_ms = deadline_ms,
        .fresh_connection = task->by == BY_LEADER_ONCE, /* if a reused one breaks, it is unknown whether the request arrived */
        .ops = &ops,
        .arg = h,
    };
    int rc = task->relay->http == NULL ? open_client(task->relay) : 0;

    if (rc != 0)
        return rc;
    h->sent_back = false;
    h->response_bytes = 0;
    write_head(&h->request, &call);
    return http_call_start(task->relay->http, &call, &h->call);
}

static void recall(struct relay_task *task)
{
    struct http_task *h = http_task_of(task);
    struct http_call *call = h->call;

    h->call = NULL;
    http_call_cancel(call);
}

static void handle_locally(struct relay_task *task)
{
    const struct relay_request *q = &http_task_of(task)->request;

    q->handle_locally(q->http);
    http_req_drop(q->http);
}

static void fail(struct relay_task *task, enum relay_task_failure failure, const char *why)
{
    struct http_req *http = http_task_of(task)->request.http;

    refuse(http, failure == RELAY_IN_DOUBT ? 502 : 503, failure == RELAY_TOO_MANY ? "busy" : "leader", why);
    http_req_drop(http);
}

void relay_http(struct relay *r, const struct relay_request *request)
{
    static const struct relay_task_ops ops = {send_task, recall, handle_locally, fail};
    struct http_task *h;

    if (http_header_get(&request->http->head, RELAY_CLIENT_HEADER).p != NULL) {
        refuse(request->http, 503, "follower", "this master is not the leader");
        return;
    }
    if (request->body != NULL && refuse_large_body_headers(request->http))
        return;
    h = http_req_alloc(request->http, sizeof *h);
    if (h == NULL) {
        refuse(request->http, 503, "memory", "out of memory");
        return;
    }
    h->request = *request;
    http_req_hold(request->http);
    relay_task_begin(r, &h->relay_task, &ops, request->by, 0);
}
