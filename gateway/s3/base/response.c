/* The responses of request.h: errors, and the response that begins before its operation has ended. */
#include <stdarg.h>
#include <stdio.h>

#include "gateway/s3/base/cors.h"
#include "gateway/s3/base/error_fields.h"
#include "gateway/s3/base/request.h"
#include "gateway/s3/base/xml_reading.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_timing.h"
#include "net/sys/clock.h"

#define KEEP_ALIVE_MS 10000u
/* The AWS SDK for C++ gives up after 3 s with less than one byte a second. */
#define HASTENED_MS 1000u
#define HASTENED_FILLER "    "
#define MESSAGE_MAX 8192u /* a wrong signature's message has the canonical request */
#define HTTP_MESSAGE_MAX 128u
#define ECHO_MAX (S3_KEY_MAX + 128u) /* what is truncated is still too long for a key, so it names no other object */
#define QUEUED_BYTES_MAX (128u << 10) /* the socket could take megabytes, which no budget would count */

struct s3_slow_response {
    struct http_source source;
    struct s3_cleanup cleanup;
    struct s3_request *request;
    struct loop_timer timer;
    struct bytes unsent;
    struct text_buffer document;
    s3_step *put_headers; /* or NULL */
    bool has_begun, is_complete, is_hastened;
};

static bool is_slow(const struct s3_request *r)
{
    return r->slow != NULL && r->slow->has_begun;
}

bool s3_has_ended(const struct s3_request *r)
{
    return r->http->dead || (is_slow(r) ? r->slow->is_complete : r->http->replied);
}

void s3_begin(struct s3_request *r, int status)
{
    if (is_slow(r))
        return;
    http_reply_begin(r->http, status);
    cors_put_headers(r);
    if (http_timing_is_wanted(r->http))
        http_timing_reply(r->http, &(struct http_timing){0}, 0);
}

void s3_respond(struct s3_request *r, int status)
{
    s3_begin(r, status);
    http_reply_bytes(r->http, BYTES_NONE);
}

/* ---- documents ---- */

static void complete_slow_response(struct s3_slow_response *s, struct text_buffer *document)
{
    const size_t sent = sizeof XML_DECLARATION - 1;

    s->document = *document;
    s->unsent = bytes_of(document->data + sent, document->len - sent);
    s->is_complete = true;
    *document = (struct text_buffer){0};
    loop_timer_cancel(&s->timer);
    http_source_ready(s->request->http);
}

void xml_echo(struct xml_writer *w, const char *name, const char *input)
{
    xml_bytes(w, name, bytes_of(input, strnlen(input, ECHO_MAX)));
}

void xml_send(struct s3_request *r, struct xml_writer *w)
{
    xml_close(w, w->root);
    if (w->text.failed && is_slow(r)) {
        http_req_abort(r->http);
    } else if (w->text.failed) {
        http_reply_error(r->http, 503, "out of memory");
    } else if (is_slow(r)) {
        complete_slow_response(r->slow, &w->text);
    } else {
        http_reply_own_header(r->http, BYTES_LIT("Content-Type"), BYTES_LIT("application/xml"));
        if (w->text.len > QUEUED_BYTES_MAX)
            http_req_bound_unsent(r->http, QUEUED_BYTES_MAX);
        http_reply_bytes(r->http, bytes_of(w->text.data, w->text.len));
    }
    text_release(&w->text);
}

static int next_slow_piece(struct http_source *source, struct http_piece *out)
{
    struct s3_slow_response *s = CONTAINER_OF(source, struct s3_slow_response, source);

    if (s->unsent.n == 0)
        return s->is_complete ? 1 : DFS_EAGAIN;
    *out = (struct http_piece){.mem = s->unsent};
    s->unsent = BYTES_NONE;
    return 0;
}

static void keep_slow_source(struct http_source *source)
{
    (void)source; /* it is in the request's arena */
}

static void on_slow_timer(void *arg)
{
    struct s3_slow_response *s = arg;
    struct s3_request *r = s->request;

    if (s3_has_ended(r))
        return;
    s3_enter(r);
    loop_timer_set(&s->timer, s->is_hastened ? HASTENED_MS : clock_interval_ms(KEEP_ALIVE_MS));
    if (s->has_begun) {
        if (s->unsent.n == 0)
            s->unsent = bytes_str(s->is_hastened ? HASTENED_FILLER : " ");
        http_source_ready(r->http);
    } else {
        s3_begin(r, 200);
        if (s->put_headers != NULL)
            s->put_headers(r);
        http_reply_own_header(r->http, BYTES_LIT("Content-Type"), BYTES_LIT("application/xml"));
        s->has_begun = true;
        s->unsent = BYTES_LIT(XML_DECLARATION);
        http_reply_source(r->http, &s->source, HTTP_LENGTH_UNKNOWN);
        r->http->drops_headers = true;
    }
    s3_leave(r);
}

static void release_slow_response(struct s3_cleanup *cleanup)
{
    struct s3_slow_response *s = CONTAINER_OF(cleanup, struct s3_slow_response, cleanup);

    loop_timer_release(&s->timer);
    text_release(&s->document);
}

void s3_keep_alive(struct s3_request *r, s3_step *put_headers)
{
    struct s3_slow_response *s = r->slow == NULL ? arena_alloc(&r->arena, sizeof *s) : NULL;

    if (s == NULL)
        return;
    s->source = (struct http_source){.next = next_slow_piece, .free = keep_slow_source};
    s->cleanup.run = release_slow_response;
    s->request = r;
    s->put_headers = put_headers;
    r->slow = s;
    s3_add_cleanup(r, &s->cleanup);
    loop_timer_init(&s->timer, r->gateway->loop, on_slow_timer, s);
    loop_timer_set(&s->timer, clock_interval_ms(KEEP_ALIVE_MS));
}

void s3_hasten_keep_alive(struct s3_request *r)
{
    struct s3_slow_response *s = r->slow;

    if (s == NULL || s->is_hastened || s->is_complete || (!s->has_begun && s->put_headers == NULL))
        return;
    s->is_hastened = true;
    loop_timer_set(&s->timer, HASTENED_MS);
}

/* ---- errors ---- */

/* An error document has no namespace: some SDKs do not recognise it with one. */
static void begin_error(struct xml_writer *w, const char *code, struct bytes message, struct bytes request_id)
{
    *w = (struct xml_writer){.root = "Error"};
    text_append(&w->text, BYTES_LIT(XML_DECLARATION "<Error>"));
    xml_text(w, "Code", code);
    xml_bytes(w, "Message", message);
    xml_bytes(w, "RequestId", request_id);
}

static void send_sts_error(struct s3_request *r, const struct s3_error_info *info, const char *message)
{
    struct xml_writer w;

    xml_begin_sts(&w, "ErrorResponse");
    xml_open(&w, "Error");
    xml_text(&w, "Type", info->status >= 500 ? "Receiver" : "Sender");
    xml_text(&w, "Code", info->code);
    xml_text(&w, "Message", message != NULL ? message : info->text);
    xml_close(&w, "Error");
    xml_bytes(&w, "RequestId", http_req_id(r->http));
    xml_send(r, &w);
}

bool s3_fail_begun(struct s3_request *r, enum s3_error error, const char *message)
{
    return s3_fail_begun_with(r, error, message, &(struct s3_error_field){0});
}

bool s3_fail_begun_with(struct s3_request *r, enum s3_error error, const char *message, const struct s3_error_field *fields)
{
    const struct s3_error_info *info = s3_error_info(error);
    struct xml_writer w;

    if (s3_has_ended(r))
        return false;
    r->error = error;
    if (r->operation != NULL && (r->operation->flags & S3_IS_STS) != 0) {
        send_sts_error(r, info, message);
        return false;
    }
    begin_error(&w, info->code, bytes_str(message != NULL ? message : info->text), http_req_id(r->http));
    if (r->bucket_name[0] != '\0')
        xml_echo(&w, "BucketName", r->bucket_name);
    if (r->key[0] != '\0')
        xml_echo(&w, "Key", r->key);
    if (fields->name == NULL)
        s3_write_error_fields(r, &w);
    for (; fields->name != NULL; fields++)
        xml_echo(&w, fields->name, fields->value);
    xml_send(r, &w);
    return false;
}

static bool fail(struct s3_request *r, enum s3_error error, const char *message)
{
    if (s3_has_ended(r))
        return false;
    s3_begin(r, s3_error_info(error)->status);
    return s3_fail_begun(r, error, message);
}

bool s3_fail(struct s3_request *r, enum s3_error error)
{
    return fail(r, error, NULL);
}

bool s3_fail_with(struct s3_request *r, const S3__Result *result)
{
    return fail(r, result->error, result->message[0] != '\0' ? result->message : NULL);
}

bool s3_failf(struct s3_request *r, enum s3_error error, const char *fmt, ...)
{
    char message[MESSAGE_MAX];
    va_list args;

    va_start(args, fmt);
    vsnprintf(message, sizeof message, fmt, args);
    va_end(args);
    return fail(r, error, message);
}

static const char *code_of_status(int status)
{
    switch (status) {
    case 408:
        return "RequestTimeout";
    case 414:
        return "InvalidURI";
    case 431:
        return "RequestHeaderSectionTooLarge";
    case 429:
    case 503:
        return "SlowDown";
    case 501:
        return "NotImplemented";
    default:
        return status >= 500 ? "InternalError" : "BadRequest";
    }
}

size_t s3_format_http_error(int status, struct bytes message, struct bytes request_id, char *out)
{
    bool is_truncated = bytes_eq(message, BYTES_LIT(HTTP_BODY_TRUNCATED));
    const char *code = is_truncated ? s3_error_info(S3_INCOMPLETE_BODY)->code : code_of_status(status);
    struct xml_writer w;

    begin_error(&w, code, bytes_of(message.p, min_u64(message.n, HTTP_MESSAGE_MAX)), request_id);
    xml_close(&w, w.root);
    size_t n = w.text.failed || w.text.len > HTTP_ERROR_BODY_MAX ? 0 : w.text.len;
    if (n != 0)
        memcpy(out, w.text.data, n);
    text_release(&w.text);
    return n;
}

struct xml_node *xml_document(struct s3_request *r, const char *name)
{
    struct xml_node *root = NULL;
    int rc = xml_parse(&r->arena, r->document, &root);

    if (rc == 0 && strcmp(root->name, name) == 0)
        return root;
    s3_fail(r, rc == DFS_ENOMEM ? S3_SLOW_DOWN : S3_MALFORMED_XML);
    return NULL;
}

bool s3_fail_reading(struct s3_request *r, const struct xml_reading *x)
{
    return fail(r, x->error, x->message);
}

bool xml_has_only(struct s3_request *r, const struct xml_node *parent, const char *const *names)
{
    struct xml_reading reading = {.arena = &r->arena};

    return xml_expect(&reading, parent, names) || s3_fail_reading(r, &reading);
}
