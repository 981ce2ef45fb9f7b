/* The steps before a handler: decode the bucket and key, choose the operation, authenticate, find the bucket, authorize, and
 * receive the document. */
#include "gateway/s3/dispatch.h"

#include "gateway/s3/api/operations.h"
#include "gateway/s3/auth/auth.h"
#include "gateway/s3/auth/payload.h"
#include "gateway/s3/base/bucket_name.h"
#include "gateway/s3/base/catalog.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/base/object_key.h"
#include "gateway/s3/data/data.h"
#include "gateway/s3/health.h"
#include "gateway/s3/load/counts.h"
#include "gateway/s3/load/limits.h"
#include "gateway/s3/load/turns.h"
#include "gateway/s3/load/waits.h"
#include "gateway/s3/s3_metrics.h"
#include "gateway/s3/ui/ui.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"

#define COMPARISON_POLL_MS 100u

/* ---- the target ---- */

/* The part of the host before ".domain", or an empty text. */
static struct bytes bucket_of_authority(const struct s3_gateway *g, struct bytes authority)
{
    struct bytes domain = bytes_str(g->options->domain), host;

    if (domain.n == 0 || !bytes_split(&authority, ':', &host))
        return BYTES_NONE;
    if (host.n != 0 && host.p[host.n - 1] == '.') /* the same name in DNS */
        host.n--;
    if (host.n < domain.n + 2)
        return BYTES_NONE;
    size_t n = host.n - domain.n - 1;
    return host.p[n] == '.' && bytes_ieq(bytes_of(host.p + n + 1, domain.n), domain) ? bytes_of(host.p, n) : BYTES_NONE;
}

static struct bytes bucket_of_host(const struct http_req *http)
{
    return bucket_of_authority(http->server_arg, http_header_get(&http->head, "host"));
}

/* Only Host chooses the bucket, because that is what a proxy filters and caches by.  A forwarded host must agree with it, or a
 * signature for one bucket would serve another. */
static void read_sender(struct s3_request *r)
{
    const struct http_req *http = r->http;

    sender_read(&r->sender, &http->head, (const struct sockaddr *)http_req_peer_addr(http), http_req_is_tls(http),
                &r->gateway->proxies);
    if (r->sender.is_proxied && !bytes_ieq(bucket_of_authority(r->gateway, r->sender.host), bucket_of_host(http)))
        r->sender.host = http_header_get(&http->head, "host");
}

/* The path is decoded once and never cleaned: "a//b" and "../a" are keys like any other. */
static bool decode_target(struct s3_request *r)
{
    struct bytes raw = r->http->head.raw_path, host = bucket_of_host(r->http);
    char *path = s3_alloc(r, raw.n + 1);
    size_t n;

    if (path == NULL)
        return false;
    if (raw.p[0] != '/' || http_percent_decode(bytes_of(raw.p + 1, raw.n - 1), false, path, &n) != 0 ||
        http_params_parse(&r->params, r->http->head.query) != 0)
        return s3_fail(r, S3_INVALID_URI);
    path[n] = '\0';
    r->is_host_style = host.n != 0;
    if (r->is_host_style) {
        char *name = arena_lower(&r->arena, host);

        if (name == NULL)
            return s3_fail(r, S3_SLOW_DOWN);
        r->key = path;
        r->bucket_name = name;
        return true;
    }
    r->bucket_name = path;
    r->key = strchrnul(path, '/');
    if (*r->key != '\0')
        *r->key++ = '\0';
    return path[0] != '\0' || r->key[0] == '\0' || s3_fail(r, S3_INVALID_BUCKET_NAME);
}

/* ---- the steps, from the last to the first ---- */

/* Every key may list its buckets, even if it has none.  A read of an object is authorized only after its lookup. */
static bool has_shown_right(const struct s3_request *r)
{
    const struct s3_operation *op = r->operation;

    if (op->target == S3_ON_SERVICE)
        return s3_key_has_rights(r->signer);
    return !(op->flags & S3_SELF_AUTHORIZED) || (op->flags & S3_TAKES_DOCUMENT);
}

static bool is_admitted(struct s3_request *r, const S3__Bucket *bucket)
{
    const struct s3_operation *op = r->operation;
    struct bytes expected = s3_header(r, "x-amz-expected-bucket-owner");

    r->bucket = bucket;
    if (bucket == NULL && op->target != S3_ON_SERVICE && !(op->flags & S3_MAY_LACK_BUCKET))
        return !s3_reject_minio_admin(r) && s3_fail(r, S3_NO_SUCH_BUCKET);
    /* A message of its own would let anybody guess the owner's name. */
    if (bucket != NULL && expected.p != NULL && !bytes_eq(expected, bytes_str(bucket->entry->owner)))
        return s3_fail(r, S3_ACCESS_DENIED);
    if (!s3_preauthorize(r))
        return false;
    r->http->is_authorized = has_shown_right(r);
    if (bucket != NULL)
        tenant_name(TENANT_BUCKET, bytes_str(r->bucket_name), r->tenant);
    return true;
}

static void find_bucket(struct s3_request *r, void (*next)(struct s3_request *r, const S3__Bucket *bucket))
{
    if (s3_is_bucket_name(r->bucket_name))
        s3_find_bucket(r, r->bucket_name, next);
    else
        next(r, NULL);
}

static void run_handler(struct s3_request *r)
{
    if (r->gateway->test_sleep_ms != 0)
        clock_sleep_ms(r->gateway->test_sleep_ms);
    r->operation->run(r);
}

static void run_after_waiting(struct s3_request *r);

/* While a key or bucket is being fetched, turns take no time, so the whole queue may gather behind that lookup. */
static void run_or_queue_again(struct s3_request *r)
{
    if (s3_may_use_cpu(r))
        run_handler(r);
    else
        s3_await_cpu(r, run_after_waiting);
}

/* A key may lose its rights while its requests wait. */
static void run_after_waiting(struct s3_request *r)
{
    if (s3_awaits_key_comparison(r))
        s3_wait(r, COMPARISON_POLL_MS, run_after_waiting);
    else
        s3_preauthorize_again(r, run_or_queue_again);
}

static void run_with_current_rights(struct s3_request *r)
{
    if (s3_queued_ms(r) == 0 && !s3_awaits_key_comparison(r))
        run_handler(r);
    else
        run_after_waiting(r);
}

static void await_cpu(struct s3_request *r)
{
    s3_await_cpu(r, run_with_current_rights);
}

static void run(struct s3_request *r, const S3__Bucket *bucket)
{
    if (!is_admitted(r, bucket))
        return;
    uint64_t content_bytes = r->operation->flags & S3_TAKES_CONTENT ? r->content_length : 0;

    /* A read of an object is charged after its lookup. */
    if (!r->http->is_authorized || s3_limits_admit(r, content_bytes, await_cpu) == S3_ADMITTED)
        await_cpu(r);
}

static void on_current_signer(struct s3_request *r)
{
    find_bucket(r, run);
}

/* A document may take any time, so the request is authorized again.  Otherwise a client could keep a request open, and use it to
 * delete objects or to store a policy long after it has lost its rights. */
static void on_document(struct s3_request *r)
{
    s3_authenticate_again(r, on_current_signer);
}

static void receive_document(struct s3_request *r, const S3__Bucket *bucket)
{
    if (is_admitted(r, bucket))
        s3_receive_document(r, on_document);
}

/* A form has its key only from here on, and the signature may have shown that a GET was sent as a HEAD. */
static void on_sender(struct s3_request *r)
{
    enum s3_error error = s3_key_error(r->key);

    if (r->http->head.method != r->operation->method && !s3_choose_operation(r))
        return;
    if (error != S3_OK)
        s3_fail(r, error);
    else
        find_bucket(r, r->operation->flags & S3_TAKES_DOCUMENT ? receive_document : run);
}

/* A page of another origin can read an error only with the CORS headers, so the bucket is needed before the signature. */
static void on_cors_rules(struct s3_request *r, const S3__Bucket *bucket)
{
    r->bucket = bucket;
    if (r->http->head.method == HTTP_OPTIONS || (r->operation->flags & S3_IS_STS) != 0)
        run_handler(r);
    else
        s3_authenticate(r, on_sender);
}

static void begin(struct s3_request *r)
{
    read_sender(r);
    if (!decode_target(r) || !s3_choose_operation(r))
        return;
    if (http_header_get(&r->http->head, "origin").n != 0)
        find_bucket(r, on_cors_rules);
    else
        on_cors_rules(r, NULL);
}

/* ---- the HTTP server's callbacks ---- */

static void on_request(struct http_req *http)
{
    struct s3_gateway *g = http->server_arg;

    if (g->per_loop != NULL)
        g = &g->per_loop[loop_index(http->loop)];
    if (bucket_of_host(http).n == 0 && (s3_serve_health(http) || s3_serve_ui(http)))
        return;
    struct s3_request *r = s3_request_new(g, http);
    if (r == NULL) {
        http_reply_error(http, 503, "out of memory");
        return;
    }
    s3_metrics_begin(r);
    s3_watch_client(r);
    http_req_pause(http);
    s3_enter(r);
    begin(r);
    s3_leave(r);
}

static int on_body(struct http_req *http, struct bytes in, size_t *taken)
{
    struct s3_request *r = http->user;

    if (r == NULL)
        return DFS_EINVAL;
    s3_enter(r);
    int rc = s3_payload_feed(r, in, taken);
    s3_leave(r);
    return rc;
}

static void on_end(struct http_req *http)
{
    struct s3_request *r = http->user;

    s3_enter(r);
    s3_request_await_response(r);
    s3_payload_end(r);
    s3_leave(r);
}

static void on_close(struct http_req *http)
{
    struct s3_request *r = http->user;

    if (r == NULL)
        return;
    s3_metrics_record(r);
    s3_count_load(r, s3_queued_ms(r));
    s3_request_release(r);
}

static enum head_rank rank_head(void *arg, struct bytes head)
{
    const struct s3_gateway *g = arg;

    return s3_auth_rank_head(g->auth, head);
}

void s3_dispatch_configure(struct http_server_options *o)
{
    static const struct http_handler handler = {on_request, on_body, on_end, on_close};

    o->handler = &handler;
    o->rank_head = rank_head;
    o->format_error = s3_format_http_error;
    o->error_type = "application/xml";
    s3_payload_configure(o);
}
