/* What an operator allows a bucket, an S3 key, a disk or a subvolume.  Pure; any thread. */
#ifndef DFS_NET_LOAD_RATE_LIMIT_H
#define DFS_NET_LOAD_RATE_LIMIT_H

#include <stdint.h>

/* For reads and writes together.  0: no limit. */
struct rate_limit {
    uint64_t bytes_per_s, iops;
};

static inline bool rate_limit_is_set(struct rate_limit limit)
{
    return limit.bytes_per_s != 0 || limit.iops != 0;
}

static inline bool rate_limit_equals(struct rate_limit a, struct rate_limit b)
{
    return a.bytes_per_s == b.bytes_per_s && a.iops == b.iops;
}

#endif
