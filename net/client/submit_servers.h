/* The volume servers to which a client sends writes without an id (net/submit.h), which saves the assign.
 *
 * The masters still decide how files spread.  The list holds the servers of the latest writes that had an assign, and these take
 * turns.  While the list has a vacancy, and regularly after that, a write makes an assign and so replaces an entry.  A server
 * enters the list only if it has announced the route, so SeaweedFS never sees such a request.
 *
 * All writes that share a list must have the same assign parameters.  A zeroed list is empty.  It belongs to the thread of one
 * client, and must not be used after that client is closed. */
#ifndef DFS_NET_CLIENT_SUBMIT_SERVERS_H
#define DFS_NET_CLIENT_SUBMIT_SERVERS_H

#include <stdint.h>

#include "net/addr.h"

#define SUBMIT_SERVERS 12u
/* One of this many writes makes an assign. */
#define SUBMIT_REFRESH_WRITES 100u
/* The lifetime of an entry, and the time for which a client makes only assigns after a server has denied it the route. */
#define SUBMIT_SERVER_LIFE_MS 5000u

struct submit_servers {
    struct submit_server {
        const struct addr *addr;
        uint64_t until_ms; /* 0: the entry is vacant */
    } entries[SUBMIT_SERVERS];
    uint32_t turn, writes;
    uint64_t paused_until_ms;
};

/* Returns the server for the next write, or NULL if that write should make an assign. */
const struct addr *submit_servers_next(struct submit_servers *s, uint64_t now_ms);
/* Replaces the oldest entry with the server that a master has named.  addr is borrowed. */
void submit_servers_add(struct submit_servers *s, const struct addr *addr, uint64_t now_ms);
/* Removes a server at which a write without an id has failed with this HTTP status; 0: there was no response. */
void submit_servers_drop(struct submit_servers *s, const struct addr *addr, int status, uint64_t now_ms);

#endif
