#include "net/tls/context.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/addr.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"

/* Forward secrecy and authenticated ciphers only.  The cheapest comes first; the kernel's TLS has them all. */
#define CIPHERS_1_3 "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"
#define CIPHERS_1_2 "ECDHE+AES128+AESGCM:ECDHE+AESGCM:ECDHE+CHACHA20"
#define HOST_SLOT 0 /* of a session's extra data: the one that OpenSSL leaves to the application */

static char refusal[1024];

const char *tls_refusal(void)
{
    return refusal;
}

bool tls_refuse(const struct setting *s, const char *fmt, ...)
{
    char why[512];
    va_list args;

    va_start(args, fmt);
    vsnprintf(why, sizeof why, fmt, args);
    va_end(args);
    snprintf(refusal, sizeof refusal, "%s%s%s '%s' %s", s->where, s->where[0] != '\0' ? ": " : "", s->name, s->text, why);
    return false;
}

/* ---- who the other end is ---- */

static bool is_numeric(const char *host)
{
    struct sockaddr_storage sa;
    socklen_t len;
    return addr_numeric(host, 0, &sa, &len) == 0;
}

/* SeaweedFS checks no host name in gRPC, so its sites have certificates with only a common name: those name no other host. */
static bool names_host(const struct tls_context *c, X509 *cert, const char *host)
{
    if (c->grpc && ossl.X509_get_ext_by_NID(cert, NID_subject_alt_name, -1) < 0)
        return true;
    if (is_numeric(host))
        return ossl.X509_check_ip_asc(cert, host, 0) == 1;
    /* With a dot in front OpenSSL would take every name below it. */
    return host[0] != '.' && ossl.X509_check_host(cert, host, 0, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS, NULL) == 1;
}

static int is_same_name(struct bytes entry, void *name)
{
    return bytes_eq(entry, *(const struct bytes *)name);
}

static bool is_allowed(const struct tls_context *c, struct bytes name)
{
    size_t n = strlen(c->domain);
    if (n > 0 && name.n >= n && memcmp(name.p + name.n - n, c->domain, n) == 0)
        return true;
    return addr_list_each(bytes_str(c->names), is_same_name, &name) != 0;
}

static bool has_allowed_name(const struct tls_context *c, X509 *cert)
{
    const X509_NAME *subject = ossl.X509_get_subject_name(cert);
    int at = ossl.X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    unsigned char *name = NULL;

    if (c->names[0] == '\0' && c->domain[0] == '\0')
        return true;
    if (at < 0 || ossl.X509_NAME_get_index_by_NID(subject, NID_commonName, at) >= 0)
        return false; /* none, or two */
    int n = ossl.ASN1_STRING_to_UTF8(&name, ossl.X509_NAME_ENTRY_get_data(ossl.X509_NAME_get_entry(subject, at)));
    bool allowed = n > 0 && is_allowed(c, bytes_of(name, (size_t)n));
    ossl.OPENSSL_free(name);
    return allowed;
}

static int verify_other_end(X509_STORE_CTX *chain, void *context)
{
    SSL *ssl = ossl.X509_STORE_CTX_get_ex_data(chain, ossl.SSL_get_ex_data_X509_STORE_CTX_idx());
    const char *host = ossl.SSL_get_ex_data(ssl, HOST_SLOT);
    X509 *cert = ossl.X509_STORE_CTX_get0_cert(chain);

    if (ossl.X509_verify_cert(chain) != 1)
        return 0;
    if (host != NULL ? names_host(context, cert, host) : has_allowed_name(context, cert))
        return 1;
    ossl.X509_STORE_CTX_set_error(chain, host != NULL ? X509_V_ERR_HOSTNAME_MISMATCH : X509_V_ERR_APPLICATION_VERIFICATION);
    return 0;
}

/* ---- what is spoken ---- */

static struct bytes protocols(const struct tls_context *c)
{
    return c->grpc ? BYTES_LIT("\002h2") : BYTES_LIT("\010http/1.1\010http/1.0");
}

static int choose_protocol(SSL *ssl, const unsigned char **out, unsigned char *out_n, const unsigned char *offered, unsigned n,
                           void *context)
{
    struct bytes ours = protocols(context);
    unsigned char *chosen;

    (void)ssl;
    if (ossl.SSL_select_next_proto(&chosen, out_n, (const void *)ours.p, (unsigned)ours.n, offered, n) != OPENSSL_NPN_NEGOTIATED)
        return SSL_TLSEXT_ERR_ALERT_FATAL;
    *out = chosen;
    return SSL_TLSEXT_ERR_OK;
}

static bool set_rules(struct tls_context *c, bool server)
{
    struct bytes ours = protocols(c);

    ossl.SSL_CTX_set_mode(c->ssl, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_NO_AUTO_CHAIN);
    ossl.SSL_CTX_set_read_ahead(c->ssl, 1);
    /* No session is resumed: every connection is checked by the rules of the day. */
    ossl.SSL_CTX_set_options(c->ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
    ossl.SSL_CTX_set_session_cache_mode(c->ssl, SSL_SESS_CACHE_OFF);
    ossl.SSL_CTX_set_num_tickets(c->ssl, 0);
    ossl.SSL_CTX_set_cert_verify_callback(c->ssl, verify_other_end, c);
    ossl.SSL_CTX_set_verify(c->ssl, c->verifies ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT : SSL_VERIFY_NONE, NULL);
    if (server) {
        /* A request says where it ends, so a cut one is noticed without TLS's last word.  An answer may not. */
        ossl.SSL_CTX_set_options(c->ssl, SSL_OP_IGNORE_UNEXPECTED_EOF | SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
        ossl.SSL_CTX_set_alpn_select_cb(c->ssl, choose_protocol, c);
    } else if (ossl.SSL_CTX_set_alpn_protos(c->ssl, (const void *)ours.p, (unsigned)ours.n) != 0) { /* here 0 is success */
        return false;
    }
    return ossl.SSL_CTX_set_min_proto_version(c->ssl, TLS1_2_VERSION) == 1 &&
           ossl.SSL_CTX_set_cipher_list(c->ssl, CIPHERS_1_2) == 1 && ossl.SSL_CTX_set_ciphersuites(c->ssl, CIPHERS_1_3) == 1;
}

/* ---- files ---- */

static bool check_file(const struct setting *s, bool secret)
{
    struct stat st;

    if (disk_system_ops()->stat(s->text, &st) == -1)
        return tls_refuse(s, "cannot be read: %m");
    if (!S_ISREG(st.st_mode))
        return tls_refuse(s, "is not a file");
    if (secret && (st.st_mode & (S_IROTH | S_IWOTH)) != 0)
        return tls_refuse(s, "is open to others: chmod 600 it");
    return true;
}

static bool load_authority(struct tls_context *c, const struct setting *ca)
{
    if (!c->verifies)
        return true;
    if (ca->text[0] == '\0')
        return ossl.SSL_CTX_set_default_verify_paths(c->ssl) == 1 || tls_refuse(ca, "is needed: %s", openssl_reason());
    if (!check_file(ca, false))
        return false;
    /* As in Go, whatever the file holds is trusted, be it a root or not. */
    ossl.X509_STORE_set_flags(ossl.SSL_CTX_get_cert_store(c->ssl), X509_V_FLAG_PARTIAL_CHAIN);
    return ossl.SSL_CTX_load_verify_file(c->ssl, ca->text) == 1 || tls_refuse(ca, "cannot be used: %s", openssl_reason());
}

static int64_t unix_time(const ASN1_TIME *t)
{
    struct tm tm;
    return ossl.ASN1_TIME_to_tm(t, &tm) == 1 ? timegm(&tm) : 0;
}

static bool check_dates(struct tls_context *c, const struct setting *s, X509 *cert)
{
    int64_t now_s = (int64_t)clock_wall_s(), from_s = unix_time(ossl.X509_get0_notBefore(cert));

    c->expires_s = unix_time(ossl.X509_get0_notAfter(cert));
    if (c->expires_s <= now_s)
        return tls_refuse(s, "expired %lld hours ago by this machine's clock", (long long)(now_s - c->expires_s) / 3600);
    if (from_s > now_s)
        return tls_refuse(s, "is not valid for another %lld s: is this machine's clock right?", (long long)(from_s - now_s));
    return true;
}

/* gRPC has one file of authorities for both ends, so what the other end will say is known.  Of HTTP it is not. */
static bool check_chain(struct tls_context *c, const struct tls_plan *p, X509 *cert)
{
    X509_STORE_CTX *check = ossl.X509_STORE_CTX_new();
    STACK_OF(X509) *between = NULL;
    int err = X509_V_ERR_OUT_OF_MEM;

    ossl.SSL_CTX_get0_chain_certs(c->ssl, &between);
    if (check != NULL && ossl.X509_STORE_CTX_init(check, ossl.SSL_CTX_get_cert_store(c->ssl), cert, between) == 1) {
        ossl.X509_STORE_CTX_set_purpose(check, p->server ? X509_PURPOSE_SSL_SERVER : X509_PURPOSE_SSL_CLIENT);
        err = ossl.X509_verify_cert(check) == 1 ? X509_V_OK : ossl.X509_STORE_CTX_get_error(check);
        const OPENSSL_STACK *chain = (const OPENSSL_STACK *)ossl.X509_STORE_CTX_get0_chain(check);
        for (int i = 0; i < ossl.OPENSSL_sk_num(chain); i++) {
            int64_t end_s = unix_time(ossl.X509_get0_notAfter(ossl.OPENSSL_sk_value(chain, i)));
            c->expires_s = end_s < c->expires_s ? end_s : c->expires_s;
        }
    }
    ossl.X509_STORE_CTX_free(check);
    ossl.ERR_clear_error();
    if (err == X509_V_OK || !p->grpc)
        return true;
    return tls_refuse(p->cert, "does not pass %s as a %s's: %s", p->ca->name, p->server ? "server" : "client",
                      ossl.X509_verify_cert_error_string(err));
}

static bool load_key(struct tls_context *c, const struct tls_plan *p)
{
    int fd, rc = disk_open(p->key->text, O_RDONLY, &fd);

    if (rc != 0)
        return tls_refuse(p->key, "cannot be read: %s", dfs_err_text(rc));
    EVP_PKEY *key = openssl_read_key(fd);
    disk_close(&fd);
    if (key == NULL)
        return tls_refuse(p->key, "is no key in PEM form without a passphrase: %s", openssl_reason());
    bool fits = ossl.SSL_CTX_use_PrivateKey(c->ssl, key) == 1 && ossl.SSL_CTX_check_private_key(c->ssl) == 1;
    ossl.EVP_PKEY_free(key);
    return fits || tls_refuse(p->key, "is not the key of '%s': %s", p->cert->text, openssl_reason());
}

static bool load_identity(struct tls_context *c, const struct tls_plan *p)
{
    if (p->cert->text[0] == '\0')
        return true;
    if (!check_file(p->cert, false) || !check_file(p->key, true))
        return false;
    if (ossl.SSL_CTX_use_certificate_chain_file(c->ssl, p->cert->text) != 1)
        return tls_refuse(p->cert, "cannot be used as a certificate in PEM form: %s", openssl_reason());
    if (!load_key(c, p))
        return false;
    X509 *cert = ossl.SSL_CTX_get0_certificate(c->ssl);
    if (p->host != NULL && !names_host(c, cert, p->host))
        return tls_refuse(p->cert, "names another host than '%s', by which the others call this server (-ip)", p->host);
    c->setting = p->cert->name;
    return check_dates(c, p->cert, cert) && check_chain(c, p, cert);
}

struct tls_context *tls_context_new(const struct tls_plan *p)
{
    struct tls_context *c = calloc(1, sizeof *c);

    if (c != NULL) {
        c->grpc = p->grpc;
        c->verifies = p->server ? p->ca->text[0] != '\0' : !p->trusts_anybody;
        c->names = strdup(p->names != NULL ? p->names : "");
        c->domain = strdup(p->domain != NULL ? p->domain : "");
        c->ssl = ossl.SSL_CTX_new(ossl.TLS_method());
    }
    if (c == NULL || c->names == NULL || c->domain == NULL || c->ssl == NULL || !set_rules(c, p->server))
        tls_refuse(p->cert, "cannot be used: %s", openssl_reason());
    else if (load_authority(c, p->ca) && load_identity(c, p))
        return c;
    tls_context_free(c);
    return NULL;
}

void tls_context_free(struct tls_context *c)
{
    if (c == NULL)
        return;
    ossl.SSL_CTX_free(c->ssl);
    free(c->names);
    free(c->domain);
    free(c);
}

SSL *tls_context_session(struct tls_context *c, char *host)
{
    SSL *ssl = ossl.SSL_new(c->ssl);

    if (ssl == NULL)
        return NULL;
    if (host == NULL) {
        ossl.SSL_set_accept_state(ssl);
        return ssl;
    }
    ossl.SSL_set_connect_state(ssl);
    if (ossl.SSL_set_ex_data(ssl, HOST_SLOT, host) == 1 && (is_numeric(host) || ossl.SSL_set_tlsext_host_name(ssl, host) == 1))
        return ssl;
    ossl.SSL_free(ssl);
    return NULL;
}
