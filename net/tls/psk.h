/* Pre-shared keys of TLS 1.3, in the form that GnuTLS, and so QEMU and libnbd, use: the identity is a text, and the hash is
 * SHA-256.  Both sides prove the key, so neither needs a certificate.  For session.c, on the handshake's thread. */
#ifndef DFS_NET_TLS_PSK_H
#define DFS_NET_TLS_PSK_H

#include "net/tls/openssl.h"
#include "net/tls/tls.h"

struct psk_exchange {
    tls_psk_finder *find; /* of a server */
    struct tls_psk key;   /* of a client; or the one that a server has found */
    bool is_offered;      /* to a server, which may not know it */
    bool is_of_node;      /* it is derived from a cluster key (cluster_psk.h) */
    bool is_second_try;   /* the caller's first cluster key was unknown to the server */
};

/* Lets the handshake use *x, which must outlive it.  False: out of memory. */
bool psk_attach(SSL *ssl, struct psk_exchange *x);
/* After a handshake has failed: whether the suite that was chosen, or else each one that this side allows, has a hash with which
 * no key works. */
bool psk_lacks_suite(const SSL *ssl);

#endif
