/* Recognizes a connection from this machine, and a server on it.  Never blocks; any thread. */
#ifndef DFS_NET_LOCAL_PEER_H
#define DFS_NET_LOCAL_PEER_H

#include <sys/socket.h>

#include "net/addr.h"

/* Whether `peer`, the other end of that socket, has the same address as this end.  That holds for SOCK_NO_DESCRIPTOR, which
 * stands for a connection in memory. */
bool peer_is_local(int fd, const struct sockaddr_storage *peer);
/* The same, or it is a loopback address.  Such a connection does not leave this machine. */
bool peer_is_on_this_machine(int fd, const struct sockaddr *peer);
/* Whether a resolved server has an address of this machine.  Loopback does not count, because all servers are near then. */
bool server_is_local(const struct addr *server);

#endif
