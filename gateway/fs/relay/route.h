/* Chooses the gateways that a mount with a key should use as relays.  The main loop of the gateway. */
#ifndef DFS_GATEWAY_FS_RELAY_ROUTE_H
#define DFS_GATEWAY_FS_RELAY_ROUTE_H

#include "gateway/map/partitions/partitions.h"
#include "gateway/service/arena.h"
#include "net/addr.h"

/* The golden ratio.  Any few starts in a row that differ by this are spread almost evenly over the gateways. */
#define FS_ROUTE_START_STEP 0x9e3779b9u

/* Packs the Route for a mount in that site, as arena_pack() does.  It names the gateways on the hosts of the replicas.  If
 * there are none, it names any.  They are always in the same cyclic order, and the route begins after
 * start / 2^32 of them. */
struct bytes fs_route_pack(const struct partitions *p, struct bytes site, const struct addr *const *replicas,
                           uint32_t replica_count, uint32_t start, struct arena *a);

#endif
