/* How many slots of a volume server are kept from volumes of blobs, so that clients without the key cannot stop S3, file systems
 * and virtual disks from creating their next volumes.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_GATEWAY_SLOTS_H
#define DFS_NET_CLUSTER_GATEWAY_SLOTS_H

#include <stdint.h>

/* One for each of the gateways' collections. */
#define GATEWAY_SLOTS_MAX         4u
/* A server with at most this many slots keeps none for a gateway that may never start. */
#define GATEWAY_SLOTS_TINY_SERVER 16u

/* Of a server with that many slots in all.  has_gateways: the masters have named the gateways' collections. */
static inline uint64_t gateway_slots(uint64_t slots, bool has_gateways)
{
    if (slots > GATEWAY_SLOTS_TINY_SERVER)
        return GATEWAY_SLOTS_MAX;
    return has_gateways ? slots / 4 : 0;
}

#endif
