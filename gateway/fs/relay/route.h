/* Chooses the gateways that a mount with a key should use as relays.  The main loop of the gateway. */
#ifndef DFS_GATEWAY_FS_RELAY_ROUTE_H
#define DFS_GATEWAY_FS_RELAY_ROUTE_H

#include "gateway/map/partitions/partitions.h"
#include "gateway/service/arena.h"
#include "net/addr.h"

/* Packs the Route for a mount in that site, as arena_pack() does.  It names the gateways on the hosts of the replicas.  If
 * there are none, it names any. */
struct bytes fs_route_pack(const struct partitions *p, struct bytes site, const struct addr *const *replicas,
                           uint32_t replica_count, struct arena *a);

#endif
