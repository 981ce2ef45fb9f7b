/* Any bytes as the head of an S3 request.  Headers are unique once they are joined, and the text to sign has bounded length. */
#include <stddef.h>
#include <stdint.h>

#include "gateway/s3/auth/signature.h"
#include "needle/check.h"
#include "net/text/ascii.h"

#define NOW_S UINT64_C(1369353600) /* the time of the requests in the corpus */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_text(const struct signed_request *q, const struct signature *s, enum signed_form form)
{
    struct text_buffer text = {0};
    struct sigv4_signer signer = {.scope = s->scope};
    if (signature_text(q, s, form, &text).error == S3_OK) {
        CHECK(text.len <= 4 * (size_t)q->head->head_bytes + 256);
        if (s->kind == SIGNATURE_V4) {
            CHECK(sigv4_derive_key(&signer.key, BYTES_LIT("secret"), s->scope) == 0);
            sigv4_sign_request(&signer, bytes_of(text.data, text.len));
        }
        CHECK(s->kind == SIGNATURE_V4 ? !sigv4_matches(&signer, s->value)
                                      : !signature_v2_matches(BYTES_LIT("secret"), bytes_of(text.data, text.len), s->value));
    }
    text_release(&text);
}

static void check_request(struct arena *arena, struct http_head *head, const struct http_params *params)
{
    struct signed_request q = {.head = head, .params = params, .subresource = "retention"};
    struct http_header *query_headers;
    struct signature s;

    CHECK(signature_join_headers(arena, head).error == S3_OK);
    for (uint32_t i = 0; i < head->header_count; i++)
        for (uint32_t k = 0; k < i; k++)
            CHECK(!bytes_ieq(head->headers[i].name, head->headers[k].name));
    if (signature_query_headers(arena, head, params, &query_headers, &q.query_header_count).error != S3_OK)
        return;
    q.query_headers = query_headers;
    q.host_bucket = head->head_bytes % 2 == 0 ? "bucket" : NULL;
    for (uint32_t i = 0; i < q.query_header_count; i++)
        CHECK(http_is_value(query_headers[i].value) && http_header_get(head, query_headers[i].name.p).p == NULL);
    if (signature_parse(&q, NOW_S, &s).error == S3_OK && s.kind != SIGNATURE_NONE)
        for (enum signed_form form = SIGNED_USUALLY; form < SIGNED_FORMS; form++)
            check_text(&q, &s, form);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct http_head head;
    struct http_params params = {0};
    struct arena arena = {0};
    size_t scanned = 0;
    int status;

    if (http_parse_request(bytes_of(data, size), &scanned, &head, &status) == 0 && http_params_parse(&params, head.query) == 0)
        check_request(&arena, &head, &params);
    http_params_release(&params);
    arena_release(&arena);
    return 0;
}
