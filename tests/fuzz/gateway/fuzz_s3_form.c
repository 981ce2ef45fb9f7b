/* Any bytes as a POST form with the boundary "B".  The fields, the file and the verdict do not depend on how the body is cut into
 * pieces.  The field "policy" is plain JSON here and is encoded afterwards, so that mutations reach the checks of the policy. */
#include <sodium.h>
#include <stddef.h>
#include <stdint.h>

#include "gateway/s3/auth/form_policy.h"
#include "needle/check.h"

#define NOW_S UINT64_C(1369353600)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct receiver {
    size_t most;
    struct text_buffer fields, file;
};

static size_t take(void *arg, struct bytes content)
{
    struct receiver *r = arg;
    content.n = min_u64(content.n, r->most);
    text_append(&r->file, content);
    return content.n;
}

static void encode(struct arena *a, struct bytes *value)
{
    size_t bytes = sodium_base64_encoded_len(value->n, sodium_base64_VARIANT_ORIGINAL);
    char *text = arena_alloc(a, bytes);
    CHECK(text != NULL);
    *value = bytes_str(sodium_bin2base64(text, bytes, (const unsigned char *)value->p, value->n, sodium_base64_VARIANT_ORIGINAL));
}

static enum s3_error check_fields(struct form *f, struct receiver *r)
{
    struct signature s;
    for (uint32_t i = 0; i < f->field_count; i++) {
        CHECK(strlen(f->fields[i].value.p) == f->fields[i].value.n);
        text_printf(&r->fields, "%s=%s\n", f->fields[i].name.p, f->fields[i].value.p);
        if (bytes_eq(f->fields[i].name, BYTES_LIT("policy")))
            encode(f->arena, &f->fields[i].value);
    }
    enum s3_error error = form_signature(f, &s).error;
    if (error == S3_OK && s.kind != SIGNATURE_NONE)
        error = form_check_policy(f, "photos", NOW_S).error;
    return error != S3_OK ? error : form_to_headers(f).error;
}

static bool is_accepted(struct bytes in, size_t step, struct receiver *r)
{
    static struct form f;
    struct arena arena = {0};
    enum s3_error error = form_init(&f, &arena, BYTES_LIT("multipart/form-data; boundary=B"), take, r).error;
    for (size_t at = 0, used = 0; at < in.n && error == S3_OK; at += used) {
        bool had_file = f.has_file, stopped;
        error = form_feed(&f, bytes_of(in.p + at, min_u64(in.n - at, step)), &used, &stopped).error;
        if (error == S3_OK && f.has_file && !had_file) {
            CHECK(stopped && r->file.len == 0);
            error = check_fields(&f, r);
        }
    }
    if (error == S3_OK && (error = form_end(&f).error) == S3_OK)
        CHECK(r->file.len >= f.file_min);
    CHECK(r->file.len <= f.file_max);
    form_release(&f);
    arena_release(&arena);
    return error == S3_OK;
}

static bool are_equal(const struct text_buffer *a, const struct text_buffer *b)
{
    return bytes_eq(bytes_of(a->data, a->len), bytes_of(b->data, b->len));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct receiver whole = {.most = SIZE_MAX}, pieces = {.most = 1 + size % 5};
    bool accepted = is_accepted(bytes_of(data, size), SIZE_MAX, &whole);
    CHECK(accepted == is_accepted(bytes_of(data, size), 1 + size % 17, &pieces));
    CHECK(are_equal(&whole.fields, &pieces.fields) && (!accepted || are_equal(&whole.file, &pieces.file)));
    text_release(&whole.fields);
    text_release(&whole.file);
    text_release(&pieces.fields);
    text_release(&pieces.file);
    return 0;
}
