/* When the leader has last told this process that a volume server is faulty, and gets no new data (master/sets/verdict.h).
 *
 * A writer keeps ids for up to a minute, and each names a primary.  Its own failures make it drop those of a dead server, but
 * writes to a server that half works may go on succeeding, each after many seconds.  So it also replaces the ids that are older
 * than this time.
 *
 * A slow server keeps its replicas, and a writer does not know which volumes have one there.  So the leader recalls all ids, and a
 * holder passes that on to its mounts.  Times are those of clock_mono_ms().  Any thread. */
#ifndef DFS_NET_CLIENT_EXCLUDED_SERVERS_H
#define DFS_NET_CLIENT_EXCLUDED_SERVERS_H

#include "net/addr.h"

/* Takes the servers' URLs, separated by commas.  Malformed ones are ignored. */
void excluded_servers_note(const char *urls, uint64_t now_ms);
/* Takes the number of the leader's last recall, or 0 for none.  A new number counts as if every server had been named. */
void excluded_servers_note_recall(uint64_t number, uint64_t now_ms);
/* The last such number, or 0. */
uint64_t excluded_servers_last_recall(void);
/* Whether the server has been named after that time. */
bool excluded_servers_has_since(const struct addr *server, uint64_t since_ms);
/* The same for any server whose URL has this address in numbers.  A loopback address must also have the server's port. */
bool excluded_servers_has_host_since(const struct sockaddr *host, uint64_t since_ms);

#endif
