/* Chooses the gateways that a mount with a key should use as relays.  The main loop of the gateway. */
#ifndef DFS_GATEWAY_FS_RELAY_ROUTE_H
#define DFS_GATEWAY_FS_RELAY_ROUTE_H

#include "gateway/map/partitions/partitions.h"
#include "gateway/service/arena.h"
#include "net/addr.h"

/* The golden ratio.  Any few starts in a row that differ by this are spread almost evenly over the gateways. */
#define FS_ROUTE_START_STEP 0x9e3779b9u

/* The volume servers of a volume.  Zeroed, it stands for the general route. */
struct route_replicas {
    const struct addr *const *places;
    uint32_t count;
    bool has_near; /* one of them is in the site of this gateway */
};

/* Packs the Route for a mount in that site, as arena_pack() does.  It names the gateways on the hosts of the replicas.  If none of
 * those is in the mount's site, that site's other gateways go first.  If there are none at all, it names any.  They are always in
 * the same cyclic order, and the route begins after start / 2^32 of them. */
struct bytes fs_route_pack(const struct partitions *p, struct bytes site, struct route_replicas replicas, uint32_t start,
                           struct arena *a);

#endif
