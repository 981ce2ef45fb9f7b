/* Tells a certificate that was rejected from a server that cannot be reached.  A call ends with DFS_EUNAVAILABLE in both cases. */
#ifndef DFS_NET_HTTP_HTTP_CLIENT_TLS_H
#define DFS_NET_HTTP_HTTP_CLIENT_TLS_H

#include "net/http/http_client.h"

/* Whether one side has rejected the TLS handshake of the last attempt to connect to `name`.  Loop thread. */
bool http_client_is_tls_rejected(struct http_client *c, const struct addr *name);

#endif
