/* Chooses the order in which other servers are asked for a read that this one cannot serve.  Call it on the event loop l. */
#ifndef DFS_VOLUME_READ_SOURCE_ORDER_H
#define DFS_VOLUME_READ_SOURCE_ORDER_H

#include "volume/http/handlers.h"

/* Fills `out` with the servers in `at` other than this one, and returns their number.  The best one is last: the order is random,
 * apart from a preference for servers in a near data center that respond (net/client/peer_health.h). */
uint32_t source_order(struct vs_loop *l, const struct volume_locations *at,
                      const struct volume_location *out[PEER_HEALTH_SORT_MAX]);

#endif
