/* TLS for the connections of this process.  Servers and clients name what a connection is for; whether that use has certificates is
 * settled at the start (net/tls/setup.h).  After tls_accept() or tls_connect() the struct sock is used as any other. */
#ifndef DFS_NET_TLS_TLS_H
#define DFS_NET_TLS_TLS_H

#include <stdbool.h>

#include "net/addr.h"

struct sock;

enum tls_use {
    TLS_NEVER,
    TLS_GRPC_MASTER,
    TLS_GRPC_VOLUME,
    TLS_HTTP_MASTER,
    TLS_HTTP_VOLUME,
    TLS_GRPC_CLIENT,        /* calls of a master or a tool */
    TLS_GRPC_VOLUME_CLIENT, /* calls of a volume server, which may share its process with a master */
    TLS_HTTP_CLIENT,
    TLS_USES
};

/* Any thread. */
bool tls_is_on(enum tls_use use);
/* TLS_HTTP_CLIENT or TLS_NEVER: many sites of SeaweedFS have HTTPS on their volume servers alone, some on their masters alone. */
enum tls_use tls_use_towards(enum addr_role role);

/* Both follow sock_init() at once, on its thread, and do nothing when the use is off.  False: no memory, and s must be closed.
 * Until the handshake is over every call on s says EAGAIN; after one that failed, or took too long, EPROTO or ETIMEDOUT. */
bool tls_accept(struct sock *s, enum tls_use use);
/* host: what the server's certificate must name, or ""; copied.  s counts as connected when the handshake is over. */
bool tls_connect(struct sock *s, enum tls_use use, const char *host);

/* TCP is connected.  The handshake has a time limit of its own, so the owner's for connecting is over. */
bool tls_is_under_way(const struct sock *s);
/* The other end has shown a certificate of our authority, with a common name that is allowed. */
bool tls_is_certified(const struct sock *s);

#endif
