/* Compares the destination in a proof with the names and addresses of this server. */
#include "net/auth/node_identity.h"

#include <stdio.h>
#include <string.h>

#include "net/sys/sock.h"
#include "net/text/ascii.h"

static bool is_in_list(struct bytes host, struct bytes list)
{
    for (struct bytes entry; bytes_split(&list, ',', &entry);)
        if (bytes_ieq(bytes_trim(entry), host))
            return true;
    return false;
}

/* An IPv4 address comes out mapped, as a dual-stack socket reports it. */
static struct sockaddr_in6 as_ipv6(const struct sockaddr_storage *a)
{
    struct sockaddr_in6 out = {.sin6_addr.s6_addr = {[10] = 0xff, [11] = 0xff}};
    struct sockaddr_in v4;

    if (a->ss_family == AF_INET6) {
        memcpy(&out, a, sizeof out);
        return out;
    }
    memcpy(&v4, a, sizeof v4);
    memcpy(out.sin6_addr.s6_addr + 12, &v4.sin_addr, sizeof v4.sin_addr);
    out.sin6_port = v4.sin_port;
    return out;
}

static bool is_socket_address(struct bytes host, uint16_t port, const struct sockaddr_storage *local)
{
    struct sockaddr_storage named;
    char text[ADDR_HOST_MAX + 1];
    socklen_t len;

    snprintf(text, sizeof text, "%.*s", BYTES_SHOWN(host, ADDR_HOST_MAX));
    if (addr_text_is_any(text)) /* whoever dials it reaches loopback */
        snprintf(text, sizeof text, "%s", strchr(text, ':') != NULL ? "::1" : "127.0.0.1");
    if (addr_numeric(text, port, &named, &len) != 0)
        return false;
    struct sockaddr_in6 a = as_ipv6(&named), b = as_ipv6(local);
    return a.sin6_port == b.sin6_port && IN6_ARE_ADDR_EQUAL(&a.sin6_addr, &b.sin6_addr);
}

static bool is_node_id(struct bytes host, uint32_t id)
{
    uint64_t number;

    return host.p[0] == '#' && bytes_u64(bytes_of(host.p + 1, host.n - 1), &number) && number == id;
}

bool node_identity_matches(const struct node_identity *own, int fd, const struct proof_destination *to)
{
    struct sockaddr_storage local;

    if ((to->port == own->port || to->port == own->grpc_port) && is_in_list(bytes_str(own->host), to->hosts))
        return true;
    bool has_local = sock_name(fd, &local) == 0;
    for (struct bytes rest = to->hosts, host; bytes_split(&rest, ',', &host);)
        if (host.n != 0 && (is_node_id(host, own->node_id) || (has_local && is_socket_address(host, to->port, &local))))
            return true;
    return false;
}
