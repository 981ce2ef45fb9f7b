/* A command may have been typed together with the one that starts its cluster, so it waits briefly for the masters.  Blocks; the
 * main thread of a command. */
#ifndef DFS_NET_CLIENT_MASTER_START_H
#define DFS_NET_CLIENT_MASTER_START_H

#include <stdint.h>

/* Whether every address of the comma-separated list refuses connections. */
bool servers_all_refuse(const char *addresses);
/* While that is so, waits for a few seconds, and says on a terminal that it waits for `what`.  The command's `timeout_ms`
 * limits that, unless it is 0.  Returns false if the time is up, which the next request reports. */
bool server_await_port(const char *what, const char *addresses, uint32_t timeout_ms);

/* The same for the masters.  Only the first call of a process waits. */
void masters_await_port(const char *masters, uint32_t timeout_ms);

/* A founder closes its port between the first contact and the start of its master.  So a command that has just found a port open,
 * or has just been told to wait, expects a closed port to open again within a few seconds.  These note such a sign, and tell
 * whether the last one is that recent.  They do nothing before masters_await_port().  Any thread. */
void masters_note_start(void);
bool masters_may_reopen(void);

/* For a daemon without a key, which would copy that of a master on its machine.  That master may respond a moment earlier. */
void masters_expect_local_key(void);
/* Notes that a master has rejected such a daemon, and returns whether the first rejection is recent.  Any thread. */
bool masters_may_admit_soon(void);

/* For a command without a key, because a master that starts after it may generate one.  fn returns whether it has found that. */
void masters_set_key_finder(bool (*fn)(void));
/* Calls that function until it has succeeded once, as masters_await_port() does too.  Returns whether it has now.  Any thread. */
bool masters_find_late_key(void);

#endif
