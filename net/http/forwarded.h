/* The clients that proxies name in the headers Forwarded, X-Forwarded-For and X-Real-IP.
 *
 * Anybody can write these headers, so an address in them may take rights from a request, but must never give it one.  A client that
 * is named by something other than an address, such as "unknown", has the family AF_UNSPEC.  Pure; any thread. */
#ifndef DFS_NET_HTTP_FORWARDED_H
#define DFS_NET_HTTP_FORWARDED_H

#include "net/addr.h"

struct grpc_call;
struct http_head;

#define FORWARDED_HEADERS 3u
#define FORWARDED_HOPS    4u
#define FORWARDED_MAX     (FORWARDED_HEADERS * (FORWARDED_HOPS + 1))

/* Their names, in lower case. */
extern const char *const forwarded_headers[FORWARDED_HEADERS];

/* All clients that a request names, because any hop may be one more proxy.  Those beyond the last FORWARDED_HOPS of a header, or
 * beyond FORWARDED_MAX, count as one that has no address.  Zeroed, it names none. */
struct forwarded {
    uint32_t count;
    union addr_socket clients[FORWARDED_MAX];
};

/* Adds the clients of one header, which may have any name. */
void forwarded_add(struct forwarded *f, struct bytes name, struct bytes value);
struct forwarded forwarded_of(const struct http_head *head);
/* Those of a call that a server has received; valid as long as the call. */
const struct forwarded *grpc_call_forwarded(const struct grpc_call *call);

/* Removes the last item from a list, and returns it. */
struct bytes forwarded_take_last(struct bytes *list, char separator);
/* A parameter of an element of Forwarded (RFC 7239), without its quotes. */
struct bytes forwarded_parameter(struct bytes element, const char *wanted);
/* Reads one element of the header with that name.  False: it names no client. */
bool forwarded_read_client(struct bytes name, struct bytes element, union addr_socket *out);
/* An address in the form that clients have here: without its port, and never IPv4 mapped to IPv6. */
union addr_socket forwarded_address(const struct sockaddr *address);
/* Such an address as text, which is "unknown" for AF_UNSPEC.  Returns `out`. */
const char *forwarded_format(const union addr_socket *a, char out[INET6_ADDRSTRLEN]);

#endif
