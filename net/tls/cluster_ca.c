/* Keeps the cluster's CA, and issues this process's certificate when a handshake needs it. */
#include "net/tls/cluster_ca.h"

#include <ifaddrs.h>
#include <limits.h>
#include <netdb.h>
#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <unistd.h>

#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/sock.h"
#include "net/text/text_buffer.h"
#include "net/tls/ca.h"
#include "net/tls/context.h"
#include "net/tls/setup.h"

#define VALID_DAYS      90u
#define RENEWAL_S       (30u * 86400)
#define RELIST_MS       20u /* a burst of handshakes lists the addresses once */
#define HTTP_SCHEME     "http://"
#define HOSTS_BYTES_MAX 2000u /* further addresses are left out */
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"

static const char *own_ip = "localhost", *own_bind = "", *own_domain = "";

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static char *pem; /* from sodium_malloc(), so no core dump has it; or NULL */
static atomic_bool is_known;
static struct tls_context *issued; /* or NULL */
static uint64_t issued_s, next_list_ms;
static struct text_buffer current_hosts;

/* ---- the authority ---- */

uint32_t cluster_ca_create(uint8_t out[CLUSTER_CA_BYTES_MAX])
{
    BIO *text = openssl_init() == NULL ? BIO_new(BIO_s_secmem()) : NULL;
    struct identity ca = {0};
    int n = 0;

    if (text != NULL && ca_create_permanent(&ca) && PEM_write_bio_PrivateKey(text, ca.key, NULL, NULL, 0, NULL, NULL) == 1 &&
        PEM_write_bio_X509(text, ca.cert) == 1)
        n = BIO_read(text, out, CLUSTER_CA_BYTES_MAX);
    if (n <= 0)
        log_error("cannot create the cluster's CA, so S3 has no HTTPS until `dfs key rotate`: %s", openssl_reason());
    identity_release(&ca);
    BIO_free(text);
    return n > 0 ? (uint32_t)n : 0;
}

void cluster_ca_use(struct bytes text)
{
    pthread_mutex_lock(&lock);
    if (!bytes_eq(text, bytes_str(pem != NULL ? pem : ""))) {
        sodium_free(pem);
        pem = text.n != 0 ? sodium_malloc(text.n + 1) : NULL;
        if (pem != NULL)
            *(char *)mempcpy(pem, text.p, text.n) = '\0';
        is_known = pem != NULL;
        tls_context_put(issued);
        issued = NULL;
    }
    pthread_mutex_unlock(&lock);
}

bool cluster_ca_is_known(void)
{
    return is_known;
}

const char *cluster_ca_certificate(char out[CLUSTER_CA_BYTES_MAX])
{
    pthread_mutex_lock(&lock);
    const char *certificate = pem != NULL ? strstr(pem, "-----BEGIN CERTIFICATE-----") : NULL;

    snprintf(out, CLUSTER_CA_BYTES_MAX, "%s", certificate != NULL ? certificate : "");
    pthread_mutex_unlock(&lock);
    return out;
}

/* A client on the gateway's machine needs no CA, and one of an operator's certificate needs another. */
bool cluster_ca_client_url(const char *gateway_url, char out[CLUSTER_CA_URL_MAX])
{
    struct addr a;
    bool has_ca = is_known && strncmp(gateway_url, HTTP_SCHEME, strlen(HTTP_SCHEME)) == 0 &&
                  addr_parse(bytes_str(gateway_url + strlen(HTTP_SCHEME)), &a) == 0 && !addr_text_is_loopback(a.host);

    snprintf(out, CLUSTER_CA_URL_MAX, "%s%s", has_ca ? "https://" : "", gateway_url + (has_ca ? strlen(HTTP_SCHEME) : 0));
    return has_ca;
}

/* ---- this process's certificate ---- */

void cluster_ca_set_names(const char *ip, const char *bind, const char *domain)
{
    own_ip = ip;
    own_bind = bind;
    own_domain = domain;
}

static bool list_addresses(struct text_buffer *hosts)
{
    struct ifaddrs *all;
    char host[NI_MAXHOST];

    if (getifaddrs(&all) != 0)
        return false;
    for (const struct ifaddrs *a = all; a != NULL && hosts->len < HOSTS_BYTES_MAX; a = a->ifa_next)
        if (a->ifa_addr != NULL &&
            getnameinfo(a->ifa_addr, sizeof(union addr_socket), host, sizeof host, NULL, 0, NI_NUMERICHOST) == 0 &&
            strchr(host, '%') == NULL)
            text_printf(hosts, ",%s", host);
    freeifaddrs(all);
    return true;
}

/* Returns whether the list is complete. */
static bool list_hosts(struct text_buffer *hosts)
{
    char name[HOST_NAME_MAX + 1] = "";

    text_printf(hosts, "%s", own_ip);
    if (gethostname(name, sizeof name - 1) == 0 && name[strspn(name, NAME_CHARACTERS)] == '\0')
        text_printf(hosts, ",%s", name);
    if (own_domain[0] != '\0')
        text_printf(hosts, ",%s,*.%s", own_domain, own_domain);
    if (addr_text_is_any(own_bind))
        return list_addresses(hosts);
    text_printf(hosts, ",%s", own_bind);
    return true;
}

static bool lists_local_address_locked(int fd)
{
    struct sockaddr_storage local;
    char item[NI_MAXHOST + 1] = ",";

    if (current_hosts.data == NULL || sock_name(fd, &local) != 0 ||
        getnameinfo((struct sockaddr *)&local, sizeof local, item + 1, NI_MAXHOST, NULL, 0, NI_NUMERICHOST) != 0)
        return false;
    for (const char *p = current_hosts.data; (p = strstr(p, item)) != NULL; p++)
        if (p[strlen(item)] == ',' || p[strlen(item)] == '\0')
            return true;
    return false;
}

/* Returns whether they have changed, as when the machine has taken over a floating address.  An incomplete list replaces none. */
static bool update_hosts_locked(void)
{
    struct text_buffer hosts = {0};
    bool is_usable = (list_hosts(&hosts) || current_hosts.data == NULL) && !hosts.failed;

    next_list_ms = clock_mono_ms() + RELIST_MS;
    if (!is_usable || bytes_eq(bytes_of(hosts.data, hosts.len), bytes_of(current_hosts.data, current_hosts.len))) {
        text_release(&hosts);
        return false;
    }
    text_release(&current_hosts);
    current_hosts = hosts;
    return true;
}

static struct tls_context *issue_locked(void)
{
    struct tls_context *c = tls_context_new_bare(true);
    struct identity ca = {0}, own = {0};

    if (c == NULL || current_hosts.data == NULL || !ca_parse(&ca, pem) ||
        !ca_issue_for_server(&ca, current_hosts.data, VALID_DAYS, &own) || SSL_CTX_use_certificate(c->ssl, own.cert) != 1 ||
        SSL_CTX_use_PrivateKey(c->ssl, own.key) != 1) {
        static struct log_gate gate;

        if (log_every(&gate, 60000, &(uint64_t){0}))
            log_error("cannot issue a certificate for the S3 port: %s", openssl_reason());
        tls_context_free(c);
        c = NULL;
    }
    identity_release(&own);
    identity_release(&ca);
    return c;
}

struct tls_context *cluster_ca_context(int fd)
{
    pthread_mutex_lock(&lock);
    uint64_t now_s = clock_wall_s();
    bool is_due = issued == NULL || now_s < issued_s || now_s - issued_s >= RENEWAL_S;

    if (pem != NULL && (is_due || (clock_mono_ms() >= next_list_ms && !lists_local_address_locked(fd))))
        is_due |= update_hosts_locked();
    if (pem != NULL && is_due) {
        tls_context_put(issued);
        issued = issue_locked();
        issued_s = now_s;
    }
    struct tls_context *c = tls_context_hold(issued);

    pthread_mutex_unlock(&lock);
    return c;
}
