/* The gateway's cleaner.  It rewrites the extents that holders choose (store/cleaning_plan.h), so that dead bytes give their space
 * back whether or not a file system is mounted.  The gateway's loop. */
#ifndef DFS_GATEWAY_FS_FS_CLEANER_H
#define DFS_GATEWAY_FS_FS_CLEANER_H

#include "gateway/map/partitions/partitions.h"

struct fs_cleaner;

/* Both arguments are borrowed.  DFS_ENOMEM. */
int fs_cleaner_new(const struct object_client *objects, struct partitions *partitions, struct fs_cleaner **out);
/* For fs_store.clean: has the cleaner ask that holder for work until it has none.  Starts nothing inside the call. */
void fs_cleaner_wake(void *cleaner, uint32_t partition, uint64_t file_system);
/* Before the partitions are freed.  NULL is allowed. */
void fs_cleaner_free(struct fs_cleaner *c);

#endif
