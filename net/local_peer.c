/* Compares the addresses of both ends. */
#include "net/local_peer.h"

#include <netinet/in.h>
#include <string.h>

#include "net/sys/sock.h"
#include "net/sys/sock_source.h"

static bool is_same_host(const struct sockaddr_storage *a, const struct sockaddr_storage *b)
{
    if (a->ss_family != b->ss_family)
        return false;
    if (a->ss_family == AF_INET)
        return ((const struct sockaddr_in *)a)->sin_addr.s_addr == ((const struct sockaddr_in *)b)->sin_addr.s_addr;
    return a->ss_family == AF_INET6 && memcmp(&((const struct sockaddr_in6 *)a)->sin6_addr,
                                              &((const struct sockaddr_in6 *)b)->sin6_addr, sizeof(struct in6_addr)) == 0;
}

bool peer_is_local(int fd, const struct sockaddr_storage *peer)
{
    struct sockaddr_storage own;

    return fd == SOCK_NO_DESCRIPTOR || (sock_name(fd, &own) != -1 && is_same_host(&own, peer));
}

bool peer_is_on_this_machine(int fd, const struct sockaddr *peer)
{
    struct sockaddr_storage whole = {0};

    memcpy(&whole, peer, peer->sa_family == AF_INET6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in));
    return sock_is_loopback(peer) || peer_is_local(fd, &whole);
}

/* Only for an address of its own does a machine choose that same address as the source. */
bool server_is_local(const struct addr *server)
{
    struct sockaddr_storage to, from;
    socklen_t len;

    return !addr_text_is_loopback(server->host) && addr_numeric(server->host, server->port, &to, &len) == 0 &&
           sock_route_source((struct sockaddr *)&to, len, &from) == 0 && is_same_host(&from, &to);
}
