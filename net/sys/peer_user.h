/* Finds the user at the other end of a TCP connection within this machine.  Any thread. */
#ifndef DFS_NET_SYS_PEER_USER_H
#define DFS_NET_SYS_PEER_USER_H

#include <sys/socket.h>
#include <sys/types.h>

/* Asks the kernel who owns the socket at `peer` that is connected to `own`.  DFS_ENOTFOUND: no process of this network namespace
 * has it open, or the kernel does not tell. */
int peer_user_find(const struct sockaddr_storage *own, const struct sockaddr_storage *peer, uid_t *out);
/* Whether the user could connect to a socket of sock_listen_unix(): it is root, the user of this process, or a member of its
 * group.  Only for other users than the first two does it read the user database, which may block. */
bool peer_user_is_trusted(uid_t user);

#endif
