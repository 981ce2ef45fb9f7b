/* Remembers when each host was last heard in the middle of a slow transfer.
 *
 * Such a transfer fills its link.  The other connections to that host then lose packets, and one of them can be silent for
 * seconds although the peer is healthy.  Whoever is about to give up on a peer therefore looks here first.  Only bytes that a
 * process has sent count, and no acknowledgements, which the kernel of a stopped process sends too.
 *
 * There is one small table for the process, in which hosts may displace each other.  Times are those of clock_mono_ms().  Any
 * thread. */
#ifndef DFS_NET_SLOW_LINKS_H
#define DFS_NET_SLOW_LINKS_H

#include <stdint.h>
#include <sys/socket.h>

#include "net/addr.h"

/* Notes that a transfer with `host` is incomplete, has moved so many bytes in the last period, and was heard at `heard_ms`.  A fast
 * transfer is ignored.  The port counts only for a loopback address, where it alone tells servers apart. */
void slow_links_note(const struct sockaddr *host, uint64_t bytes, uint64_t period_ms, uint64_t heard_ms);
/* Returns the latest such time, or 0. */
uint64_t slow_links_heard_ms(const struct sockaddr *host);
/* The same for any of the numeric addresses of a server. */
uint64_t slow_links_server_heard_ms(const struct addr *server);

#endif
