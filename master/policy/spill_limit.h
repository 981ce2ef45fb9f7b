/* The disk types that a collection must leave to other tenants although its policy names none.  Assigns, the status and the
 * measure of room all obey it.  Runs on the leader's loop. */
#ifndef DFS_MASTER_POLICY_SPILL_LIMIT_H
#define DFS_MASTER_POLICY_SPILL_LIMIT_H

#include "master/topology/disk_types.h"
#include "needle/replica_placement.h"
#include "net/cluster/collection_role.h"

struct policies;

/* Zeroed, it bars nothing. */
struct spill_limit {
    uint64_t barred_types; /* bit n: the type with the number n */
    uint8_t home_type;     /* if any is barred: one that it may use, and that lacks at most space or slots */
};

/* The content of buckets, file systems and disks keeps off the types other than hdd that any policy names, as long as the
 * servers of another type are there to take it.  Walks the policies, and sorts the servers if they name such a type. */
struct spill_limit spill_limit_of(struct policies *policies, enum collection_role role, struct replica_placement rp);

/* The type may be DISK_TYPE_ANY, because a mixed volume could lie on the barred disks. */
static inline bool spill_limit_bars(struct spill_limit limit, uint8_t disk_type)
{
    return disk_type == DISK_TYPE_ANY ? limit.barred_types != 0 : (limit.barred_types >> disk_type & 1) != 0;
}

#endif
