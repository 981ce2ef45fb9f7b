/* A certificate authority, for `dfs cert` and cluster_ca.h: P-256 keys, no intermediates, no revocation.  Any thread, after
 * openssl_init(). */
#ifndef DFS_NET_TLS_CA_H
#define DFS_NET_TLS_CA_H

#include <stdint.h>

#include "net/tls/openssl.h"

/* Zero it first, and release it even after a failure.  When a function returns false, openssl_reason() has the reason. */
struct identity {
    X509 *cert;
    EVP_PKEY *key;
};
void identity_release(struct identity *id);

/* Creates a key and a self-signed certificate. */
bool ca_create(struct identity *ca, uint32_t days);
/* The same for a cluster's own CA, which is valid whatever a clock says. */
bool ca_create_permanent(struct identity *ca);
/* Reads a key and its certificate from one PEM text. */
bool ca_parse(struct identity *ca, const char *pem);
/* Reads a matching pair of PEM files. */
bool ca_read(struct identity *ca, const char *cert_path, const char *key_path);
/* Issues a node's certificate for server and client use.  hosts: its names and addresses, comma-separated; the first is the CN. */
bool ca_issue(const struct identity *ca, const char *hosts, uint32_t days, struct identity *node);
/* The same, only for server use. */
bool ca_issue_for_server(const struct identity *ca, const char *hosts, uint32_t days, struct identity *node);
/* Whether it has the names that ca_issue() gives.  Checks no signature. */
bool ca_has_issued(X509 *cert);

/* Writes the key or the certificate as PEM, atomically, with the mode that the umask allows.  0 or DFS_E*. */
int identity_write(const struct identity *id, bool key, const char *path);

#endif
