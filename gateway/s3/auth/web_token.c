#include "gateway/s3/auth/web_token.h"

#include <jansson.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <sodium.h>

#include "gateway/s3/base/credentials.h"
#include "needle/check.h"
#include "needle/utf8.h"
#include "net/http/http_foreign.h"
#include "net/sys/text_file.h"
#include "net/text/ascii.h"

#define MODULUS_MIN        256u /* bytes */
#define MODULUS_MAX        1024u
#define EXPONENT_MAX       4u
#define KEY_ID_MAX         256u
#define SUBJECT_MAX        1024u
#define CLAIM_MAX          512u
#define ATTEMPTS_MAX       8u   /* keys that are tried for one token; anybody can send one */
#define SKEW_S             300u /* by which the issuer's clock may differ, as in AWS */
#define BAD_TOKEN(message) REJECTED(S3_INVALID_IDENTITY_TOKEN, (message))

/* ---- algorithms (RFC 7518) ---- */

static const struct web_algorithm {
    const char *name;
    const EVP_MD *(*digest)(void);
    const char *curve; /* NULL for RSA */
    size_t coordinate_bytes;
} algorithms[] = {
    {.name = "RS256", .digest = EVP_sha256},
    {.name = "RS384", .digest = EVP_sha384},
    {.name = "RS512", .digest = EVP_sha512},
    {.name = "ES256", .digest = EVP_sha256, .curve = "P-256", .coordinate_bytes = 32},
    {.name = "ES384", .digest = EVP_sha384, .curve = "P-384", .coordinate_bytes = 48},
    {.name = "ES512", .digest = EVP_sha512, .curve = "P-521", .coordinate_bytes = 66},
};

static const struct web_algorithm *algorithm_named(struct bytes name)
{
    for (size_t i = 0; i < ARRAY_LEN(algorithms); i++)
        if (bytes_eq(name, bytes_str(algorithms[i].name)))
            return &algorithms[i];
    return NULL;
}

static const struct web_algorithm *algorithm_of_curve(struct bytes curve)
{
    for (size_t i = 0; i < ARRAY_LEN(algorithms); i++)
        if (algorithms[i].curve != NULL && bytes_eq(curve, bytes_str(algorithms[i].curve)))
            return &algorithms[i];
    return NULL;
}

/* Of an uncompressed point; 0 for RSA. */
static size_t point_bytes(const struct web_algorithm *algorithm)
{
    return algorithm->curve != NULL ? 1 + 2 * algorithm->coordinate_bytes : 0;
}

static bool fits_key(const struct web_algorithm *algorithm, const S3__PublicKey *key)
{
    return key->point.len == point_bytes(algorithm) && (key->algorithm[0] == '\0' || strcmp(key->algorithm, algorithm->name) == 0);
}

/* ---- encodings ---- */

/* p == NULL: the text is empty or not base64url, or memory has run out. */
static struct bytes decode(struct arena *a, struct bytes text)
{
    uint8_t *p = text.n != 0 ? arena_alloc(a, text.n) : NULL;
    size_t n;

    if (p == NULL || sodium_base642bin(p, text.n, text.p, text.n, NULL, &n, NULL, sodium_base64_VARIANT_URLSAFE_NO_PADDING) != 0)
        return BYTES_NONE;
    return bytes_of(p, n);
}

static json_t *load(struct bytes text)
{
    return text.n != 0 && memchr(text.p, '\0', text.n) == NULL ? json_loadb(text.p, text.n, JSON_REJECT_DUPLICATES, NULL) : NULL;
}

/* p == NULL if the member is absent, or is no string. */
static struct bytes member(const json_t *object, const char *name)
{
    const json_t *value = json_object_get(object, name);

    return bytes_of(json_string_value(value), json_string_length(value));
}

/* ---- sets of keys ---- */

/* Some issuers pad these, although they should not. */
static struct bytes decode_member(struct arena *a, const json_t *key, const char *name)
{
    struct bytes text = member(key, name);

    while (text.n > 0 && text.p[text.n - 1] == '=')
        text.n--;
    return decode(a, text);
}

static ProtobufCBinaryData number_of(struct bytes b)
{
    while (b.n > 0 && b.p[0] == '\0')
        b = bytes_of(b.p + 1, b.n - 1);
    return (ProtobufCBinaryData){b.n, (uint8_t *)b.p};
}

static bool is_absent_or(const json_t *key, const char *name, const char *wanted)
{
    return json_object_get(key, name) == NULL || bytes_eq(member(key, name), bytes_str(wanted));
}

/* With the exponent 1, anybody could sign. */
static bool read_rsa(struct arena *a, const json_t *key, S3__PublicKey *out)
{
    if (json_object_get(key, "alg") != NULL) {
        const struct web_algorithm *algorithm = algorithm_named(member(key, "alg"));

        if (algorithm == NULL || algorithm->curve != NULL)
            return false;
        out->algorithm = (char *)algorithm->name;
    }
    out->modulus = number_of(decode_member(a, key, "n"));
    out->exponent = number_of(decode_member(a, key, "e"));
    return out->modulus.len >= MODULUS_MIN && out->modulus.len <= MODULUS_MAX && out->exponent.len != 0 &&
           out->exponent.len <= EXPONENT_MAX && (out->exponent.len > 1 || out->exponent.data[0] > 2);
}

static bool read_elliptic(struct arena *a, const json_t *key, S3__PublicKey *out)
{
    struct bytes x = decode_member(a, key, "x"), y = decode_member(a, key, "y");
    const struct web_algorithm *algorithm = algorithm_of_curve(member(key, "crv"));

    if (algorithm == NULL || !is_absent_or(key, "alg", algorithm->name))
        return false;
    size_t size = algorithm->coordinate_bytes;
    uint8_t *point = arena_alloc(a, point_bytes(algorithm));
    if (point == NULL || x.n == 0 || x.n > size || y.n == 0 || y.n > size)
        return false;
    point[0] = POINT_CONVERSION_UNCOMPRESSED;
    memcpy(point + 1 + size - x.n, x.p, x.n);
    memcpy(point + 1 + 2 * size - y.n, y.p, y.n);
    out->point = (ProtobufCBinaryData){.len = point_bytes(algorithm), .data = point};
    return true;
}

/* NULL: the key is not usable. */
static S3__PublicKey *read_key(struct arena *a, const json_t *key)
{
    struct bytes type = member(key, "kty"), id = member(key, "kid");
    bool is_rsa = bytes_eq(type, BYTES_LIT("RSA"));

    if ((!is_rsa && !bytes_eq(type, BYTES_LIT("EC"))) || !is_absent_or(key, "use", "sig") || id.n > KEY_ID_MAX)
        return NULL;
    S3__PublicKey *out = arena_message(a, &s3__public_key__descriptor);
    return out != NULL && (out->id = arena_text(a, id)) != NULL && (is_rsa ? read_rsa : read_elliptic)(a, key, out) ? out : NULL;
}

static const char *read_keys(struct arena *a, const json_t *keys, struct key_set *out)
{
    if (!json_is_array(keys))
        return "is not a JSON object with the array \"keys\"";
    if (json_array_size(keys) > KEY_SET_KEYS_MAX)
        return "has more than 100 keys";
    *out = (struct key_set){arena_array(a, json_array_size(keys), sizeof(S3__PublicKey *)), 0};
    for (size_t i = 0; out->v != NULL && i < json_array_size(keys); i++)
        if ((out->v[out->count] = read_key(a, json_array_get(keys, i))) != NULL)
            out->count++;
    if (a->failed)
        return "does not fit into memory";
    return out->count != 0 ? NULL
                           : "has no key for ES256, ES384 or ES512, and none for RS256, RS384 or RS512 with 2,048 to 8,192 bits";
}

const char *key_set_parse(struct arena *a, struct bytes text, struct key_set *out)
{
    if (text.n > KEY_SET_TEXT_MAX)
        return "is larger than 256 KiB";
    json_t *root = load(text_trim(text));
    const char *fault = read_keys(a, json_object_get(root, "keys"), out);
    json_decref(root);
    return fault;
}

bool key_set_has(struct key_set keys, const char *id)
{
    for (size_t i = 0; i < keys.count; i++)
        if (strcmp(keys.v[i]->id, id) == 0)
            return true;
    return false;
}

/* ---- reading a token ---- */

static struct verdict read_header(struct arena *a, const json_t *header, struct web_token *t)
{
    t->algorithm = algorithm_named(member(header, "alg"));
    if (t->algorithm == NULL)
        return BAD_TOKEN("The token must be signed with RS256, RS384, RS512, ES256, ES384 or ES512.");
    if (json_object_get(header, "crit") != NULL)
        return BAD_TOKEN("The token needs an extension that this server does not implement.");
    t->key_id = arena_text(a, member(header, "kid"));
    return ACCEPTED;
}

static struct verdict read_claims(struct arena *a, const json_t *claims, struct web_token *t)
{
    const json_t *audience = json_object_get(claims, "aud"), *end = json_object_get(claims, "exp");
    const json_t *beginning = json_object_get(claims, "nbf"), *issued = json_object_get(claims, "iat");
    struct bytes issuer = member(claims, "iss"), subject = member(claims, "sub");

    if (issuer.n == 0 || subject.n == 0 || subject.n > SUBJECT_MAX || !json_is_number(end) ||
        (beginning != NULL && !json_is_number(beginning)))
        return BAD_TOKEN("The token needs valid claims iss, sub, aud and exp.");
    t->issuer = arena_text(a, issuer);
    t->subject = arena_text(a, subject);
    t->expires_s = json_number_value(end);
    t->begins_s = json_number_value(json_number_value(issued) > json_number_value(beginning) ? issued : beginning);
    size_t count = json_is_array(audience) ? json_array_size(audience) : 1;
    t->audiences = arena_array(a, count + 1, sizeof *t->audiences);
    if (t->audiences != NULL && member(claims, "azp").n != 0) /* Keycloak names its client only there */
        t->audiences[t->audience_count++] = arena_text(a, member(claims, "azp"));
    for (size_t i = 0; t->audiences != NULL && i < count; i++) {
        const char *one = json_string_value(json_is_array(audience) ? json_array_get(audience, i) : audience);

        if (one != NULL)
            t->audiences[t->audience_count++] = arena_text(a, bytes_str(one));
    }
    return ACCEPTED;
}

struct verdict web_token_parse(struct arena *a, struct bytes text, struct web_token *out)
{
    struct bytes header_text, claims_text;

    text = text_trim(text); /* SDKs send a file as it is */
    if (text.n > WEB_TOKEN_MAX)
        return BAD_TOKEN("The token is longer than 20,000 bytes.");
    if (!bytes_split(&text, '.', &header_text) || !bytes_split(&text, '.', &claims_text))
        return BAD_TOKEN("The token is not a JSON Web Token.");
    *out =
        (struct web_token){.signed_text = bytes_of(header_text.p, header_text.n + 1 + claims_text.n), .signature = decode(a, text)};
    json_t *header = load(decode(a, header_text)), *claims = load(decode(a, claims_text));
    struct verdict v =
        header != NULL && claims != NULL ? read_header(a, header, out) : BAD_TOKEN("The token is not a JSON Web Token.");
    if (v.error == S3_OK)
        v = out->signature.n != 0 ? read_claims(a, claims, out) : BAD_TOKEN("The token has no valid signature.");
    json_decref(header);
    json_decref(claims);
    return a->failed ? OUT_OF_MEMORY : v;
}

/* ---- verifying it ---- */

static bool add_numbers(OSSL_PARAM_BLD *params, const BIGNUM *modulus, const BIGNUM *exponent)
{
    return modulus != NULL && exponent != NULL && OSSL_PARAM_BLD_push_BN(params, OSSL_PKEY_PARAM_RSA_N, modulus) == 1 &&
           OSSL_PARAM_BLD_push_BN(params, OSSL_PKEY_PARAM_RSA_E, exponent) == 1;
}

static bool add_point(OSSL_PARAM_BLD *params, const char *curve, ProtobufCBinaryData point)
{
    return OSSL_PARAM_BLD_push_utf8_string(params, OSSL_PKEY_PARAM_GROUP_NAME, curve, 0) == 1 &&
           OSSL_PARAM_BLD_push_octet_string(params, OSSL_PKEY_PARAM_PUB_KEY, point.data, point.len) == 1;
}

/* NULL: the key is invalid, or memory has run out. */
static EVP_PKEY *import_key(const S3__PublicKey *key, const char *curve)
{
    bool is_elliptic = curve != NULL;
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, is_elliptic ? "EC" : "RSA", NULL);
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    BIGNUM *modulus = BN_bin2bn(key->modulus.data, (int)key->modulus.len, NULL);
    BIGNUM *exponent = BN_bin2bn(key->exponent.data, (int)key->exponent.len, NULL);
    OSSL_PARAM *params = NULL;
    EVP_PKEY *out = NULL;

    if (context != NULL && builder != NULL &&
        (is_elliptic ? add_point(builder, curve, key->point) : add_numbers(builder, modulus, exponent)) &&
        (params = OSSL_PARAM_BLD_to_param(builder)) != NULL && EVP_PKEY_fromdata_init(context) == 1)
        EVP_PKEY_fromdata(context, &out, EVP_PKEY_PUBLIC_KEY, params);
    OSSL_PARAM_free(params);
    BN_free(exponent);
    BN_free(modulus);
    OSSL_PARAM_BLD_free(builder);
    EVP_PKEY_CTX_free(context);
    return out;
}

/* ECDSA has two numbers of a fixed size, and OpenSSL wants DER.  Returns its length, or 0.  The caller frees *der. */
static size_t der_of_signature(struct bytes signature, size_t size, uint8_t **der)
{
    if (signature.n != 2 * size)
        return 0;
    ECDSA_SIG *pair = ECDSA_SIG_new();
    BIGNUM *r = BN_bin2bn((const uint8_t *)signature.p, (int)size, NULL);
    BIGNUM *s = BN_bin2bn((const uint8_t *)signature.p + size, (int)size, NULL);
    int n = 0;

    if (pair != NULL && r != NULL && s != NULL && ECDSA_SIG_set0(pair, r, s) == 1) {
        n = i2d_ECDSA_SIG(pair, der);
    } else {
        BN_free(r);
        BN_free(s);
    }
    ECDSA_SIG_free(pair);
    return n > 0 ? (size_t)n : 0;
}

static bool is_signed_by(const struct web_token *t, const S3__PublicKey *key)
{
    bool is_elliptic = t->algorithm->curve != NULL;
    EVP_PKEY *imported = import_key(key, t->algorithm->curve);
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    uint8_t *der = NULL;
    size_t n = is_elliptic ? der_of_signature(t->signature, t->algorithm->coordinate_bytes, &der) : t->signature.n;
    bool is_signed = imported != NULL && context != NULL && n != 0 &&
                     EVP_DigestVerifyInit(context, NULL, t->algorithm->digest(), NULL, imported) == 1 &&
                     EVP_DigestVerify(context, is_elliptic ? der : (const uint8_t *)t->signature.p, n,
                                      (const uint8_t *)t->signed_text.p, t->signed_text.n) == 1;

    OPENSSL_free(der);
    EVP_MD_CTX_free(context);
    EVP_PKEY_free(imported);
    ERR_clear_error(); /* a TLS connection of this thread would take them for its own */
    return is_signed;
}

/* A token or a key without an id fits any. */
static bool is_signed_by_any(const struct web_token *t, struct key_set keys)
{
    for (size_t i = 0, attempts = 0; i < keys.count && attempts < ATTEMPTS_MAX; i++) {
        const S3__PublicKey *key = keys.v[i];

        if (!fits_key(t->algorithm, key) || (t->key_id[0] != '\0' && key->id[0] != '\0' && strcmp(key->id, t->key_id) != 0))
            continue;
        if (is_signed_by(t, key))
            return true;
        attempts++;
    }
    return false;
}

/* '*' is any text, and '?' one character of UTF-8.  A mismatch returns only to the latest '*'. */
static bool matches(const char *pattern, const char *text)
{
    const char *after_star = NULL, *resumed = NULL;

    while (*text != '\0') {
        if (*pattern == '*') {
            after_star = ++pattern;
            resumed = text;
        } else if (*pattern == '?' || *pattern == *text) {
            for (text++; *pattern == '?' && (*text & 0xc0) == 0x80;)
                text++;
            pattern++;
        } else if (after_star != NULL) {
            pattern = after_star;
            text = ++resumed;
        } else {
            return false;
        }
    }
    return pattern[strspn(pattern, "*")] == '\0';
}

struct verdict web_token_verify(const struct web_token *t, struct key_set keys, const S3__Trust *trust, uint64_t now_s)
{
    bool has_audience = false;

    if (strcmp(t->issuer, trust->issuer) != 0)
        return BAD_TOKEN("The token's issuer is not that of the role.");
    if (!is_signed_by_any(t, keys))
        return BAD_TOKEN("No key of the issuer has signed the token.");
    if ((double)now_s >= t->expires_s + SKEW_S)
        return REJECTED(S3_EXPIRED_WEB_TOKEN, "The token has expired.");
    if ((double)(now_s + SKEW_S) < t->begins_s)
        return BAD_TOKEN("The token is not valid yet.");
    for (size_t i = 0; i < t->audience_count; i++)
        has_audience |= strcmp(t->audiences[i], trust->audience) == 0;
    if (!has_audience)
        return BAD_TOKEN("The token's audience is not that of the role.");
    return matches(trust->subject, t->subject) ? ACCEPTED : BAD_TOKEN("The token's subject does not match the role's pattern.");
}

/* ---- what a role may trust ---- */

bool web_token_is_claim(const char *text)
{
    const unsigned char *p = (const unsigned char *)text;
    size_t bytes = strlen(text);

    for (size_t at = 0, n = 0; at < bytes; at += n)
        if (ascii_is_control(text[at]) || (n = utf8_length(p + at, bytes - at)) == 0)
            return false;
    return bytes > 0 && bytes <= CLAIM_MAX;
}

const char *web_token_issuer_fault(const char *issuer)
{
    return strchr(issuer, '?') != NULL ? "it must not have a query" : foreign_url_error(issuer);
}
