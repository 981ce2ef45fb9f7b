/* A node whose own name resolves only to loopback addresses, as Debian's line `127.0.1.1 NAME` in /etc/hosts makes it.  Other
 * machines resolve that name to another address, at which the node does not listen. */
#ifndef DFS_NET_HEALTH_OWN_NAME_H
#define DFS_NET_HEALTH_OWN_NAME_H

#include "net/health/findings.h"

/* Resolves `name`, which the node announces, and logs and remembers that fault.  `bind` is the host at which the node
 * listens, and `server` the "host:port" that the finding is about.  A slow lookup goes on in the background.  Call it once. */
void own_name_examine(const char *name, const char *bind, const char *server);
/* Adds a note about the fault, if there is one, unless `out` already says that the server is unreachable.  Any thread. */
void own_name_check(struct findings *out);

#endif
