/* Whether a proof of the cluster key names this server, or was made for another one.  Any thread. */
#ifndef DFS_NET_AUTH_NODE_IDENTITY_H
#define DFS_NET_AUTH_NODE_IDENTITY_H

#include "net/auth/proof.h"

struct node_identity {
    const char *host; /* -ip */
    uint16_t port, grpc_port;
    uint32_t node_id; /* for challenges */
};

/* True for the announced host with one of its ports; for the local address and port of `fd`, the request's socket; and for the
 * node id with any port.  The first case needs no system call. */
bool node_identity_matches(const struct node_identity *own, int fd, const struct proof_destination *to);

#endif
