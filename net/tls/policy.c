/* Intersects three policies for TLS versions and cipher suites.  None of them can widen another. */
#include "net/tls/policy.h"

#include <string.h>

#include "needle/check.h"
#include "net/addr.h"

/* Forward secrecy and authenticated ciphers only.  The cheapest comes first; the kernel's TLS has them all.  In
 * TLS 1.3, those with SHA-256 precede AES-256, because OpenSSL chooses the suite first, and then drops a key with another hash. */
#define CIPHERS_1_3 "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256:TLS_AES_256_GCM_SHA384"
#define CIPHERS_1_2 "ECDHE+AES128+AESGCM:ECDHE+AESGCM:ECDHE+CHACHA20"
#define CIPHERS_MAX 512u

struct ciphers {
    size_t count;
    const SSL_CIPHER *list[CIPHERS_MAX]; /* static objects of OpenSSL */
};

/* In OpenSSL's notation; empty when that version has none. */
struct cipher_names {
    char tls_1_2[512], tls_1_3[512];
};

/* ---- cipher suites ---- */

static void list_ciphers(const SSL_CTX *ssl, struct ciphers *out)
{
    const STACK_OF(SSL_CIPHER) *stack = SSL_CTX_get_ciphers(ssl);

    for (out->count = 0; (int)out->count < sk_SSL_CIPHER_num(stack) && out->count < CIPHERS_MAX; out->count++)
        out->list[out->count] = sk_SSL_CIPHER_value(stack, (int)out->count);
}

static bool has_cipher(const struct ciphers *all, const SSL_CIPHER *cipher)
{
    for (size_t i = 0; i < all->count; i++)
        if (all->list[i] == cipher)
            return true;
    return false;
}

static int is_name_of(struct bytes entry, void *cipher)
{
    return bytes_eq(entry, bytes_str(SSL_CIPHER_standard_name(*(const SSL_CIPHER **)cipher)));
}

static bool is_listed(const char *suites, const SSL_CIPHER *cipher)
{
    return addr_list_each(bytes_str(suites), is_name_of, (void *)&cipher) != 0;
}

static bool is_of_1_3(const SSL_CIPHER *cipher)
{
    return SSL_CIPHER_get_kx_nid(cipher) == NID_kx_any;
}

/* In Go the list does not affect TLS 1.3, so lists usually omit its suites.  They are restricted only by a list that names one. */
static void choose_ciphers(const struct ciphers *ours, const struct ciphers *system, const char *suites, struct cipher_names *out)
{
    bool limits_1_2 = suites[strspn(suites, " \t")] != '\0', limits_1_3 = false;

    *out = (struct cipher_names){0};
    for (size_t i = 0; i < ours->count; i++)
        limits_1_3 |= is_of_1_3(ours->list[i]) && is_listed(suites, ours->list[i]);
    for (size_t i = 0; i < ours->count; i++) {
        const SSL_CIPHER *cipher = ours->list[i];
        char *names = is_of_1_3(cipher) ? out->tls_1_3 : out->tls_1_2;
        size_t n = strlen(names);

        if (has_cipher(system, cipher) && (!(is_of_1_3(cipher) ? limits_1_3 : limits_1_2) || is_listed(suites, cipher)))
            snprintf(names + n, sizeof out->tls_1_2 - n, "%s%s", n != 0 ? ":" : "", SSL_CIPHER_get_name(cipher));
    }
}

static bool set_ciphers(SSL_CTX *ssl, const char *tls_1_2, const char *tls_1_3)
{
    return (tls_1_2[0] == '\0' || SSL_CTX_set_cipher_list(ssl, tls_1_2) == 1) && SSL_CTX_set_ciphersuites(ssl, tls_1_3) == 1;
}

static bool narrow_ciphers(SSL_CTX *ssl, const char *suites, struct cipher_names *out)
{
    struct ciphers system, ours;

    list_ciphers(ssl, &system);
    if (!set_ciphers(ssl, CIPHERS_1_2, CIPHERS_1_3))
        return false;
    list_ciphers(ssl, &ours);
    choose_ciphers(&ours, &system, suites, out);
    return set_ciphers(ssl, out->tls_1_2, out->tls_1_3);
}

/* ---- versions ---- */

/* Leaves *out alone when the setting is absent or names no version. */
static bool read_version(struct tls_context *c, const struct setting *s, long *out)
{
    static const char *const names[] = {"SSLv3", "TLS 1.0", "TLS 1.1", "TLS 1.2", "TLS 1.3"};

    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (strcmp(s->text, names[i]) == 0) {
            *out = SSL3_VERSION + (long)i;
            return true;
        }
    }
    return s->text[0] == '\0' || tls_warn(&c->notes, c->plan.strict, s, "is not a TLS version: write \"TLS 1.2\" or \"TLS 1.3\"");
}

bool tls_policy_apply(struct tls_context *c)
{
    const struct tls_plan *p = &c->plan;
    long min = SSL_CTX_get_min_proto_version(c->ssl), max = SSL_CTX_get_max_proto_version(c->ssl);
    long wanted_min = TLS1_2_VERSION, wanted_max = TLS1_3_VERSION;
    struct cipher_names names;

    if (!read_version(c, p->min_version, &wanted_min) || !read_version(c, p->max_version, &wanted_max))
        return false;
    if (!narrow_ciphers(c->ssl, p->cipher_suites->text, &names))
        return tls_fail(p->cert, "cannot be used: %s", openssl_reason());
    long lowest = names.tls_1_2[0] != '\0' ? TLS1_2_VERSION : TLS1_3_VERSION;
    long highest = names.tls_1_3[0] != '\0' ? TLS1_3_VERSION : TLS1_2_VERSION;
    min = min > lowest ? min : lowest;
    min = min > wanted_min ? min : wanted_min;
    max = max != 0 && max < highest ? max : highest;
    if (min > max)
        return tls_fail(p->cert, "cannot be used: [tls] and openssl.cnf leave no version and cipher suite in common");
    if (lowest == TLS1_3_VERSION && wanted_min < lowest && p->cipher_suites->text[0] != '\0' &&
        !tls_warn(&c->notes, p->strict, p->cipher_suites, "allows no ECDHE suite with GCM or ChaCha20, so TLS 1.2 is disabled"))
        return false;
    if (wanted_max < min && !tls_warn(&c->notes, p->strict, p->max_version, "is below the minimum, which applies instead"))
        return false;
    if (wanted_max < max)
        max = wanted_max > min ? wanted_max : min;
    return (SSL_CTX_set_min_proto_version(c->ssl, min) == 1 && SSL_CTX_set_max_proto_version(c->ssl, max) == 1) ||
           tls_fail(p->cert, "cannot be used: %s", openssl_reason());
}
