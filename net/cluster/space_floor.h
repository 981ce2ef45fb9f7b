/* The free space that S3 and journals leave on a disk, whatever -minFreeSpace says. Pure; any thread. */
#ifndef DFS_NET_CLUSTER_SPACE_FLOOR_H
#define DFS_NET_CLUSTER_SPACE_FLOOR_H

#include <stdint.h>

#include "needle/bytes.h"

/* A twentieth of a disk holds a tombstone and an index entry for each 1 KB blob on it. */
#define SPACE_FLOOR_DISK_DIVISOR     20u
#define SPACE_FLOOR_BYTES_MAX        ((uint64_t)1 << 30)
/* The tails of several journals need this much on any disk, but they get at most an eighth of it. */
#define SPACE_FLOOR_BYTES_MIN        ((uint64_t)64 << 20)
#define SPACE_FLOOR_MIN_DISK_DIVISOR 8u

/* Returns the floor for a file system of that size. */
static inline uint64_t space_floor_bytes(uint64_t total_bytes)
{
    uint64_t least = min_u64(SPACE_FLOOR_BYTES_MIN, total_bytes / SPACE_FLOOR_MIN_DISK_DIVISOR);

    return max_u64(least, min_u64(SPACE_FLOOR_BYTES_MAX, total_bytes / SPACE_FLOOR_DISK_DIVISOR));
}

#define SPACE_MARGIN_DISK_DIVISOR 16u
#define SPACE_MARGIN_BYTES_MAX    ((uint64_t)4 << 30)

/* A disk of that size is nearly full within so many bytes of rejecting writes. */
static inline uint64_t space_margin_bytes(uint64_t total_bytes)
{
    return min_u64(SPACE_MARGIN_BYTES_MAX, total_bytes / SPACE_MARGIN_DISK_DIVISOR);
}

#endif
