/* The work that one client has outstanding at each volume server, so that its next request goes to the least busy one.
 * Servers are identified by the pointers to their addresses.  Embedded in its owner, zeroed before use.  One thread. */
#ifndef DFS_NET_CLIENT_SERVER_LOADS_H
#define DFS_NET_CLIENT_SERVER_LOADS_H

#include <stdint.h>

#include "net/addr.h"

#define SERVER_LOADS_MAX 64u /* further servers count as idle */

struct server_loads {
    uint32_t count;
    struct server_load {
        const struct addr *server;
        uint64_t work;
    } busy[SERVER_LOADS_MAX];
};

/* Adds a request that transfers so many bytes.  The caller keeps the result until the request ends. */
struct server_load server_loads_add(struct server_loads *l, const struct addr *server, uint64_t bytes);
/* Removes the request, and zeroes it.  Does nothing if it is zero. */
void server_loads_remove(struct server_loads *l, struct server_load *request);
/* Sorts the servers so that the one with the least work is last.  Equals keep their order. */
void server_loads_sort(const struct server_loads *l, const struct addr **servers, uint32_t count);

#endif
