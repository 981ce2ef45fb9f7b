/* Stores and returns the CORS rules of a bucket, and responds to preflights. */
#include "gateway/s3/api/bucket_handlers.h"
#include "gateway/s3/base/cors.h"
#include "gateway/s3/base/xml.h"
#include "net/text/ascii.h"

#define RULES_MAX 100u
#define DOCUMENT_MAX (64u << 10)

void s3_preflight(struct s3_request *r)
{
    const struct http_head *head = &r->http->head;

    if (http_header_get(head, "origin").n == 0 || http_header_get(head, "access-control-request-method").n == 0)
        s3_failf(r, S3_BAD_REQUEST, "A preflight needs the headers Origin and Access-Control-Request-Method.");
    else if (!cors_allows(r)) /* the text begins as in AWS, with its spelling, because clients compare it */
        s3_failf(r, S3_ACCESS_FORBIDDEN,
                 "CORSResponse: This CORS request is not allowed. This is usually because the evalution of Origin, request "
                 "method / Access-Control-Request-Method or Access-Control-Request-Headers are not whitelisted by the bucket.");
    else
        s3_respond(r, 200);
}

static void put_texts(struct xml_writer *w, const char *name, char *const *texts, size_t count)
{
    for (size_t i = 0; i < count; i++)
        xml_text(w, name, texts[i]);
}

void s3_get_cors(struct s3_request *r)
{
    struct xml_writer w;

    if (r->bucket->n_cors == 0) {
        s3_fail(r, S3_NO_SUCH_CORS_CONFIGURATION);
        return;
    }
    s3_begin(r, 200);
    xml_begin(&w, "CORSConfiguration");
    for (size_t i = 0; i < r->bucket->n_cors; i++) {
        const S3__CorsRule *rule = r->bucket->cors[i];

        xml_open(&w, "CORSRule");
        if (rule->id[0] != '\0')
            xml_text(&w, "ID", rule->id);
        put_texts(&w, "AllowedOrigin", rule->origins, rule->n_origins);
        put_texts(&w, "AllowedMethod", rule->methods, rule->n_methods);
        put_texts(&w, "AllowedHeader", rule->headers, rule->n_headers);
        put_texts(&w, "ExposeHeader", rule->exposed, rule->n_exposed);
        if (rule->has_max_age)
            xml_number(&w, "MaxAgeSeconds", rule->max_age_s);
        xml_close(&w, "CORSRule");
    }
    xml_send(r, &w);
}

static bool read_texts(struct s3_request *r, const struct xml_node *rule, const char *name, bool (*is_valid)(const char *text),
                       char ***texts, size_t *count)
{
    *texts = s3_alloc(r, xml_count(rule, name) * sizeof **texts);
    if (*texts == NULL)
        return false;
    for (const struct xml_node *node = xml_child(rule, name); node != NULL; node = xml_next(node)) {
        if (!is_valid(node->text))
            return s3_failf(r, S3_INVALID_REQUEST, "'%.100s' is not a valid %s.", node->text, name);
        (*texts)[(*count)++] = node->text;
    }
    return true;
}

static bool read_rule(struct s3_request *r, const struct xml_node *node, S3__CorsRule *rule)
{
    const char *max_age = xml_child_text(node, "MaxAgeSeconds");
    uint64_t seconds = 0;

    s3__cors_rule__init(rule);
    if (!xml_has_only(r, node,
                      NAMES("ID", "AllowedOrigin+", "AllowedMethod+", "AllowedHeader+", "ExposeHeader+", "MaxAgeSeconds")) ||
        !read_texts(r, node, "AllowedOrigin", cors_is_pattern, &rule->origins, &rule->n_origins) ||
        !read_texts(r, node, "AllowedMethod", cors_is_method, &rule->methods, &rule->n_methods) ||
        !read_texts(r, node, "AllowedHeader", cors_is_pattern, &rule->headers, &rule->n_headers) ||
        !read_texts(r, node, "ExposeHeader", cors_is_header_name, &rule->exposed, &rule->n_exposed))
        return false;
    if (rule->n_origins == 0 || rule->n_methods == 0 ||
        (max_age != NULL && (!bytes_u64(bytes_str(max_age), &seconds) || seconds > INT32_MAX)))
        return s3_fail(r, S3_MALFORMED_XML);
    rule->id = xml_child_text(node, "ID");
    rule->has_max_age = max_age != NULL;
    rule->max_age_s = (uint32_t)seconds;
    return true;
}

void s3_put_cors(struct s3_request *r)
{
    S3__Bucket values = S3__BUCKET__INIT;
    S3__CorsRule *rules[RULES_MAX];

    if (r->document.n > DOCUMENT_MAX) {
        s3_failf(r, S3_MAX_MESSAGE_LENGTH_EXCEEDED, "A CORS configuration has at most %u bytes.", DOCUMENT_MAX);
        return;
    }
    const struct xml_node *root = xml_document(r, "CORSConfiguration");
    size_t count = xml_count(root, "CORSRule");
    if (count == 0 || count > RULES_MAX) {
        s3_failf(r, S3_MALFORMED_XML, "A CORS configuration has 1 to %u rules.", RULES_MAX);
        return;
    }
    for (const struct xml_node *node = xml_child(root, "CORSRule"); node != NULL; node = xml_next(node)) {
        S3__CorsRule *rule = s3_alloc(r, sizeof *rule);

        if (rule == NULL || !read_rule(r, node, rule))
            return;
        rules[values.n_cors++] = rule;
    }
    values.cors = rules;
    s3_change_setting(r, S3__SETTING__CORS, &values);
}

void s3_delete_cors(struct s3_request *r)
{
    s3_change_setting(r, S3__SETTING__CORS, NULL);
}
