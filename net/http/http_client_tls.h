/* What few callers of the HTTP client need to know about TLS. */
#ifndef DFS_NET_HTTP_HTTP_CLIENT_TLS_H
#define DFS_NET_HTTP_HTTP_CLIENT_TLS_H

#include "net/http/http_client.h"

/* Before the first call: c calls as if this process had no cluster key and no signing keys. */
void http_client_set_keyless(struct http_client *c);
/* Whether one side has rejected the TLS handshake of the last attempt to connect to `name`.  A call ends with DFS_EUNAVAILABLE
 * then, as for a server that cannot be reached.  Loop thread. */
bool http_client_is_tls_rejected(struct http_client *c, const struct addr *name);

#endif
