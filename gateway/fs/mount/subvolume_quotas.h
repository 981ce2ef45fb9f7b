/* What results have said about the quotas of subvolumes, for a mount that is not confined to one.  One thread. */
#ifndef DFS_GATEWAY_FS_MOUNT_SUBVOLUME_QUOTAS_H
#define DFS_GATEWAY_FS_MOUNT_SUBVOLUME_QUOTAS_H

#include <stdint.h>

#include "net/pb/fs.pb-c.h"

struct destination;

struct subvolume_quota {
    uint64_t subvolume;
    uint64_t left_bytes;
    struct destination *destination; /* of its new needles; may be NULL */
    uint64_t learned_ms, asked_ms;   /* by the caller's clock */
};

/* The owner zeroes it, and frees `v`. */
struct subvolume_quotas {
    struct subvolume_quota *v; /* in the order of their subvolumes */
    uint32_t count, cap;
};

/* The bytes that the quota allows further; UINT64_MAX without one. */
uint64_t usage_left_bytes(const Fs__Usage *usage);
/* Without memory the subvolume stays unknown. */
void subvolume_quotas_learn(struct subvolume_quotas *q, const Fs__Usage *usage, struct destination *destination, uint64_t now_ms);
/* NULL: it is unknown.  Valid until the next result is learned. */
struct subvolume_quota *subvolume_quotas_find(const struct subvolume_quotas *q, uint64_t subvolume);

#endif
