/* A command may have been typed together with the one that starts its cluster, so it waits briefly for the masters.  Blocks; the
 * main thread of a command. */
#ifndef DFS_NET_CLIENT_MASTER_START_H
#define DFS_NET_CLIENT_MASTER_START_H

#include <stdint.h>

#include "net/client/sync_client.h"

/* Whether every address of the comma-separated list refuses connections. */
bool servers_all_refuse(const char *addresses);
/* While that is so, waits for a few seconds, and says on a terminal that it waits for `what`.  The command's `timeout_ms`
 * limits that, unless it is 0.  The next request reports any failure. */
void server_await_port(const char *what, const char *addresses, uint32_t timeout_ms);

/* The same for the masters.  Only the first call of a process waits. */
void masters_await_port(const char *masters, uint32_t timeout_ms);

/* For a command without a key, because a master that starts after it may generate one.  fn returns whether it has found that. */
void masters_set_key_finder(bool (*fn)(void));
/* Calls that function until it has succeeded once, as masters_await_port() does too.  Returns whether it has now.  Any thread. */
bool masters_find_late_key(void);

/* While the masters report that they have no leader or no volume server, waits for up to ten seconds, and prints that finding.
 * Returns at once if they cannot be asked. */
void masters_await_service(const char *tool, const char *masters, struct sync_client *c);

#endif
