/* Who may watch this process: read its metrics and its status, and nothing else.  The right comes with a token or an address, and
 * adds to what the allowlist permits.  Any thread, unless noted otherwise. */
#ifndef DFS_NET_AUTH_WATCHERS_H
#define DFS_NET_AUTH_WATCHERS_H

#include <sys/socket.h>

#include "needle/bytes.h"

#define WATCH_TOKEN_BYTES_MAX 256u

/* Replaces the token and the list of addresses and networks; either may be empty, and then admits nobody.  DFS_ETOOBIG for a longer
 * token, or an error of whitelist_add(); nothing has changed then.  Main thread. */
int watchers_configure(const char *token, const char *addresses);
/* Whether a token is set. */
bool watchers_have_token(void);
/* `authorization` is the value of that header, or empty.  It may have the token as a bearer token, or as the password of any user
 * in basic authentication. */
bool watchers_admit(const struct sockaddr *peer, struct bytes authorization);

#endif
