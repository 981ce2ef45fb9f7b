/* Uses the input as a token, as request headers, and as correctly signed claims, which mutation alone would never reach. */
#include <sodium.h>

#include "needle/check.h"
#include "net/text/ascii.h"
#include "net/auth/tokens.h"

#define SECRET "a key that signed nothing in the corpus"
#define BASE64URL sodium_base64_VARIANT_URLSAFE_NO_PADDING

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void as_claims(struct bytes claims)
{
    char token[2 * JWT_TAKEN_MAX], why[TOKEN_WHY_MAX], *w = stpcpy(token, "eyJhbGciOiJIUzI1NiJ9.");
    uint8_t mac[HMAC_BYTES];
    struct hmac_key key;

    w += strlen(
        sodium_bin2base64(w, sodium_base64_ENCODED_LEN(claims.n, BASE64URL), (const uint8_t *)claims.p, claims.n, BASE64URL));
    hmac_key_init(&key, BYTES_LIT(SECRET));
    hmac_of(&key, bytes_of(token, (size_t)(w - token)), mac);
    sodium_bin2base64(stpcpy(w, "."), 2 * sizeof mac, mac, sizeof mac, BASE64URL);
    CHECK(token_check(TOKEN_WRITE, bytes_str(token), BYTES_LIT("/3,01637037d6_1"), why) != JWT_BAD_SIGNATURE);
}

/* What is issued for a file is valid for it, unless its "_N" is greater than any assign gives. */
static void as_file(struct bytes file)
{
    char token[JWT_TEXT_MAX];
    size_t n = token_issue(&(struct token_grant){.use = TOKEN_WRITE, .file = file}, token);
    struct bytes rest = file, id;
    struct fid fid, first;

    if (n != 0 && fid_parse(file, &fid) == 0 && bytes_split(&rest, '_', &id) && fid_parse(id, &first) == 0)
        CHECK((token_check(TOKEN_WRITE, bytes_of(token, n), file, NULL) == JWT_GOOD) == (fid.key - first.key < UINT32_MAX));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct security_options keys = {.write = {.key.text = SECRET, .other_key.text = ""},
                                                 .read = {.key.text = "", .other_key.text = ""}};
    struct bytes text = bytes_of(data, size), token = text;
    char why[TOKEN_WHY_MAX];
    struct http_head head;
    size_t scanned = 0;
    int status;

    CHECK(tokens_needed(TOKEN_WRITE) || tokens_configure(&keys) == 0);
    if (http_parse_request(text, &scanned, &head, &status) == 0)
        token = token_of_request(&head);
    CHECK(token_check(TOKEN_WRITE, token, BYTES_LIT("3,01637037d6"), why) != JWT_GOOD);
    as_claims(bytes_of(data, min_u64(size, JWT_TAKEN_MAX)));
    as_file(text);
    return 0;
}
