/* Whether a proof of the cluster key names this server, or was made for another one.  Any thread. */
#ifndef DFS_NET_AUTH_OWN_ADDRESS_H
#define DFS_NET_AUTH_OWN_ADDRESS_H

#include "net/auth/proof.h"

struct own_address {
    const char *host; /* -ip */
    uint16_t port, grpc_port;
};

/* True for the announced host with one of its ports; for the local address and port of `fd`, the request's socket; and for a host
 * in the comma list `aliases` with any port.  The first takes no system call. */
bool own_address_is(const struct own_address *own, const char *aliases, int fd, const struct proof_destination *to);

#endif
