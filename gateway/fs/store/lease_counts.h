/* Why calls have waited for leases, for the metrics of a gateway.  The holders' loop writes them, and any thread may read them. */
#ifndef DFS_GATEWAY_FS_STORE_LEASE_COUNTS_H
#define DFS_GATEWAY_FS_STORE_LEASE_COUNTS_H

#include <stdint.h>

struct fs_lease_counts {
    _Atomic uint64_t inode_recalls, shared_recalls, exclusive_recalls, period_recalls;
    _Atomic uint64_t inode_timeouts, directory_timeouts; /* a change has waited for the lease, which was not returned */
    _Atomic uint64_t silent_lapses, overdue_lapses;      /* of periods */
};

#endif
