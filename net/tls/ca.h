/* A certificate authority, for `dfs cert`: P-256 keys, no intermediates, no revocation.  After openssl_init(); main thread. */
#ifndef DFS_NET_TLS_CA_H
#define DFS_NET_TLS_CA_H

#include <stdbool.h>
#include <stdint.h>

#include "net/tls/openssl.h"

/* Zeroed at first, and released after a failure too.  Where a function says false, openssl_reason() says why. */
struct identity {
    X509 *cert;
    EVP_PKEY *key;
};
void identity_release(struct identity *id);

/* A new key, and a certificate that it signs itself. */
bool ca_create(struct identity *ca, uint32_t days);
/* From two PEM files that belong together. */
bool ca_read(struct identity *ca, const char *cert_path, const char *key_path);
/* For a node, as server and as client.  hosts: comma list of its names and addresses; the first is also its common name. */
bool ca_issue(const struct identity *ca, const char *hosts, uint32_t days, struct identity *node);
/* Whether it has the names that ca_issue() gives.  Checks no signature.  Any thread. */
bool ca_has_issued(X509 *cert);

/* The key or the certificate, as PEM; replaces the file whole, with the mode that the umask leaves.  0 or DFS_E*. */
int identity_write(const struct identity *id, bool key, const char *path);

#endif
