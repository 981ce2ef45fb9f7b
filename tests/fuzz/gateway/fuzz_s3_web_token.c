/* The input has four lines: a set of keys, a token, and the header and the claims of a second token, which the target encodes.  A
 * token is accepted only with the claims that the role trusts, and never with a changed signature. */
#include <sodium.h>
#include <stddef.h>
#include <stdint.h>

#include "gateway/s3/auth/web_token.h"
#include "needle/check.h"
#include "net/text/ascii.h"

#define NOW_S 1800000000u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *encode(struct arena *a, struct bytes text)
{
    size_t bytes = sodium_base64_encoded_len(text.n, sodium_base64_VARIANT_URLSAFE_NO_PADDING);

    return sodium_bin2base64(arena_alloc(a, bytes), bytes, (const uint8_t *)text.p, text.n,
                             sodium_base64_VARIANT_URLSAFE_NO_PADDING);
}

static void verify(struct arena *a, struct bytes text, struct key_set keys)
{
    const S3__Trust trust = {.issuer = (char *)"https://issuer", .audience = (char *)"dfs", .subject = (char *)"system:*:pro?:*"};
    struct web_token t;
    struct verdict v = web_token_parse(a, text, &t);

    if (v.error == S3_OK)
        v = web_token_verify(&t, keys, &trust, NOW_S);
    CHECK(v.error == S3_OK || v.error == S3_EXPIRED_WEB_TOKEN || (v.error == S3_INVALID_IDENTITY_TOKEN && v.message != NULL));
    if (v.error != S3_OK)
        return;
    CHECK(strcmp(t.issuer, trust.issuer) == 0 && strstr(t.subject, ":pro") != NULL && t.expires_s > NOW_S - 300);
    ((char *)t.signature.p)[t.signature.n - 1] ^= 1;
    CHECK(web_token_verify(&t, keys, &trust, NOW_S).error == S3_INVALID_IDENTITY_TOKEN);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes rest = bytes_of(data, min_u64(size, 2 * KEY_SET_TEXT_MAX)), lines[4] = {0};
    struct arena arena = {0};
    struct key_set keys = {0};

    for (size_t i = 0; i < ARRAY_LEN(lines); i++)
        bytes_split(&rest, '\n', &lines[i]);
    if (key_set_parse(&arena, lines[0], &keys) == NULL)
        CHECK(keys.count != 0 && keys.count <= KEY_SET_KEYS_MAX && key_set_has(keys, keys.v[0]->id));
    for (size_t i = 0; i < keys.count; i++)
        CHECK((keys.v[i]->point.len >= 65) != (keys.v[i]->modulus.len >= 256));
    verify(&arena, lines[1], keys);
    verify(&arena, bytes_str(arena_printf(&arena, "%s.%s.AAAA", encode(&arena, lines[2]), encode(&arena, lines[3]))), keys);
    arena_release(&arena);
    return 0;
}
