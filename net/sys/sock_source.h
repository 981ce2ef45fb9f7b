/* The address from which a daemon connects to other hosts, whose firewalls and allowlists may admit no other.  Part of sock.c. */
#ifndef DFS_NET_SYS_SOCK_SOURCE_H
#define DFS_NET_SYS_SOCK_SOURCE_H

#include <sys/socket.h>

/* From now on, sock_connect() uses this address for every destination of its family, except for loopback.  It must be an address of
 * this host, with the port 0.  Before any thread connects. */
void sock_set_source(const struct sockaddr_storage *from, socklen_t from_len);
/* Like sock_connect(), but the routing table chooses the address, because a host outside the cluster may be on another network.
 * Any thread. */
int sock_connect_foreign(const struct sockaddr *to, socklen_t to_len);
/* Whether an IPv4 or IPv6 address is one of loopback, for which no source is set. */
bool sock_is_loopback(const struct sockaddr *a);

#endif
