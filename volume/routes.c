/* Hands each HTTP request of the volume server to the file that answers it. */
#include "net/ascii.h"
#include "net/sys/clock.h"
#include "volume/handlers.h"

static bool allowed(struct http_req *r)
{
    struct volume_server *s = vs_of(r);
    if (whitelist_allows(&s->white_list, (const struct sockaddr *)http_req_peer_addr(r)) ||
        cluster_key_allows(&s->cluster_key, &r->head))
        return true;
    vs_reply_denied(r);
    return false;
}

static void reply_options(struct http_req *r)
{
    vs_reply_begin(r, 200);
    bool read_only = vs_door_of(r)->kind != VS_DOOR_MAIN;
    http_reply_header(r, "Allow", read_only ? BYTES_LIT("GET, HEAD, OPTIONS") : BYTES_LIT("PUT, POST, GET, HEAD, DELETE, OPTIONS"));
    http_reply_header(r, "Access-Control-Allow-Methods",
                      read_only ? BYTES_LIT("GET, OPTIONS") : BYTES_LIT("PUT, POST, GET, DELETE, OPTIONS"));
    http_reply_any_header(r);
    http_reply_bytes(r, BYTES_NONE);
}

static bool refused_as_write(struct http_req *r)
{
    const char *why;
    int status = http_write_refusal(&r->head, &why);
    if (status == 0)
        return false;
    if (status == 411)
        http_req_close_after(r);
    vs_reply_error(r, status, "%s", why);
    return true;
}

/* "/3..." can only be a file id: the common case is decided by one byte. */
static bool looks_like_fid(struct bytes path)
{
    return path.n > 1 && ascii_is_digit(path.p[1]);
}

static void on_request(struct http_req *r)
{
    struct vs_door *door = vs_door_of(r);
    struct bytes path;
    r->user = NULL;
    if (r->head.expect_other) {
        vs_reply_error(r, 417, "only 100-continue can be expected");
        return;
    }
    if (vs_path(r, &path) != 0)
        return;
    bool reads = r->head.method == HTTP_GET || r->head.method == HTTP_HEAD;
    if (reads && door->kind != VS_DOOR_METRICS && looks_like_fid(path)) {
        vs_read_request(r, path);
        return;
    }
    if (r->head.method == HTTP_OPTIONS) {
        reply_options(r);
        return;
    }
    if (vs_fixed_request(r, path))
        return;
    if (door->kind == VS_DOOR_METRICS) {
        vs_reply_error(r, 404, "only /metrics is here");
        return;
    }
    if (reads) {
        vs_read_request(r, path);
        return;
    }
    if (door->kind != VS_DOOR_MAIN) {
        http_reply_not_allowed(r, "GET, HEAD, OPTIONS", "this port only reads");
        return;
    }
    switch (r->head.method) {
    case HTTP_POST:
    case HTTP_PUT:
        if (allowed(r) && !refused_as_write(r))
            vs_write_request(r, path);
        return;
    case HTTP_DELETE:
        if (allowed(r) && !refused_as_write(r))
            vs_delete_request(r, path);
        return;
    default:
        vs_reply_error(r, 400, "unsupported method %.*s", BYTES_SHOWN(r->head.method_text, 64));
    }
}

static int on_body(struct http_req *r, struct bytes in, size_t *taken)
{
    struct vs_request *q = r->user;
    if (q == NULL || q->on_body == NULL) {
        *taken = in.n; /* the body of a GET: skipped */
        return 0;
    }
    return q->on_body(r, in, taken);
}

static void on_end(struct http_req *r)
{
    struct vs_request *q = r->user;
    if (q != NULL && q->on_end != NULL)
        q->on_end(r);
}

static void on_close(struct http_req *r)
{
    struct volume_server *s = vs_of(r);
    struct vs_request *q = r->user;
    if (q != NULL && q->on_close != NULL)
        q->on_close(r);
    server_metrics_request(&s->metrics, r->head.method, r->replied ? r->status : 499, clock_mono_ns() - r->start_ns);
    metric_add(&s->metrics.bytes_in, r->body_bytes);
    metric_add(&s->metrics.bytes_out, r->sent_bytes);
}

const struct http_handler vs_http_handler = {
    .on_request = on_request,
    .on_body = on_body,
    .on_end = on_end,
    .on_close = on_close,
};
