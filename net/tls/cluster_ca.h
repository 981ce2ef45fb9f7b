/* The certificate authority that a cluster generates along with its key.  It never expires, and only signs the certificates with
 * which S3 ports serve HTTPS, so it admits no caller.  Each process issues its own certificate, which stays in its memory.
 * Any thread. */
#ifndef DFS_NET_TLS_CLUSTER_CA_H
#define DFS_NET_TLS_CLUSTER_CA_H

#include <stdint.h>

#include "net/addr.h"

#define CLUSTER_CA_BYTES_MAX 2048u
#define CLUSTER_CA_URL_MAX   (sizeof "https://" + ADDR_TEXT_MAX)
/* In the settings for an S3 client, these lines follow the one that sets AWS_CA_BUNDLE. */
#define CLUSTER_CA_SHELL_LINES                                                                                                     \
    "export NODE_EXTRA_CA_CERTS=\"$AWS_CA_BUNDLE\"\n"                                                                              \
    "# For rclone, set RCLONE_CA_CERT to that file, and unset AWS_CA_BUNDLE. For Java, import it with keytool.\n"

struct tls_context;

/* Writes the key and then the certificate of a new one in PEM, and returns their length, or 0 if OpenSSL fails. */
uint32_t cluster_ca_create(uint8_t out[CLUSTER_CA_BYTES_MAX]);
/* Replaces that of this process by a copy of such a text.  An empty one means that there is none. */
void cluster_ca_use(struct bytes pem);
bool cluster_ca_is_known(void);
/* Copies only its certificate.  Returns out, which is "" if there is none. */
const char *cluster_ca_certificate(char out[CLUSTER_CA_BYTES_MAX]);
/* Stores the URL that clients of an S3 gateway should use, and returns whether they need this CA for it. */
bool cluster_ca_client_url(const char *gateway_url, char out[CLUSTER_CA_URL_MAX]);

/* What this process's certificate names besides the host name: `ip`, `bind` or, if that is a wildcard, all addresses of the
 * machine, and unless it is "", `domain` and its subdomains.  The texts must stay valid.  Before any thread starts. */
void cluster_ca_set_names(const char *ip, const char *bind, const char *domain);
/* For a handshake on that socket: a reference for tls_context_put(), or NULL.  It first issues a certificate if there is none from
 * this CA, if by the cluster time that one is from the future or 30 days old, or if it lacks the socket's local address and the
 * machine's addresses have changed. */
struct tls_context *cluster_ca_context(int fd);

#endif
