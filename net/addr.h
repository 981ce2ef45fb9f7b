/* Addresses as text: "host:port", and SeaweedFS's "host:port.grpcPort".  Pure parsing, but for addr_look_up() and addr_resolve(),
 * which may ask a name server and block: at start-up, in tools, or on a work pool.  Any thread.
 *
 * A name may have several addresses, and the first need not be the one that somebody listens at: "localhost" is ::1 before it is
 * 127.0.0.1.  So looking up a name gives them all, and whoever connects tries one after the other. */
#ifndef DFS_NET_ADDR_H
#define DFS_NET_ADDR_H

#include <netinet/in.h>
#include <stdint.h>
#include <sys/socket.h>

#include "needle/bytes.h"

#define ADDR_HOST_MAX 255
#define ADDR_TEXT_MAX (ADDR_HOST_MAX + 16)
/* gRPC listens on the HTTP port plus this when nothing else is said. */
#define ADDR_GRPC_PORT_STEP 10000

/* Who serves HTTP at an address.  Each role has TLS or not (net/tls/tls.h); agents and the peer ports of gateways never do.  An S3
 * service may share its address with others, so requests to it have its name as their Host. */
enum addr_role { ADDR_OF_VOLUME_SERVER, ADDR_OF_MASTER, ADDR_OF_AGENT, ADDR_OF_GATEWAY, ADDR_OF_S3, ADDR_ROLES };

struct addr {
    /* A name, or an address in numbers, without brackets; of a name that was looked up all of them, with commas between. */
    char host[ADDR_HOST_MAX + 1];
    uint16_t port;
    uint16_t grpc_port; /* as written behind the dot, else port + 10000, or 0 when that leaves 16 bits */
    char name[ADDR_HOST_MAX + 1]; /* what host was before it was looked up; else "" */
    enum addr_role role;
};

/* "host:port", "host:port.grpcPort", "[v6]:port".  Ports are 1 to 65535.  DFS_EINVAL. */
int addr_parse(struct bytes text, struct addr *out);

/* Whether the text can stand before "/3,01637037d6" in a URL: "host:port", or with scheme and path as
 * "https://files.example/store", or only a path.  Nothing that would end a header or a quoted text. */
bool addr_is_public(struct bytes text);
/* What has to stand before such an address in a URL: "http://", or "" when it has a scheme itself. */
const char *addr_scheme(const char *public_url);
/* Where a redirect to a volume server goes: its public URL, unless that is empty or only a path, which names no host. */
const char *addr_for_redirect(const char *public_url, const char *url);
/* Makes that "https://".  Before any thread starts. */
void addr_use_https(void);
/* What the certificate of the server at a must name.  Points into a. */
const char *addr_name(const struct addr *a);

/* "host:port" and a closing zero; returns the length.  Of several addresses the first. */
size_t addr_format(const struct addr *a, char out[ADDR_TEXT_MAX]);
/* The same of one host, which has no brackets yet; one that is too long is cut. */
size_t addr_join(struct bytes host, uint32_t port, char out[ADDR_TEXT_MAX]);

/* To a socket address without any look-up: host is numeric, of either family; of several the first.  DFS_EINVAL. */
int addr_numeric(const char *host, uint16_t port, struct sockaddr_storage *out, socklen_t *len);

/* Where to connect to, in the order to try. */
#define ADDR_SOCKETS_MAX 16u
union addr_socket {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};
struct addr_sockets {
    union addr_socket v[ADDR_SOCKETS_MAX];
    uint32_t count;
    /* The one to try first, then the others in their order, and round.  Whoever connects sets it to the one that answered. */
    uint32_t first;
};
socklen_t addr_socket_len(const union addr_socket *s);
/* All that a numeric host names.  grpc picks the port.  DFS_EINVAL: not numeric, or that port is 0. */
int addr_sockets(const struct addr *a, bool grpc, struct addr_sockets *out);

/* Puts all addresses of the name in its place (as many as host has room for); a numeric host stays as it is.  May block.
 * DFS_ENOTFOUND, DFS_EAGAIN (name server), DFS_ENOMEM. */
int addr_look_up(struct addr *a);
/* Whether two hosts are the same, whatever the order of their addresses: name servers give them in a new one each time. */
bool addr_same_host(const char *a, const char *b);
/* The first address of a name: for a socket that listens.  grpc picks the port.  May block.  As addr_look_up(), and DFS_EINVAL:
 * that port is 0. */
int addr_resolve(const struct addr *a, bool grpc, struct sockaddr_storage *out, socklen_t *len);
/* Whether it stands for every address of this machine (0.0.0.0, ::, ::ffff:0.0.0.0): to listen on, not to be reached at. */
bool addr_is_any(const struct sockaddr *a);
/* The same of a text, numeric in any spelling, with brackets or without; false for a name.  Never blocks. */
bool addr_text_is_any(const char *host);
/* Whether only this machine reaches it: a loopback address in numbers, or "localhost".  Never blocks. */
bool addr_text_is_loopback(const char *host);

/* Comma list of entries; blanks around them dropped, empty entries skipped.  Calls fn for each; its non-zero return ends
 * the walk and is returned. */
int addr_list_each(struct bytes list, int (*fn)(struct bytes entry, void *arg), void *arg);

#endif
