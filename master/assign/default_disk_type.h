/* Chooses the disk type for an assign in which neither the request nor a policy names one (DESIGN.md, "Disk types").
 * Runs on the leader's loop. */
#ifndef DFS_MASTER_ASSIGN_DEFAULT_DISK_TYPE_H
#define DFS_MASTER_ASSIGN_DEFAULT_DISK_TYPE_H

#include "master/assign/assign.h"

/* Returns hdd if such a volume is writable or can be created, and otherwise the first other type for which that holds and
 * that spill_limit.h does not bar.  With a->grows, writable volumes do not count.  a->filter must have the collection's role. */
uint8_t default_disk_type(const struct assign *a, const char *collection, struct replica_placement rp, struct ttl ttl);

#endif
