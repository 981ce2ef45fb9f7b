#include "gateway/s3/base/cors.h"

#include "gateway/s3/base/names.h"
#include "net/text/ascii.h"
#include "net/text/text_buffer.h"

/* MinIO allows everything on a bucket that has no rules, and the applications that were written for it rely on that. */
static char *anything[] = {(char *)"*"};
static const S3__CorsRule open_rule = {
    .n_origins = 1, .origins = anything, .n_methods = 1, .methods = anything,
    .n_headers = 1, .headers = anything, .n_exposed = 1, .exposed = anything,
};

/* A pattern has at most one asterisk. */
static bool matches(const char *pattern, struct bytes text)
{
    const char *star = strchr(pattern, '*');

    if (star == NULL)
        return bytes_ieq(bytes_str(pattern), text);
    struct bytes head = bytes_of(pattern, (size_t)(star - pattern)), tail = bytes_str(star + 1);
    return text.n >= head.n + tail.n && bytes_has_iprefix(text, head) &&
           bytes_ieq(bytes_of(text.p + text.n - tail.n, tail.n), tail);
}

static const char *first_match(char *const *patterns, size_t count, struct bytes text)
{
    for (size_t i = 0; i < count; i++)
        if (matches(patterns[i], text))
            return patterns[i];
    return NULL;
}

static bool allows_headers(const S3__CorsRule *rule, struct bytes list)
{
    struct bytes name;

    for (uint32_t count = 0; bytes_split(&list, ',', &name); count++) {
        name = bytes_trim(name);
        if (count == HTTP_HEADERS_MAX || (name.n != 0 && first_match(rule->headers, rule->n_headers, name) == NULL))
            return false;
    }
    return true;
}

static struct bytes method_of(const struct http_head *head)
{
    struct bytes announced = http_header_get(head, "access-control-request-method");

    return announced.n != 0 ? announced : head->method_text;
}

static struct bytes announced_headers(const struct http_head *head)
{
    return head->method == HTTP_OPTIONS ? http_header_get(head, "access-control-request-headers") : BYTES_NONE;
}

static bool has_rules(const struct s3_request *r)
{
    return r->bucket != NULL && r->bucket->n_cors != 0;
}

static const S3__CorsRule *find_rule(const struct s3_request *r)
{
    const struct http_head *head = &r->http->head;
    struct bytes origin = http_header_get(head, "origin");

    if (origin.n == 0)
        return NULL;
    if (!has_rules(r))
        return r->gateway->options->acts_as_minio ? &open_rule : NULL;
    for (size_t i = 0; i < r->bucket->n_cors; i++) {
        const S3__CorsRule *rule = r->bucket->cors[i];

        if (first_match(rule->origins, rule->n_origins, origin) != NULL &&
            first_match(rule->methods, rule->n_methods, method_of(head)) != NULL && allows_headers(rule, announced_headers(head)))
            return rule;
    }
    return NULL;
}

bool cors_allows(const struct s3_request *r)
{
    return find_rule(r) != NULL;
}

static void put_list(struct http_req *http, const char *name, char *const *values, size_t count)
{
    struct text_buffer list = {0};

    for (size_t i = 0; i < count; i++)
        text_printf(&list, "%s%s", i != 0 ? ", " : "", values[i]);
    if (count != 0 && !list.failed)
        http_reply_header(http, name, bytes_of(list.data, list.len));
    text_release(&list);
}

void cors_put_headers(struct s3_request *r)
{
    struct http_req *http = r->http;

    if (!has_rules(r) && !r->gateway->options->acts_as_minio)
        return;
    /* Also without a match, or a cache would serve a response without these headers to a page that needs them. */
    http_reply_header(http, "Vary", BYTES_LIT("Origin, Access-Control-Request-Headers, Access-Control-Request-Method"));
    const S3__CorsRule *rule = find_rule(r);
    if (rule == NULL)
        return;
    struct bytes origin = http_header_get(&http->head, "origin"), headers = announced_headers(&http->head);
    bool is_for_all = strcmp(first_match(rule->origins, rule->n_origins, origin), "*") == 0;

    http_reply_header(http, "Access-Control-Allow-Origin", is_for_all ? BYTES_LIT("*") : origin);
    if (!is_for_all)
        http_reply_header(http, "Access-Control-Allow-Credentials", BYTES_LIT("true"));
    if (rule == &open_rule)
        http_reply_header(http, "Access-Control-Allow-Methods", method_of(&http->head));
    else
        put_list(http, "Access-Control-Allow-Methods", rule->methods, rule->n_methods);
    const char *names = headers.n != 0 ? arena_lower(&r->arena, headers) : NULL; /* in lower case, as AWS sends them */
    if (names != NULL)
        http_reply_header(http, "Access-Control-Allow-Headers", bytes_str(names));
    put_list(http, "Access-Control-Expose-Headers", rule->exposed, rule->n_exposed);
    if (rule->has_max_age)
        http_reply_headerf(http, "Access-Control-Max-Age", "%u", rule->max_age_s);
}

/* ---- the texts of a rule ---- */

bool cors_is_method(const char *text)
{
    return is_one_of(bytes_str(text), NAMES("GET", "HEAD", "PUT", "POST", "DELETE"));
}

bool cors_is_pattern(const char *text)
{
    return http_is_value(bytes_str(text)) && strchr(text, '*') == strrchr(text, '*');
}

bool cors_is_header_name(const char *text)
{
    return http_is_token(bytes_str(text));
}
