/* The order in which other servers are asked for a read that this one cannot serve.  Internal.  Loop thread. */
#ifndef DFS_VOLUME_READ_SOURCE_ORDER_H
#define DFS_VOLUME_READ_SOURCE_ORDER_H

#include "volume/http/handlers.h"

/* Writes pointers to the locations other than this server, and returns their number.  The best one is last: the order is random,
 * apart from the preference for near servers that respond (net/client/peer_health.h). */
uint32_t source_order(struct vs_loop *l, const struct volume_locations *at,
                      const struct volume_location *out[PEER_HEALTH_SORT_MAX]);

#endif
