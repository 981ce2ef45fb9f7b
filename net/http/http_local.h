/* Calls to an HTTP server in the same process, which the caller's own thread serves.  The requests, their credentials and the
 * handlers are those of the network; only the socket and the second thread are missing (net/sys/sock_pair.h).
 *
 * Everything here belongs to that thread, unless it says otherwise. */
#ifndef DFS_NET_HTTP_HTTP_LOCAL_H
#define DFS_NET_HTTP_HTTP_LOCAL_H

#include "net/http/http_client.h"

struct http_server;
struct sock;

/* A thread's way to such a server. */
struct http_local {
    /* Whether the call is for that server, and should take this way. */
    bool (*suits)(const struct http_call_request *req);
    struct http_lane *lane; /* set by http_server_add_local() */
};

/* Lets `loop`, which runs on this thread, serve the connections of `l`.  The server treats it like its own loops: it must have
 * ended before http_server_free(), and be freed afterwards.  DFS_ENOMEM. */
int http_server_add_local(struct http_server *s, struct loop *loop, struct http_local *l);
/* The requests that have come by such ways.  Any thread. */
uint64_t http_server_local_requests(const struct http_server *s);
/* Connects `client`, which was initialized with SOCK_NO_DESCRIPTOR.  The server sees it at the address `from`.  Returns false if
 * the server is being drained, or memory runs out. */
bool http_local_connect(struct http_local *l, struct sock *client, const union addr_socket *from);
/* Makes the client offer `l` each call that is not offloaded.  NULL is allowed. */
void http_client_set_local(struct http_client *c, struct http_local *l);

#endif
