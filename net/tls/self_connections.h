/* Recognizes a TCP connection that has both ends in this process, as from a gateway to the volume server of its `dfs server`.  Such
 * a connection makes the usual handshake, so that the same certificates and access rules apply, and then carries its bytes
 * unencrypted.  The ends find each other in memory by their addresses and ports.  Nothing on the wire can ask for this, and a
 * connection through a proxy or NAT does not match.  Any thread. */
#ifndef DFS_NET_TLS_SELF_CONNECTIONS_H
#define DFS_NET_TLS_SELF_CONNECTIONS_H

#include <sys/queue.h>

#include "net/addr.h"

/* The client's end during its handshake.  Begins zeroed; all private. */
struct self_connection {
    LIST_ENTRY(self_connection) link;
    union addr_socket client, server;
    bool is_offered, is_claimed;
};

/* Until this is called, no connection is recognized. */
void self_connections_enable(void);
/* For a client that has connected, before it sends its first byte. */
void self_connection_offer(struct self_connection *c, int fd);
/* For a server, between that byte and its own first one.  Returns whether the client is in this process. */
bool self_connection_claim(int fd);
/* For the client, when its handshake ends and before it closes the socket.  Returns whether the server is in this process; false if
 * there is no offer. */
bool self_connection_withdraw(struct self_connection *c);

#endif
