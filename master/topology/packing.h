/* How many bytes fit on servers of unequal room, if each byte needs an exact placement (placement.h).  Volumes count as
 * divisible.  Pure; any thread. */
#ifndef DFS_MASTER_TOPOLOGY_PACKING_H
#define DFS_MASTER_TOPOLOGY_PACKING_H

#include <stdint.h>

#include "needle/replica_placement.h"

/* No result exceeds this, whatever the servers report. */
#define PACKING_BYTES_MAX ((uint64_t)1 << 60)

/* A server.  Those of one rack are adjacent and have the same number, and so are those of one data center. */
struct packing_bin {
    uint32_t data_center, rack; /* racks in different data centers have different numbers */
    double bytes;
    double packed_bytes; /* scratch */
};

/* Returns the bytes that fit, counting one replica, up to a millionth less.  Overwrites the bins. */
uint64_t packing_bytes(struct replica_placement rp, struct packing_bin *bins, uint32_t count);

#endif
