#include "net/tls/ca.h"

#include <string.h>

#include "needle/err.h"
#include "net/addr.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/rand.h"

#define CA_NAME         "dfs authority"
#define CLUSTER_CA_NAME "dfs cluster authority"
#define ALT_NAMES_BYTES 4096
#define BACKDATED_DAYS 1 /* for clocks that are behind */

void identity_release(struct identity *id)
{
    X509_free(id->cert);
    EVP_PKEY_free(id->key);
    *id = (struct identity){0};
}

static bool extend(X509 *cert, X509 *issuer, int nid, const char *value)
{
    X509V3_CTX context = {0};

    X509V3_set_ctx(&context, issuer, cert, NULL, NULL, 0);
    X509_EXTENSION *e = X509V3_EXT_nconf_nid(NULL, &context, nid, value);
    bool ok = e != NULL && X509_add_ext(cert, e, -1) == 1;
    X509_EXTENSION_free(e);
    return ok;
}

static bool set_subject(X509 *cert, struct bytes name)
{
    int name_n = name.n < ub_common_name ? (int)name.n : ub_common_name;
    X509_NAME *subject = X509_NAME_new();
    bool ok = subject != NULL &&
              X509_NAME_add_entry_by_NID(subject, NID_commonName, MBSTRING_UTF8, (const void *)name.p, name_n, -1, 0) == 1 &&
              X509_set_subject_name(cert, subject) == 1;

    X509_NAME_free(subject);
    return ok;
}

static bool begin(struct identity *id, struct bytes name, uint32_t days)
{
    time_t now = (time_t)clock_wall_s();
    X509 *c = id->cert = X509_new();

    id->key = EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256");
    return c != NULL && id->key != NULL && X509_set_version(c, X509_VERSION_3) == 1 && X509_set_pubkey(c, id->key) == 1 &&
           ASN1_INTEGER_set_uint64(X509_get_serialNumber(c), rand_u64() | 1) == 1 &&
           X509_time_adj_ex(X509_getm_notBefore(c), -BACKDATED_DAYS, 0, &now) != NULL &&
           X509_time_adj_ex(X509_getm_notAfter(c), (int)days, 0, &now) != NULL && set_subject(c, name);
}

static bool sign(X509 *cert, const struct identity *ca)
{
    return X509_set_issuer_name(cert, X509_get_subject_name(ca->cert)) == 1 &&
           extend(cert, ca->cert, NID_subject_key_identifier, "hash") &&
           extend(cert, ca->cert, NID_authority_key_identifier, "keyid:always") && X509_sign(cert, ca->key, EVP_sha256()) > 0;
}

static bool sign_as_root(struct identity *ca)
{
    return extend(ca->cert, ca->cert, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
           extend(ca->cert, ca->cert, NID_key_usage, "critical,keyCertSign") && sign(ca->cert, ca);
}

bool ca_create(struct identity *ca, uint32_t days)
{
    return begin(ca, BYTES_LIT(CA_NAME), days) && sign_as_root(ca);
}

/* RFC 5280 reserves that end for a certificate without an expiry. */
bool ca_create_permanent(struct identity *ca)
{
    return begin(ca, BYTES_LIT(CLUSTER_CA_NAME), 0) &&
           ASN1_TIME_set_string_X509(X509_getm_notBefore(ca->cert), "20000101000000Z") == 1 &&
           ASN1_TIME_set_string_X509(X509_getm_notAfter(ca->cert), "99991231235959Z") == 1 && sign_as_root(ca);
}

/* Frees both, which may be NULL. */
static bool read_pair(struct identity *ca, BIO *cert, BIO *key)
{
    if (cert != NULL && key != NULL) {
        ca->cert = PEM_read_bio_X509(cert, NULL, NULL, NULL);
        ca->key = PEM_read_bio_PrivateKey(key, NULL, NULL, NULL);
    }
    BIO_free(cert);
    BIO_free(key);
    return ca->cert != NULL && ca->key != NULL && X509_check_private_key(ca->cert, ca->key) == 1;
}

bool ca_read(struct identity *ca, const char *cert_path, const char *key_path)
{
    return read_pair(ca, BIO_new_file(cert_path, "r"), BIO_new_file(key_path, "r"));
}

bool ca_parse(struct identity *ca, const char *pem)
{
    return read_pair(ca, BIO_new_mem_buf(pem, -1), BIO_new_mem_buf(pem, -1));
}

static int add_alt_name(struct bytes name, void *list)
{
    char host[ADDR_HOST_MAX + 1];
    struct sockaddr_storage sa;
    socklen_t len;
    size_t used = strlen(list), room = ALT_NAMES_BYTES - used;

    snprintf(host, sizeof host, "%.*s", (int)name.n, name.p);
    int n = snprintf((char *)list + used, room, ",%s:%s", addr_numeric(host, 0, &sa, &len) == 0 ? "IP" : "DNS", host);
    return (size_t)n < room ? 0 : DFS_ETOOBIG;
}

static bool issue(const struct identity *ca, const char *hosts, uint32_t days, const char *uses, struct identity *node)
{
    char alt_names[ALT_NAMES_BYTES] = "DNS:localhost,IP:127.0.0.1,IP:::1"; /* for clients on the node itself */

    return addr_list_each(bytes_str(hosts), add_alt_name, alt_names) == 0 &&
           begin(node, bytes_of(hosts, strcspn(hosts, ",")), days) &&
           extend(node->cert, ca->cert, NID_basic_constraints, "critical,CA:FALSE") &&
           extend(node->cert, ca->cert, NID_key_usage, "critical,digitalSignature") &&
           extend(node->cert, ca->cert, NID_ext_key_usage, uses) &&
           extend(node->cert, ca->cert, NID_subject_alt_name, alt_names) && sign(node->cert, ca);
}

bool ca_issue(const struct identity *ca, const char *hosts, uint32_t days, struct identity *node)
{
    return issue(ca, hosts, days, "serverAuth,clientAuth", node);
}

bool ca_issue_for_server(const struct identity *ca, const char *hosts, uint32_t days, struct identity *node)
{
    return issue(ca, hosts, days, "serverAuth", node);
}

bool ca_has_issued(X509 *cert)
{
    const X509_NAME *issuer = X509_get_issuer_name(cert);
    int at = X509_NAME_get_index_by_NID(issuer, NID_commonName, -1);

    if (at < 0)
        return false;
    const ASN1_STRING *name = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(issuer, at));
    return bytes_eq(bytes_of(ASN1_STRING_get0_data(name), (size_t)ASN1_STRING_length(name)), BYTES_LIT(CA_NAME)) &&
           X509_check_host(cert, "localhost", 0, 0, NULL) == 1;
}

int identity_write(const struct identity *id, bool key, const char *path)
{
    BIO *pem = BIO_new(BIO_s_secmem());
    int rc = DFS_ENOMEM;
    char *text;

    if (pem == NULL)
        return rc;
    int ok = key ? PEM_write_bio_PrivateKey(pem, id->key, NULL, NULL, 0, NULL, NULL) : PEM_write_bio_X509(pem, id->cert);
    if (ok == 1) {
        long n = BIO_get_mem_data(pem, &text);
        rc = disk_replace_file(path, text, (size_t)n);
    }
    BIO_free(pem);
    return rc;
}
