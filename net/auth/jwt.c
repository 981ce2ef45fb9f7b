/* A token is checked on every request, so the form that masters write is parsed in place.  Any other form goes through the JSON
 * library.  Claims are parsed only after the signature is verified. */
#include "net/auth/jwt.h"

#include <jansson.h>
#include <sodium.h>
#include <string.h>

#include "net/text/ascii.h"
#include "net/text/number_text.h"

#define USUAL_HEADER "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9" /* {"alg":"HS256","typ":"JWT"} */
#define CLAIMS_MAX 144u
#define DATES_MAX (sizeof ",\"iat\":,\"doubt\":" + 2 * (size_t)NUMBER_TEXT_MAX)
#define BASE64URL sodium_base64_VARIANT_URLSAFE_NO_PADDING
#define ENCODED(bytes) sodium_base64_ENCODED_LEN(bytes, BASE64URL) /* includes the terminator */

static_assert(sizeof USUAL_HEADER + ENCODED(CLAIMS_MAX) + ENCODED(HMAC_BYTES) <= JWT_TEXT_MAX, "a token fits");

/* ---- signing ---- */

static char *put_number(char *w, const char *name, uint64_t value)
{
    char text[NUMBER_TEXT_MAX];
    size_t n = number_text_u64(value, text);

    return mempcpy(stpcpy(w, name), text, n);
}

static char *put_part(char *w, const void *p, size_t n)
{
    *w++ = '.';
    return w + strlen(sodium_bin2base64(w, ENCODED(n), p, n, BASE64URL));
}

static char *put_dates(char *w, const struct jwt_claims *claims)
{
    if (claims->issued_s != 0)
        w = put_number(w, ",\"iat\":", claims->issued_s);
    if (claims->doubt_s != 0)
        w = put_number(w, ",\"doubt\":", claims->doubt_s);
    return w;
}

size_t jwt_sign(const struct hmac_key *key, const struct jwt_claims *claims, char out[JWT_TEXT_MAX])
{
    char json[CLAIMS_MAX + DATES_MAX], *w = stpcpy(stpcpy(json, "{\"fid\":\""), claims->fid);
    uint8_t mac[HMAC_BYTES];

    *w++ = '"';
    if (claims->expires_s != JWT_NEVER)
        w = put_number(w, ",\"exp\":", claims->expires_s);
    if (claims->count != 0)
        w = put_number(w, ",\"count\":", claims->count);
    if (claims->no_manifest)
        w = stpcpy(w, ",\"cm\":false");
    if (claims->no_chunks)
        w = stpcpy(w, ",\"chunks\":false");
    if (claims->read_only)
        w = stpcpy(w, ",\"read\":true");
    char *after_dates = put_dates(w, claims);
    if (after_dates < json + CLAIMS_MAX)
        w = after_dates;
    *w++ = '}';
    w = put_part(stpcpy(out, USUAL_HEADER), json, (size_t)(w - json));
    hmac_of(key, bytes_of(out, (size_t)(w - out)), mac);
    return (size_t)(put_part(w, mac, sizeof mac) - out);
}

/* ---- verifying ---- */

/* Decodes up to four characters to 24 bits; higher bits are set if one is not base64url.  It uses a table, because libsodium's
 * constant-time decoder would cost as much as the HMAC, and the sender knows this text anyway. */
static inline uint32_t group_bits(const char *p, size_t n)
{
    static const uint8_t value_plus_1[256] = {
        ['A'] = 1,  2,  3,  4,  5,  6,  7,  8,  9,  10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26,
        ['a'] = 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40, 41, 42, 43, 44, 45, 46, 47, 48, 49, 50, 51, 52,
        ['0'] = 53, 54, 55, 56, 57, 58, 59, 60, 61, 62, ['-'] = 63, ['_'] = 64,
    };
    uint32_t bits = 0;

#pragma GCC unroll 4
    for (size_t i = 0; i < n; i++)
        bits |= (value_plus_1[(uint8_t)p[i]] - 1u) << (18 - 6 * i);
    return bits;
}

/* base64url without padding, into at most text.n bytes. */
static bool decode(struct bytes text, char *out, size_t *n)
{
    size_t left = text.n % 4;
    uint32_t all = 0, bits;
    char *w = out;

    for (const char *p = text.p; p < text.p + text.n - left; p += 4) {
        all |= bits = group_bits(p, 4);
        *w++ = (char)(bits >> 16);
        *w++ = (char)(bits >> 8);
        *w++ = (char)bits;
    }
    all |= bits = group_bits(text.p + text.n - left, left);
    for (size_t i = 1; i < left; i++, bits <<= 8)
        *w++ = (char)(bits >> 16);
    *n = (size_t)(w - out);
    return all >> 24 == 0 && left != 1 && (bits & 0xffffff) == 0;
}

static enum jwt_verdict check_header(struct bytes encoded, char *scratch)
{
    enum jwt_verdict verdict = JWT_MALFORMED;
    const char *algorithm;
    json_t *header;
    size_t n;

    if (bytes_eq(encoded, BYTES_LIT(USUAL_HEADER)))
        return JWT_GOOD;
    if (!decode(encoded, scratch, &n))
        return JWT_MALFORMED;
    header = json_loadb(scratch, n, JSON_REJECT_DUPLICATES, NULL);
    algorithm = json_string_value(json_object_get(header, "alg"));
    if (algorithm != NULL && json_object_get(header, "crit") == NULL) /* RFC 7515: extensions that must be understood */
        verdict = strcmp(algorithm, "HS256") == 0 ? JWT_GOOD : JWT_BAD_ALGORITHM;
    json_decref(header);
    return verdict;
}

static bool is_signed(const struct hmac_key *keys, size_t key_count, struct bytes text, struct bytes signature)
{
    uint8_t mac[HMAC_BYTES];

    for (size_t i = 0; i < key_count && signature.n == HMAC_BYTES; i++) {
        hmac_of(&keys[i], text, mac);
        if (crypto_verify_32(mac, (const uint8_t *)signature.p) == 0)
            return true;
    }
    return false;
}

static bool take(struct bytes *rest, struct bytes word)
{
    if (rest->n < word.n || memcmp(rest->p, word.p, word.n) != 0)
        return false;
    *rest = bytes_of(rest->p + word.n, rest->n - word.n);
    return true;
}

/* False if the name is present without a number. */
static bool take_number(struct bytes *rest, struct bytes name, uint64_t *out)
{
    struct bytes digits;

    if (!take(rest, name))
        return true;
    digits = bytes_of(rest->p, 0);
    while (digits.n < rest->n && ascii_is_digit(rest->p[digits.n]))
        digits.n++;
    return bytes_u64(digits, out) && take(rest, digits);
}

static bool read_usual_claims(struct bytes rest, struct jwt_claims *c)
{
    struct bytes fid;

    *c = (struct jwt_claims){.expires_s = JWT_NEVER};
    if (!take(&rest, BYTES_LIT("{\"fid\":\"")) || !bytes_split(&rest, '"', &fid) || fid.n >= sizeof c->fid ||
        memchr(fid.p, '\\', fid.n) != NULL)
        return false;
    memcpy(c->fid, fid.p, fid.n);
    if (!take_number(&rest, BYTES_LIT(",\"exp\":"), &c->expires_s) || !take_number(&rest, BYTES_LIT(",\"count\":"), &c->count))
        return false;
    c->no_manifest = take(&rest, BYTES_LIT(",\"cm\":false"));
    c->no_chunks = take(&rest, BYTES_LIT(",\"chunks\":false"));
    c->read_only = take(&rest, BYTES_LIT(",\"read\":true"));
    return take_number(&rest, BYTES_LIT(",\"iat\":"), &c->issued_s) &&
           take_number(&rest, BYTES_LIT(",\"doubt\":"), &c->doubt_s) && bytes_eq(rest, BYTES_LIT("}"));
}

/* Times may have fractions.  False if the claim is present and is not a number. */
static bool read_number(const json_t *claims, const char *name, uint64_t *out)
{
    const json_t *claim = json_object_get(claims, name);
    double v = json_number_value(claim);

    if (!json_is_number(claim))
        return claim == NULL || json_is_null(claim);
    *out = v <= 0 ? 0 : v < 0x1p63 ? (uint64_t)v : INT64_MAX;
    return true;
}

static bool read_any_claims(struct bytes text, struct jwt_claims *c)
{
    json_t *claims = json_loadb(text.p, text.n, JSON_REJECT_DUPLICATES, NULL);
    struct bytes fid = bytes_str(json_string_value(json_object_get(claims, "fid")));
    bool fine;

    *c = (struct jwt_claims){.expires_s = JWT_NEVER, .read_only = json_is_true(json_object_get(claims, "read"))};
    c->no_manifest = json_is_false(json_object_get(claims, "cm"));
    c->no_chunks = json_is_false(json_object_get(claims, "chunks"));
    if (fid.n != 0 && fid.n < sizeof c->fid)
        memcpy(c->fid, fid.p, fid.n);
    fine = json_is_object(claims) && read_number(claims, "exp", &c->expires_s) && read_number(claims, "nbf", &c->not_before_s) &&
           read_number(claims, "count", &c->count);
    (void)read_number(claims, "iat", &c->issued_s); /* it is only a hint */
    json_decref(claims);
    return fine;
}

enum jwt_verdict jwt_verify(const struct hmac_key *keys, size_t key_count, struct bytes token, uint64_t now_s,
                            struct jwt_claims *out)
{
    struct bytes rest = token, header, claims;
    enum jwt_verdict verdict;
    char plain[JWT_TAKEN_MAX];
    size_t n;

    if (token.n == 0)
        return JWT_MISSING;
    if (token.n > sizeof plain || !bytes_split(&rest, '.', &header) || !bytes_split(&rest, '.', &claims) || rest.p == NULL)
        return JWT_MALFORMED;
    verdict = check_header(header, plain);
    if (verdict != JWT_GOOD)
        return verdict;
    if (!decode(rest, plain, &n) || !is_signed(keys, key_count, bytes_of(token.p, header.n + 1 + claims.n), bytes_of(plain, n)))
        return JWT_BAD_SIGNATURE;
    if (!decode(claims, plain, &n) || !(read_usual_claims(bytes_of(plain, n), out) || read_any_claims(bytes_of(plain, n), out)))
        return JWT_MALFORMED;
    return jwt_check_dates(out, now_s);
}

enum jwt_verdict jwt_check_dates(const struct jwt_claims *claims, uint64_t now_s)
{
    if (now_s >= claims->expires_s)
        return JWT_EXPIRED;
    return now_s < claims->not_before_s ? JWT_EARLY : JWT_GOOD;
}
