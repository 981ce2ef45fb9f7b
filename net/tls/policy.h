/* The protocol versions and cipher suites of a context: those that dfs, the system's openssl.cnf and [tls] all allow. */
#ifndef DFS_NET_TLS_POLICY_H
#define DFS_NET_TLS_POLICY_H

#include "net/tls/context.h"

/* Narrows c->ssl, which must be new, so that it still has the system's policy.  A setting of [tls] that cannot be applied is a
 * warning in c->notes.  False: see tls_error_text().  Any thread. */
bool tls_policy_apply(struct tls_context *c);

#endif
