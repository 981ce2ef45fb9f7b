/* The arguments and the lifetime of a request, and its calls to partitions. */
#include "gateway/s3/base/request.h"

#include "gateway/s3/base/bucket_call.h"
#include "gateway/s3/base/call.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "net/text/ascii.h"

#define LOG_INTERVAL_MS 10000u
#define FORM_PARSER_BYTES 8192u

/* ---- arguments ---- */

const struct http_header *s3_next_header(const struct s3_request *r, uint32_t *at)
{
    uint32_t own = r->is_form ? 0 : r->http->head.header_count, i = *at;

    if (i >= own + r->extra_header_count)
        return NULL;
    *at = i + 1;
    return i < own ? &r->http->head.headers[i] : &r->extra_headers[i - own];
}

struct bytes s3_header(const struct s3_request *r, const char *name)
{
    const struct bytes wanted = bytes_str(name);
    const struct http_header *h;

    for (uint32_t at = 0; (h = s3_next_header(r, &at)) != NULL;)
        if (bytes_ieq(h->name, wanted))
            return h->value.p != NULL ? h->value : BYTES_LIT("");
    return BYTES_NONE;
}

const char *s3_param(const struct s3_request *r, const char *name)
{
    return http_params_get(&r->params, name).p;
}

char *s3_owner(const struct s3_request *r)
{
    S3__Ownership ownership = r->bucket->ownership;
    bool is_handed_over = ownership == S3__OWNERSHIP__OWNER_PREFERRED &&
                          bytes_eq(s3_header(r, "x-amz-acl"), BYTES_LIT("bucket-owner-full-control"));

    if (r->signer == NULL || ownership == S3__OWNERSHIP__OWNER_ENFORCED || is_handed_over)
        return r->bucket->entry->owner;
    return r->signer->name;
}

/* ---- lifetime ---- */

struct s3_request *s3_request_new(struct s3_gateway *g, struct http_req *http)
{
    struct s3_request *r = http_req_alloc(http, sizeof *r);

    if (r == NULL)
        return NULL;
    r->gateway = g;
    r->http = http;
    r->bucket_name = r->key = (char *)"";
    http_params_init(&r->params);
    http->user = r;
    return r;
}

/* While the HTTP server is freed, it still gives turns to connections.  No response can come then, so it ends their requests. */
void s3_request_await_response(struct s3_request *r)
{
    if (!loop_is_current(r->gateway->loop))
        return;
    r->waits_for_response = true;
    LIST_INSERT_HEAD(&r->gateway->awaiting, r, awaiting);
    http_req_hold(r->http);
}

void s3_abort_awaiting(struct s3_gateway *g)
{
    for (struct s3_request *r; (r = LIST_FIRST(&g->awaiting)) != NULL;) {
        s3_enter(r);
        http_req_abort(r->http);
        s3_leave(r);
    }
}

void s3_request_release(struct s3_request *r)
{
    while (r->cleanups != NULL) {
        struct s3_cleanup *c = r->cleanups;

        r->cleanups = c->next;
        c->run(c);
    }
    http_params_release(&r->params);
    arena_release(&r->arena);
}

void *s3_alloc(struct s3_request *r, size_t bytes)
{
    void *p = arena_alloc(&r->arena, bytes);

    if (p == NULL)
        s3_fail(r, S3_SLOW_DOWN);
    return p;
}

void s3_add_cleanup(struct s3_request *r, struct s3_cleanup *c)
{
    c->next = r->cleanups;
    r->cleanups = c;
}

void s3_enter(struct s3_request *r)
{
    http_req_hold(r->http);
}

/* The parser of a form holds its fields, which precede the authorization. */
static uint64_t held_bytes(const struct s3_request *r)
{
    uint64_t query_bytes = r->http->head.query.n + r->params.count * sizeof *r->params.v;

    return r->arena.total + query_bytes + (r->is_form && !r->http->is_authorized ? FORM_PARSER_BYTES + r->http->body_bytes : 0);
}

void s3_leave(struct s3_request *r)
{
    struct http_req *http = r->http;

    http->handler_bytes = held_bytes(r);
    if (r->waits_for_response && (http->replied || http->dead)) {
        r->waits_for_response = false;
        LIST_REMOVE(r, awaiting);
        http_req_drop(http);
    }
    http_req_drop(http);
}

/* ---- calls ---- */

struct request_call {
    struct bucket_call call;
    struct s3_cleanup cleanup;
    struct s3_request *request;
    s3_result_step *next;
    s3_page_step *next_page; /* instead of `next` */
    bool wants_errors;
};

static void cancel_call(struct s3_cleanup *cleanup)
{
    bucket_call_cancel(&CONTAINER_OF(cleanup, struct request_call, cleanup)->call);
}

/* The cause names servers, so it goes to the log and not to the client. */
static void fail_call(struct request_call *c, int rc, const char *error)
{
    static struct log_gate gate;
    uint64_t more;
    const char *cause = error != NULL ? error : dfs_err_text(rc);
    bool logs = log_every(&gate, LOG_INTERVAL_MS, &more);

    if (logs && bucket_call_is_about_files(&c->call))
        log_warning("an S3 request to the files of '%s' has failed: %s", c->call.bucket->binding->name, cause);
    else if (logs)
        log_warning("an S3 request to partition %u has failed: %s", c->call.partition, cause);
    s3_fail(c->request, s3_error_of_cause(rc, error));
}

static void on_call_done(struct bucket_call *call, int rc, struct bytes response)
{
    struct request_call *c = CONTAINER_OF(call, struct request_call, call);
    struct s3_request *r = c->request;
    struct list_page page = {0};

    if (rc == 0 && c->next_page != NULL)
        list_page_parse(&r->arena, response, &page);
    else if (rc == 0)
        page.result = arena_unpack(&r->arena, &s3__result__descriptor, response);
    S3__Result *result = page.result;
    s3_enter(r);
    if (rc != 0)
        fail_call(c, rc, call->error);
    else if (result == NULL)
        fail_call(c, r->arena.failed ? DFS_ENOMEM : DFS_EPROTO, NULL);
    else if (result->error != S3_OK && !c->wants_errors)
        s3_fail_with(r, result);
    else if (!s3_has_ended(r) && c->next_page != NULL)
        c->next_page(r, &page);
    else if (!s3_has_ended(r))
        c->next(r, result);
    s3_leave(r);
}

static bool add_requester(struct s3_request *r, S3__Call *call)
{
    S3__Requester *who = arena_message(&r->arena, &s3__requester__descriptor);
    char *address = arena_alloc(&r->arena, SENDER_TEXT_MAX), *id = arena_text(&r->arena, http_req_id(r->http));

    if (who == NULL || address == NULL || id == NULL)
        return false;
    who->principal = r->signer != NULL ? r->signer->name : (char *)"Anonymous";
    who->address = (char *)sender_format(&r->sender, address);
    who->request_id = id;
    who->operation = (char *)r->operation->name;
    call->requester = who;
    return true;
}

static void start_call(struct s3_request *r, const S3__Bucket *bucket, S3__Call *call, struct request_call how)
{
    struct request_call *c = s3_alloc(r, sizeof *c);

    if (c == NULL)
        return;
    if (bucket != NULL && bucket->n_notifications != 0 && s3_call_changes(call) && !add_requester(r, call)) {
        s3_fail(r, S3_INTERNAL_ERROR);
        return;
    }
    *c = how;
    c->cleanup.run = cancel_call;
    c->request = r;
    c->call.bucket = bucket;
    c->call.timeout_ms = S3_OUTAGE_MS;
    c->call.done = on_call_done;
    int rc = bucket_call_start(&c->call, s3_holders_of(r->gateway), call, &r->arena);

    if (rc != 0)
        fail_call(c, rc, NULL);
    else
        s3_add_cleanup(r, &c->cleanup);
}

void s3_call(struct s3_request *r, const S3__Bucket *bucket, S3__Call *call, s3_result_step *next)
{
    start_call(r, bucket, call, (struct request_call){.next = next});
}

void s3_try_call(struct s3_request *r, const S3__Bucket *bucket, S3__Call *call, s3_result_step *next)
{
    start_call(r, bucket, call, (struct request_call){.next = next, .wants_errors = true});
}

void s3_call_list(struct s3_request *r, S3__List *list, s3_page_step *next)
{
    start_call(r, r->bucket, S3_CALL(LIST, list, list), (struct request_call){.next_page = next});
}
