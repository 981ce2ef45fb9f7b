/* TLS for the connections of this process.  Servers and clients state what a connection is for; whether that use has TLS is
 * decided at startup (net/tls/setup.h).  After tls_accept() or tls_connect(), the struct sock is used like any other. */
#ifndef DFS_NET_TLS_TLS_H
#define DFS_NET_TLS_TLS_H

#include "net/addr.h"

struct sock;
struct tls_context;

enum tls_use {
    TLS_NEVER,
    TLS_GRPC_MASTER,
    TLS_GRPC_VOLUME,
    TLS_HTTP_MASTER,
    TLS_HTTP_VOLUME,
    TLS_NBD,
    TLS_S3,
    TLS_PEER_PORT,          /* of a gateway; it never has a certificate */
    TLS_GRPC_CLIENT,        /* calls of a master or a tool */
    TLS_GRPC_VOLUME_CLIENT, /* calls of a volume server, which may share its process with a master */
    TLS_HTTP_CLIENT,
    TLS_KEY_CLIENT, /* calls that prove the cluster key */
    TLS_USES
};

/* Whether the operator has configured certificates for it.  Any thread. */
bool tls_is_on(enum tls_use use);
/* TLS_HTTP_CLIENT or TLS_NEVER.  Many SeaweedFS sites have HTTPS only on their volume servers, and some only on their masters. */
enum tls_use tls_use_towards(enum addr_role role);
/* Whether a new connection may cost a handshake: it uses certificates, or this process has called with the cluster key. */
bool tls_is_likely_towards(enum addr_role role);

/* Call these right after sock_init(), on its thread.  They do nothing if the use has no TLS.  False: out of memory; close s.
 * Calls on s fail with EAGAIN during the handshake, and with EPROTO or ETIMEDOUT after it has failed or timed out. */
bool tls_accept(struct sock *s, enum tls_use use);
/* A port without certificates serves both TLS and plain text.  Call this before each receive until it returns true, and send
 * nothing until then unless it is a refusal.  It looks at the first byte, and leaves a plain connection as it is.  False: errno is
 * EAGAIN, or says why s must be closed. */
bool tls_detect(struct sock *s, enum tls_use use);
/* host: what the server's certificate must name, or ""; copied.  s counts as connected when the handshake is over. */
bool tls_connect(struct sock *s, enum tls_use use, const char *host);
/* The same with a context of tls_context_new_foreign(), which only this thread uses. */
bool tls_connect_foreign(struct sock *s, struct tls_context *context, const char *host);

#define TLS_PSK_IDENTITY_MAX 32u
#define TLS_PSK_BYTES        32u

/* A pre-shared key. */
struct tls_psk {
    char identity[TLS_PSK_IDENTITY_MAX];
    uint8_t secret[TLS_PSK_BYTES];
};

/* Sets *out, or returns false.  The identity may be any bytes.  It runs on any thread, also after the socket was closed. */
typedef bool tls_psk_finder(struct bytes identity, struct tls_psk *out);

/* As tls_accept(), but a client may prove a key instead of a certificate.  If the use has no TLS, it must. */
bool tls_accept_psk(struct sock *s, enum tls_use use, tls_psk_finder *find);
/* As tls_connect_foreign(), with a context of tls_context_new_bare().  The handshake fails unless the server has the key, which is
 * copied. */
bool tls_connect_psk(struct sock *s, struct tls_context *context, const struct tls_psk *key);
/* The same with the cluster key (cluster_psk.h), for a socket that is connecting to `to`.  It does nothing if that is this machine.
 * The connection breaks once this process no longer has the key. */
bool tls_connect_node(struct sock *s, const union addr_socket *to);
/* The identity of the key that the peer has proved, or NULL.  Valid as long as s is open. */
const char *tls_psk_identity(const struct sock *s);

/* Whether a caller should open another connection for its next call, because the cluster key of this one will be dropped. */
bool tls_is_outdated(const struct sock *s);

/* TCP is connected.  The handshake has its own timeout, so the owner's connect timeout no longer applies. */
bool tls_is_under_way(const struct sock *s);
/* The peer presented a certificate from our CA, with an allowed common name. */
bool tls_is_certified(const struct sock *s);

#endif
