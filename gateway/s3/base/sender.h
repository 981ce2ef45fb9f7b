/* Where a request comes from: the peer of its connection, or what a trusted proxy reports about its own client.  Pure; any thread.
 *
 * A proxy sets some of X-Forwarded-For, X-Real-IP, X-Forwarded-Proto and Forwarded, and passes on the others as the client has
 * written them.  The gateway cannot tell which are which, so no header overrides another: a request has every address that one of
 * them names, and is secure only if all of them say so.  A client that is named by something other than an address, such as
 * "unknown" or "unix:", has the family AF_UNSPEC, which is in no network. */
#ifndef DFS_GATEWAY_S3_BASE_SENDER_H
#define DFS_GATEWAY_S3_BASE_SENDER_H

#include "net/addr.h"
#include "net/auth/whitelist.h"
#include "net/http/forwarded.h"
#include "net/http/http_parse.h"

#define SENDER_ADDRESSES_MAX FORWARDED_HEADERS
#define SENDER_TEXT_MAX      (SENDER_ADDRESSES_MAX * INET6_ADDRSTRLEN)

struct sender {
    union addr_socket addresses[SENDER_ADDRESSES_MAX]; /* distinct, without ports; an IPv4 address is never mapped to IPv6 */
    uint32_t address_count;                            /* at least 1 */
    bool is_proxied;                                   /* the peer is a trusted proxy */
    bool is_secure;                                    /* the client uses TLS */
    bool is_local;                                     /* the client is known to be on a loopback address */
    struct bytes host;                                 /* the Host header of the client; it points into the head */
    uint16_t port;                                     /* X-Forwarded-Port, or 0 */
};

/* is_tls: the connection has TLS.  An empty list of proxies trusts nobody. */
void sender_read(struct sender *s, const struct http_head *head, const struct sockaddr *peer, bool is_tls,
                 const struct whitelist *proxies);
/* The clients that the headers of an untrusted peer name, which may be forged.  A trusted proxy has none. */
struct forwarded sender_claims(const struct sender *s, const struct http_head *head);
/* The end of the host, such as ":8443".  Empty if the host has no port. */
struct bytes sender_port_suffix(const struct sender *s);
/* The addresses with commas between them; AF_UNSPEC is "unknown". */
const char *sender_format(const struct sender *s, char out[SENDER_TEXT_MAX]);

#endif
