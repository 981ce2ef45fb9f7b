/* The arguments and the lifetime of a request. */
#include "gateway/s3/base/request.h"

#include <stdio.h>

#include "net/text/ascii.h"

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

char *s3_sender_name(const struct s3_request *r, char out[S3_SENDER_BYTES])
{
    const char *child = r->session_name != NULL ? r->session_name : r->account != NULL ? r->account->name : NULL;

    snprintf(out, S3_SENDER_BYTES, "%s%s%s", r->signer != NULL ? r->signer->name : "-", child != NULL ? "/" : "",
             child != NULL ? child : "");
    return out;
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
