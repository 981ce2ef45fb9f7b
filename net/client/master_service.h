/* A command that needs a leader and a volume server waits for a cluster that is starting.  Blocks; the main thread of a command. */
#ifndef DFS_NET_CLIENT_MASTER_SERVICE_H
#define DFS_NET_CLIENT_MASTER_SERVICE_H

#include "net/client/sync_client.h"

/* While the masters report that they have no leader or no volume server, waits for up to ten seconds, and prints that finding.
 * Returns at once if they cannot be asked. */
void masters_await_service(const char *tool, const char *masters, struct sync_client *c);

#endif
