/* Chooses the disk type for an assign in which neither the request nor a policy names one (DESIGN.md, "Disk types").
 * Runs on the leader's loop. */
#ifndef DFS_MASTER_ASSIGN_DEFAULT_DISK_TYPE_H
#define DFS_MASTER_ASSIGN_DEFAULT_DISK_TYPE_H

#include "master/topology/placement_filter.h"
#include "needle/replica_placement.h"
#include "needle/ttl.h"

struct master_server;

/* The disk types that a collection leaves to other tenants.  Zeroed, there are none. */
struct spill_limit {
    uint64_t barred_types; /* bit n: the type with the number n */
    uint8_t home_type;     /* if there are any: one that it may use, and that lacks at most space or slots */
};

/* The content of buckets, file systems and disks keeps off the types other than hdd that any policy names, as long as the
 * servers of another type are there to take it.  Walks the policies, and sorts the servers if they name such a type. */
struct spill_limit spill_limit_of(struct master_server *m, enum collection_role role, struct replica_placement rp);

/* The type may be DISK_TYPE_ANY, because a mixed volume could lie on the barred disks. */
static inline bool spill_limit_bars(struct spill_limit limit, uint8_t disk_type)
{
    return disk_type == DISK_TYPE_ANY ? limit.barred_types != 0 : (limit.barred_types >> disk_type & 1) != 0;
}

/* Returns hdd if such a volume is writable or can be created, and otherwise the first other type for which that holds and
 * that is not barred.  With `grows`, writable volumes do not count.  f->role is that of the collection. */
uint8_t default_disk_type(struct master_server *m, const char *collection, struct replica_placement rp, struct ttl ttl,
                          const struct placement_filter *f, bool grows);

#endif
