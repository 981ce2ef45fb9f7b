#define OPENSSL_SUPPRESS_DEPRECATED /* for the reasons in hmac.c */
#include "net/auth/sigv4.h"

#include <sodium.h>
#include <stdlib.h>
#include <time.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/text/ascii.h"

void sigv4_time_format(uint64_t unix_s, char out[SIGV4_TIME_BYTES + 1])
{
    time_t t = (time_t)unix_s;
    struct tm tm;
    CHECK(gmtime_r(&t, &tm) != NULL && strftime(out, SIGV4_TIME_BYTES + 1, "%Y%m%dT%H%M%SZ", &tm) == SIGV4_TIME_BYTES);
}

int sigv4_time_parse(struct bytes text, uint64_t *unix_s)
{
    uint64_t day, clock;
    if (text.n != SIGV4_TIME_BYTES || text.p[8] != 'T' || text.p[15] != 'Z' || !bytes_u64(bytes_of(text.p, 8), &day) ||
        !bytes_u64(bytes_of(text.p + 9, 6), &clock))
        return DFS_EINVAL;
    const struct tm given = {
        .tm_year = (int)(day / 10000) - 1900, .tm_mon = (int)(day / 100 % 100) - 1, .tm_mday = (int)(day % 100),
        .tm_hour = (int)(clock / 10000), .tm_min = (int)(clock / 100 % 100), .tm_sec = (int)(clock % 100),
    };
    struct tm normal = given;
    time_t t = timegm(&normal);
    if (t < 0 || normal.tm_mon != given.tm_mon || normal.tm_mday != given.tm_mday || normal.tm_hour != given.tm_hour ||
        normal.tm_min != given.tm_min)
        return DFS_EINVAL;
    *unix_s = (uint64_t)t;
    return 0;
}

/* ---- the canonical request ---- */

static bool is_unreserved(char c)
{
    return ascii_is_alnum(c) || c == '-' || c == '.' || c == '_' || c == '~';
}

void sigv4_append_encoded(struct text_buffer *t, struct bytes text, bool is_path)
{
    char piece[256], *w = piece;
    for (size_t i = 0; i < text.n; i++) {
        if (is_unreserved(text.p[i]) || (is_path && text.p[i] == '/'))
            *w++ = text.p[i];
        else
            w = ascii_put_percent(w, text.p[i]);
        if (w > piece + sizeof piece - 3 || i + 1 == text.n) {
            text_append(t, bytes_of(piece, (size_t)(w - piece)));
            w = piece;
        }
    }
}

/* Names are sorted in their encoded form, where '%' comes before every unreserved byte. */
static int encoded_rank(char c)
{
    return (unsigned char)c + (is_unreserved(c) ? 256 : 0);
}

static int compare_names(const void *left, const void *right)
{
    struct bytes a = ((const struct http_param *)left)->name, b = ((const struct http_param *)right)->name;
    for (size_t i = 0; i < a.n && i < b.n; i++)
        if (a.p[i] != b.p[i])
            return encoded_rank(a.p[i]) - encoded_rank(b.p[i]);
    return (a.n > b.n) - (a.n < b.n);
}

bool sigv4_append_query(struct text_buffer *t, struct http_param *params, size_t count)
{
    if (count > 1)
        qsort(params, count, sizeof *params, compare_names);
    for (size_t i = 0; i < count; i++) {
        if (i > 0 && bytes_eq(params[i - 1].name, params[i].name))
            return false;
        if (i > 0)
            text_append(t, BYTES_LIT("&"));
        sigv4_append_encoded(t, params[i].name, false);
        text_append(t, BYTES_LIT("="));
        sigv4_append_encoded(t, params[i].value, false);
    }
    return true;
}

void sigv4_append_header(struct text_buffer *t, struct bytes name, struct bytes value)
{
    text_append(t, name);
    text_append(t, BYTES_LIT(":"));
    /* A session token has kilobytes, and no blank. */
    bool is_one_word = value.n > 0 && memchr(value.p, ' ', value.n) == NULL && memchr(value.p, '\t', value.n) == NULL;
    while (value.n > 0) {
        size_t word = is_one_word ? value.n : 0;
        while (word < value.n && !ascii_is_blank(value.p[word]))
            word++;
        text_append(t, bytes_of(value.p, word));
        value = bytes_trim(bytes_of(value.p + word, value.n - word));
        if (value.n > 0)
            text_append(t, BYTES_LIT(" "));
    }
    text_append(t, BYTES_LIT("\n"));
}

/* ---- signatures ---- */

static char *put(char *w, struct bytes b)
{
    return b.n > 0 ? mempcpy(w, b.p, b.n) : w;
}

static char *put_line(char *w, struct bytes b)
{
    w = put(w, b);
    *w++ = '\n';
    return w;
}

int sigv4_derive_key(struct hmac_key *key, struct bytes secret, struct bytes scope)
{
    char first[sizeof "AWS4" + SIGV4_SECRET_MAX];
    uint8_t mac[HMAC_BYTES];
    struct bytes element;
    if (secret.n > SIGV4_SECRET_MAX || scope.n > SIGV4_SCOPE_MAX)
        return DFS_ETOOBIG;
    const char *end = put(put(first, BYTES_LIT("AWS4")), secret);
    hmac_key_init(key, bytes_of(first, (size_t)(end - first)));
    while (bytes_split(&scope, '/', &element)) {
        hmac_of(key, element, mac);
        hmac_key_init(key, bytes_of(mac, sizeof mac));
    }
    explicit_bzero(first, sizeof first);
    explicit_bzero(mac, sizeof mac);
    return 0;
}

static void sign_text(struct sigv4_signer *s, struct bytes text)
{
    uint8_t mac[HMAC_BYTES];
    hmac_of(&s->key, text, mac);
    sodium_bin2hex(s->signature, sizeof s->signature, mac, sizeof mac);
}

/* The string to sign has the algorithm, the time, the scope, up to two more lines, and a digest. */
static void sign_digest(struct sigv4_signer *s, struct bytes algorithm, bool is_chained, struct bytes lines, const uint8_t *sha256)
{
    char text[64 + SIGV4_SCOPE_MAX + 3 * (SIGV4_HEX_BYTES + 1)], *w = text;
    CHECK(s->scope.n <= SIGV4_SCOPE_MAX);
    w = put_line(w, algorithm);
    w = put_line(w, bytes_of(s->time, SIGV4_TIME_BYTES));
    w = put_line(w, s->scope);
    if (is_chained)
        w = put_line(w, bytes_of(s->signature, SIGV4_HEX_BYTES));
    w = put(w, lines);
    sodium_bin2hex(w, SIGV4_HEX_BYTES + 1, sha256, SHA256_DIGEST_LENGTH);
    sign_text(s, bytes_of(text, (size_t)(w - text) + SIGV4_HEX_BYTES));
}

void sigv4_sign_request(struct sigv4_signer *s, struct bytes canonical_request)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    SHA256_CTX hash;
    SHA256_Init(&hash);
    SHA256_Update(&hash, canonical_request.p, canonical_request.n);
    SHA256_Final(digest, &hash);
    sign_digest(s, BYTES_LIT(SIGV4_ALGORITHM), false, BYTES_NONE, digest);
}

void sigv4_sign_chunk(struct sigv4_signer *s, const uint8_t sha256[SHA256_DIGEST_LENGTH])
{
    sign_digest(s, BYTES_LIT(SIGV4_ALGORITHM "-PAYLOAD"), true, BYTES_LIT(SIGV4_EMPTY_SHA256 "\n"), sha256);
}

void sigv4_sign_trailers(struct sigv4_signer *s, const uint8_t sha256[SHA256_DIGEST_LENGTH])
{
    sign_digest(s, BYTES_LIT(SIGV4_ALGORITHM "-TRAILER"), true, BYTES_NONE, sha256);
}

void sigv4_sign_policy(struct sigv4_signer *s, struct bytes policy)
{
    sign_text(s, policy);
}

bool sigv4_matches(const struct sigv4_signer *s, struct bytes signature)
{
    return signature.n == SIGV4_HEX_BYTES && sodium_memcmp(s->signature, signature.p, SIGV4_HEX_BYTES) == 0;
}
