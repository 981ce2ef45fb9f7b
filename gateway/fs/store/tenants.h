/* What a holder keeps in memory about the keys of one subvolume, or about those of the whole file system.  Each has limits of its
 * own, so that none can use up what the others need.  Times are those of clock_mono_ms().  The gateway's loop. */
#ifndef DFS_GATEWAY_FS_STORE_TENANTS_H
#define DFS_GATEWAY_FS_STORE_TENANTS_H

#include "gateway/service/readers.h"

#define FS_TENANT_REPORT_SLOTS (1u << 16) /* with more than half as many open files, all of the subvolume may count as open */
#define FS_UNCOMMITTED_MS      90000u     /* by then, or twice that, the grant of an uncommitted needle is closed */

struct fs_tenant {
    uint64_t subvolume; /* or 0 */
    uint64_t used_ms;
    struct readers reported; /* the inodes that a confined key has reported as open */
    struct readers census;   /* those that it has reported for the last census */

    /* private */
    uint64_t period_ms;                                    /* when the current period has begun */
    uint64_t uncommitted_bytes, earlier_uncommitted_bytes; /* of that period, and of the one before it */
};

/* Zero it. */
struct fs_tenants {
    struct fs_tenant *v; /* in the order of their subvolumes */
    uint32_t count, cap;
};

/* Both results are valid until the next fs_tenant_use().  NULL: there is none. */
struct fs_tenant *fs_tenant_find(const struct fs_tenants *all, uint64_t subvolume);
/* Adds it if it is missing, and then drops those that have been unused for FS_CLIENT_EXPIRY_MS.  NULL: memory has run out. */
struct fs_tenant *fs_tenant_use(struct fs_tenants *all, uint64_t subvolume);
/* Counts a needle that is about to be written.  Returns false instead if that would exceed `limit_bytes` of uncommitted ones. */
bool fs_tenant_admit_needle(struct fs_tenant *tenant, uint32_t bytes, uint64_t limit_bytes);
/* For a needle that was committed, or was not written after all. */
void fs_tenant_settle_needle(struct fs_tenant *tenant, uint32_t bytes);
/* Leaves it empty. */
void fs_tenants_release(struct fs_tenants *all);

#endif
