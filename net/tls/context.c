#include "net/tls/context.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/addr.h"
#include "net/clock/cluster_clock.h"
#include "net/clock/credential_time.h"
#include "net/clock/possible_times.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/file_etag.h"
#include "net/sys/log.h"
#include "net/sys/system_clock.h"
#include "net/text/ascii.h"
#include "net/tls/ca.h"
#include "net/tls/policy.h"

#define WARNING_SHARE 5
#define WARNING_MAX_S (60 * 86400)
#define HOST_SLOT     0 /* the ex_data index that OpenSSL reserves for the application */

static thread_local char last_error[1024];

const char *tls_error_text(void)
{
    return last_error;
}

__attribute__((format(printf, 2, 0)))
static void describe(const struct setting *s, const char *fmt, va_list args)
{
    char why[512];

    vsnprintf(why, sizeof why, fmt, args);
    snprintf(last_error, sizeof last_error, "%s%s%s '%s' %s", s->where, s->where[0] != '\0' ? ": " : "", s->name, s->text, why);
    for (char *p = last_error; *p != '\0'; p++)
        if (ascii_is_control(*p))
            *p = '?';
}

bool tls_fail(const struct setting *s, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    describe(s, fmt, args);
    va_end(args);
    return false;
}

bool tls_warn(struct security_notes *notes, bool strict, const struct setting *s, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    describe(s, fmt, args);
    va_end(args);
    if (!strict)
        security_notes_add(notes, last_error);
    return !strict;
}

/* ---- who the other end is ---- */

static bool is_numeric(const char *host)
{
    struct sockaddr_storage sa;
    socklen_t len;
    return addr_numeric(host, 0, &sa, &len) == 0;
}

/* SeaweedFS checks no host names in gRPC, so its users have certificates with only a common name.  Those count as matching. */
static bool names_host(const struct tls_context *c, X509 *cert, const char *host)
{
    if (c->plan.grpc && X509_get_ext_by_NID(cert, NID_subject_alt_name, -1) < 0)
        return true;
    if (is_numeric(host))
        return X509_check_ip_asc(cert, host, 0) == 1;
    /* With a leading dot, OpenSSL would accept every subdomain. */
    return host[0] != '.' && X509_check_host(cert, host, 0, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS, NULL) == 1;
}

static void note_misnamed_peer(const char *host)
{
    static atomic_flag noted = ATOMIC_FLAG_INIT;
    static struct security_notes notes;
    char text[SECURITY_NOTE_BYTES];

    if (atomic_flag_test_and_set(&noted))
        return;
    snprintf(text, sizeof text,
             "the gRPC certificate of %s names another host, and was accepted because grpc.ca verifies it; -strictSecurity also "
             "checks host names",
             host);
    log_warning("%s", text);
    security_notes_add(&notes, text);
    security_notes_publish(NOTES_OF_PEERS, &notes);
}

/* In gRPC the CA alone decides, as in SeaweedFS, whose Helm chart issues certificates that do not name the volume servers.  `dfs
 * cert` names each node, so its certificates must match, unless our own shows that the nodes share one. */
static bool accepts_host(const struct tls_context *c, X509 *cert, const char *host)
{
    if ((c->plan.grpc && host[0] == '\0') || names_host(c, cert, host))
        return true;
    if (!c->plan.grpc || c->plan.strict || (ca_has_issued(cert) && !c->plan.among_misnamed))
        return false;
    note_misnamed_peer(host);
    return true;
}

static int is_same_name(struct bytes entry, void *name)
{
    return bytes_eq(entry, *(const struct bytes *)name);
}

static bool is_allowed(const struct tls_context *c, struct bytes name)
{
    size_t n = strlen(c->plan.domain);
    if (n > 0 && name.n >= n && memcmp(name.p + name.n - n, c->plan.domain, n) == 0)
        return true;
    return addr_list_each(bytes_str(c->plan.names), is_same_name, &name) != 0;
}

static bool has_allowed_name(const struct tls_context *c, X509 *cert)
{
    const X509_NAME *subject = X509_get_subject_name(cert);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    unsigned char *name = NULL;

    if (c->plan.names[0] == '\0' && c->plan.domain[0] == '\0')
        return true;
    if (at < 0 || X509_NAME_get_index_by_NID(subject, NID_commonName, at) >= 0)
        return false; /* none, or two */
    int n = ASN1_STRING_to_UTF8(&name, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    bool allowed = n > 0 && is_allowed(c, bytes_of(name, (size_t)n));
    OPENSSL_free(name);
    return allowed;
}

static int64_t unix_time(const ASN1_TIME *t)
{
    struct tm tm;
    return ASN1_TIME_to_tm(t, &tm) == 1 ? timegm(&tm) : 0;
}

/* A certificate may have been renewed by a time that the cluster does not trust yet. */
static time_t time_to_verify(const X509 *cert)
{
    uint64_t now_s = cluster_clock_proof_s();
    struct credential_dates dates = {.issued_s = (uint64_t)unix_time(X509_get0_notBefore(cert)),
                                     .expires_s = (uint64_t)unix_time(X509_get0_notAfter(cert))};

    if (now_s < dates.issued_s)
        return (time_t)clock_latest_s();
    if (now_s >= dates.expires_s)
        return (time_t)credential_time_s(now_s, dates);
    return (time_t)now_s;
}

static thread_local int64_t last_expiry_s;

uint64_t tls_last_expiry_s(void)
{
    return last_expiry_s > 0 ? (uint64_t)last_expiry_s : 0;
}

static int verify_peer(X509_STORE_CTX *chain, void *context)
{
    SSL *ssl = X509_STORE_CTX_get_ex_data(chain, SSL_get_ex_data_X509_STORE_CTX_idx());
    const char *host = SSL_get_ex_data(ssl, HOST_SLOT);
    X509 *cert = X509_STORE_CTX_get0_cert(chain);

    /* By a wrong system clock, a gateway would renew its leases over open connections, and could open none for its data. */
    X509_STORE_CTX_set_time(chain, 0, time_to_verify(cert));
    if (X509_verify_cert(chain) != 1) {
        const X509 *culprit = X509_STORE_CTX_get_current_cert(chain);

        if (X509_STORE_CTX_get_error(chain) == X509_V_ERR_CERT_HAS_EXPIRED && culprit != NULL)
            last_expiry_s = unix_time(X509_get0_notAfter(culprit));
        return 0;
    }
    if (host != NULL ? accepts_host(context, cert, host) : has_allowed_name(context, cert))
        return 1;
    X509_STORE_CTX_set_error(chain, host != NULL ? X509_V_ERR_HOSTNAME_MISMATCH : X509_V_ERR_APPLICATION_VERIFICATION);
    return 0;
}

/* ---- what is spoken ---- */

static struct bytes protocols(const struct tls_context *c)
{
    return c->plan.grpc ? BYTES_LIT("\002h2") : BYTES_LIT("\010http/1.1\010http/1.0");
}

static int choose_protocol(SSL *, const unsigned char **out, unsigned char *out_n, const unsigned char *offered, unsigned n,
                           void *context)
{
    struct bytes ours = protocols(context);
    unsigned char *chosen;

    if (SSL_select_next_proto(&chosen, out_n, (const void *)ours.p, (unsigned)ours.n, offered, n) != OPENSSL_NPN_NEGOTIATED)
        return SSL_TLSEXT_ERR_ALERT_FATAL;
    *out = chosen;
    return SSL_TLSEXT_ERR_OK;
}

static bool set_rules(struct tls_context *c, bool server)
{
    struct bytes ours = protocols(c);

    SSL_CTX_set_mode(c->ssl, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_read_ahead(c->ssl, 1);
    /* Sessions are never resumed, so every connection is checked against the current settings. */
    SSL_CTX_set_options(c->ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
    SSL_CTX_set_session_cache_mode(c->ssl, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_num_tickets(c->ssl, 0);
    SSL_CTX_set_cert_verify_callback(c->ssl, verify_peer, c);
    SSL_CTX_set_verify(c->ssl, c->verifies ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT : SSL_VERIFY_NONE, NULL);
    if (server) {
        /* A request is self-delimiting, so truncation is detected without close_notify.  A response may not be. */
        SSL_CTX_set_options(c->ssl, SSL_OP_IGNORE_UNEXPECTED_EOF | SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
        SSL_CTX_set_alpn_select_cb(c->ssl, choose_protocol, c);
    } else if (SSL_CTX_set_alpn_protos(c->ssl, (const void *)ours.p, (unsigned)ours.n) != 0) { /* here 0 is success */
        return false;
    }
    return true;
}

/* ---- files ---- */

static bool check_file(struct tls_context *c, const struct setting *s, bool secret)
{
    struct stat st;

    if (disk_system_ops()->stat(s->text, &st) == -1)
        return tls_fail(s, "cannot be read: %m");
    if (!S_ISREG(st.st_mode))
        return tls_fail(s, "is not a file");
    if (secret && (st.st_mode & (S_IROTH | S_IWOTH)) != 0)
        return tls_warn(&c->notes, c->plan.strict, s, "is accessible to other users: chmod 600 it, or mount it with that mode");
    return true;
}

bool tls_context_trust(struct tls_context *c, const struct setting *ca)
{
    if (!check_file(c, ca, false))
        return false;
    /* As in Go, every certificate in the file is trusted, whether or not it is a root. */
    X509_STORE_set_flags(SSL_CTX_get_cert_store(c->ssl), X509_V_FLAG_PARTIAL_CHAIN);
    return SSL_CTX_load_verify_file(c->ssl, ca->text) == 1 || tls_fail(ca, "cannot be used: %s", openssl_reason());
}

static bool load_ca(struct tls_context *c, const struct setting *ca)
{
    if (!c->verifies)
        return true;
    if (ca->text[0] == '\0')
        return SSL_CTX_set_default_verify_paths(c->ssl) == 1 || tls_fail(ca, "is needed: %s", openssl_reason());
    return tls_context_trust(c, ca);
}

/* Automatic renewal usually happens when a third of the lifetime is left, so the warning starts at a fifth.  The limit keeps a
 * certificate for ten years from warning for two of them. */
static int64_t warning_time(X509 *cert)
{
    int64_t end_s = unix_time(X509_get0_notAfter(cert));
    int64_t margin_s = (end_s - unix_time(X509_get0_notBefore(cert))) / WARNING_SHARE;

    return end_s - (margin_s < WARNING_MAX_S ? margin_s : WARNING_MAX_S);
}

static bool check_dates(struct tls_context *c, const struct setting *s, X509 *cert)
{
    int64_t now_s = (int64_t)clock_system_s(), from_s = unix_time(X509_get0_notBefore(cert));

    c->expires_s = unix_time(X509_get0_notAfter(cert));
    c->warn_s = warning_time(cert);
    if (c->expires_s <= now_s)
        return tls_fail(s, "expired %lld hours ago by this machine's clock", (long long)(now_s - c->expires_s) / 3600);
    if (from_s > now_s)
        return tls_fail(s, "is not valid for another %lld s: is this machine's clock right?", (long long)(from_s - now_s));
    return true;
}

/* gRPC uses one CA file for both ends, so the peer's verdict on our certificate is known here.  For HTTP it is not. */
static bool check_chain(struct tls_context *c, const struct tls_plan *p, X509 *cert)
{
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    STACK_OF(X509) *between = NULL;
    int err = X509_V_ERR_OUT_OF_MEM;

    SSL_CTX_get0_chain_certs(c->ssl, &between);
    if (check != NULL && X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(c->ssl), cert, between) == 1) {
        X509_STORE_CTX_set_purpose(check, p->server ? X509_PURPOSE_SSL_SERVER : X509_PURPOSE_SSL_CLIENT);
        err = X509_verify_cert(check) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(check);
        const STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(check);
        for (int i = 0; i < sk_X509_num(chain); i++) {
            int64_t end_s = unix_time(X509_get0_notAfter(sk_X509_value(chain, i)));
            int64_t warn_s = warning_time(sk_X509_value(chain, i));
            c->expires_s = end_s < c->expires_s ? end_s : c->expires_s;
            c->warn_s = warn_s < c->warn_s ? warn_s : c->warn_s;
        }
    }
    X509_STORE_CTX_free(check);
    ERR_clear_error();
    if (err == X509_V_OK || !p->grpc)
        return true;
    return tls_fail(p->cert, "is not verified by %s as a %s certificate: %s", p->ca->name, p->server ? "server" : "client",
                    X509_verify_cert_error_string(err));
}

static bool load_key(struct tls_context *c, const struct tls_plan *p)
{
    int fd, rc = disk_open(p->key->text, O_RDONLY, &fd);

    if (rc != 0)
        return tls_fail(p->key, "cannot be read: %s", dfs_err_text(rc));
    EVP_PKEY *key = openssl_read_key(fd);
    disk_close(&fd);
    if (key == NULL)
        return tls_fail(p->key, "is not a PEM key without a passphrase: %s", openssl_reason());
    bool fits = SSL_CTX_use_PrivateKey(c->ssl, key) == 1 && SSL_CTX_check_private_key(c->ssl) == 1;
    EVP_PKEY_free(key);
    return fits || tls_fail(p->key, "is not the key of '%s': %s", p->cert->text, openssl_reason());
}

static bool load_identity(struct tls_context *c, const struct tls_plan *p, bool may_be_invalid)
{
    if (p->cert->text[0] == '\0')
        return true;
    if (!check_file(c, p->cert, false) || !check_file(c, p->key, true))
        return false;
    if (SSL_CTX_use_certificate_chain_file(c->ssl, p->cert->text) != 1)
        return tls_fail(p->cert, "cannot be used as a PEM certificate: %s", openssl_reason());
    if (!load_key(c, p))
        return false;
    X509 *cert = SSL_CTX_get0_certificate(c->ssl);
    c->misnamed = p->host != NULL && !names_host(c, cert, p->host);
    if (c->misnamed && !tls_warn(&c->notes, p->strict, p->cert,
                                 "does not name '%s', the address at which other nodes reach this server (-ip)", p->host))
        return false;
    c->setting = p->cert->name;
    c->invalid = !check_dates(c, p->cert, cert) || !check_chain(c, p, cert);
    if (c->invalid && may_be_invalid)
        security_notes_add(&c->notes, tls_error_text());
    return !c->invalid || may_be_invalid;
}

uint64_t tls_plan_etag(const struct tls_plan *p)
{
    return file_etag(file_etag(file_etag(0, p->cert->text), p->key->text), p->ca->text);
}

/* A zeroed context that has a copy of the plan, or NULL. */
static struct tls_context *allocate(const struct tls_plan *p)
{
    struct tls_context *c, head = {.plan = *p};
    const struct setting **settings[] = {&head.plan.cert,        &head.plan.key,         &head.plan.ca,
                                         &head.plan.min_version, &head.plan.max_version, &head.plan.cipher_suites};
    const char **texts[3 + 2 * ARRAY_LEN(settings)] = {&head.plan.host, &head.plan.names, &head.plan.domain};
    size_t bytes = 0;

    static_assert(ARRAY_LEN(settings) == ARRAY_LEN(head.settings), "each setting of a plan has its copy");
    head.plan.names = p->names != NULL ? p->names : "";
    head.plan.domain = p->domain != NULL ? p->domain : "";
    for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
        head.settings[i] = **settings[i];
        texts[3 + 2 * i] = &head.settings[i].text;
        texts[4 + 2 * i] = &head.settings[i].where;
    }
    for (size_t i = 0; i < ARRAY_LEN(texts); i++)
        bytes += *texts[i] != NULL ? strlen(*texts[i]) + 1 : 0;
    c = malloc(sizeof *c + bytes);
    if (c == NULL)
        return NULL;
    char *room = c->texts;
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        if (*texts[i] == NULL)
            continue;
        size_t n = strlen(*texts[i]) + 1;
        *texts[i] = memcpy(room, *texts[i], n);
        room += n;
    }
    for (size_t i = 0; i < ARRAY_LEN(settings); i++)
        *settings[i] = &c->settings[i];
    memcpy(c, &head, offsetof(struct tls_context, texts));
    return c;
}

struct tls_context *tls_context_new(const struct tls_plan *p, const struct tls_context *before)
{
    bool replaces_valid = before != NULL && !before->invalid && before->expires_s > (int64_t)clock_system_s();
    struct tls_context *c = allocate(p);

    if (c != NULL) {
        c->users = 1;
        c->etag = tls_plan_etag(p);
        c->verifies = p->server ? p->ca->text[0] != '\0' : !p->trusts_anybody;
        c->ssl = SSL_CTX_new(TLS_method());
    }
    if (c == NULL || c->ssl == NULL || !set_rules(c, p->server))
        tls_fail(p->cert, "cannot be used: %s", openssl_reason());
    else if (tls_policy_apply(c) && load_ca(c, p->ca) && load_identity(c, p, !p->strict && !replaces_valid))
        return c;
    tls_context_free(c);
    return NULL;
}

static bool trust_text(struct tls_context *c, const char *pem)
{
    static char no_passphrase[] = "";
    X509_STORE *store = SSL_CTX_get_cert_store(c->ssl);
    BIO *text = BIO_new_mem_buf(pem, -1);
    bool has_one = false;

    X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
    for (X509 *cert; text != NULL && (cert = PEM_read_bio_X509(text, NULL, NULL, no_passphrase)) != NULL; X509_free(cert))
        has_one |= X509_STORE_add_cert(store, cert) == 1;
    BIO_free(text);
    ERR_clear_error();
    if (!has_one)
        snprintf(last_error, sizeof last_error, "the CA is not a PEM certificate");
    return has_one;
}

static struct tls_context *new_without_files(bool server, bool trusts_anybody)
{
    static const struct setting none = {"TLS", "", "", 0};
    const struct tls_plan plan = {.on = true,
                                  .server = server,
                                  .trusts_anybody = trusts_anybody,
                                  .cert = &none,
                                  .key = &none,
                                  .ca = &none,
                                  .min_version = &none,
                                  .max_version = &none,
                                  .cipher_suites = &none};

    return tls_context_new(&plan, NULL);
}

struct tls_context *tls_context_new_bare(bool server)
{
    const char *why = openssl_init();

    if (why == NULL)
        return new_without_files(server, true);
    snprintf(last_error, sizeof last_error, "%s", why);
    return NULL;
}

struct tls_context *tls_context_new_foreign(const char *ca)
{
    struct tls_context *c = new_without_files(false, ca[0] != '\0'); /* so that the system's CAs are not loaded */

    if (c == NULL || ca[0] == '\0')
        return c;
    c->verifies = true;
    SSL_CTX_set_verify(c->ssl, SSL_VERIFY_PEER, NULL);
    if (trust_text(c, ca))
        return c;
    tls_context_free(c);
    return NULL;
}

void tls_context_free(struct tls_context *c)
{
    if (c == NULL)
        return;
    SSL_CTX_free(c->ssl);
    free(c);
}

SSL *tls_context_session(struct tls_context *c, char *host)
{
    SSL *ssl = SSL_new(c->ssl);

    if (ssl == NULL)
        return NULL;
    if (host == NULL) {
        SSL_set_accept_state(ssl);
        return ssl;
    }
    SSL_set_connect_state(ssl);
    bool is_name = host[0] != '\0' && !is_numeric(host);
    if (SSL_set_ex_data(ssl, HOST_SLOT, host) == 1 && (!is_name || SSL_set_tlsext_host_name(ssl, host) == 1))
        return ssl;
    SSL_free(ssl);
    return NULL;
}
