/* Recognizes a connection from this machine.  Never blocks; any thread. */
#ifndef DFS_NET_LOCAL_PEER_H
#define DFS_NET_LOCAL_PEER_H

#include <stdbool.h>
#include <sys/socket.h>

/* Whether `peer`, the other end of that socket, has the same address as this end. */
bool peer_is_local(int fd, const struct sockaddr_storage *peer);

#endif
