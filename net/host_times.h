/* A small table with one time for each host, in which hosts may displace each other.  The port counts only for a loopback address,
 * where it alone tells servers apart.  Times are those of clock_mono_ms().  It begins zeroed.  Any thread. */
#ifndef DFS_NET_HOST_TIMES_H
#define DFS_NET_HOST_TIMES_H

#include <stdint.h>
#include <sys/socket.h>

#define HOST_TIMES_SLOTS 1024u

struct host_times {
    _Atomic uint64_t slots[HOST_TIMES_SLOTS]; /* private */
};

/* Sets the host's time, unless it has a later one. */
void host_times_advance(struct host_times *t, const struct sockaddr *host, uint64_t at_ms);
/* Returns the host's time, or 0. */
uint64_t host_times_get(const struct host_times *t, const struct sockaddr *host);
/* The same for a table whose owner tells its entries apart by a hash of its own, in which all bits are well mixed. */
void host_times_advance_key(struct host_times *t, uint64_t hash, uint64_t at_ms);
uint64_t host_times_get_key(const struct host_times *t, uint64_t hash);

#endif
