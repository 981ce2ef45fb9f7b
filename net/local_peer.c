/* Compares the addresses of both ends. */
#include "net/local_peer.h"

#include <netinet/in.h>
#include <string.h>

#include "net/sys/sock.h"

bool peer_is_local(int fd, const struct sockaddr_storage *peer)
{
    struct sockaddr_storage own;
    if (sock_name(fd, &own) == -1 || own.ss_family != peer->ss_family)
        return false;
    if (own.ss_family == AF_INET)
        return ((struct sockaddr_in *)&own)->sin_addr.s_addr == ((const struct sockaddr_in *)peer)->sin_addr.s_addr;
    return own.ss_family == AF_INET6 && memcmp(&((struct sockaddr_in6 *)&own)->sin6_addr,
                                               &((const struct sockaddr_in6 *)peer)->sin6_addr, sizeof(struct in6_addr)) == 0;
}
