/* Finds the dead versions in a .dat. A version dies when the next record of its key is written. Internal to the engine; blocks. */
#ifndef DFS_VOLUME_ENGINE_TRASH_DEAD_VERSIONS_H
#define DFS_VOLUME_ENGINE_TRASH_DEAD_VERSIONS_H

#include "net/cluster/file_version.h"
#include "volume/engine/replica/replica_view.h"

/* Calls fn with sorted lists of the versions that died at or after since_ns; fn may modify them. To bound memory, each list covers
 * one partition of the keys, at the cost of one scan of the .idx. fn also receives an empty list now and then, so that it can
 * cancel a long search. Only the keys in the sorted list `keys` are searched, or all if it is NULL. */
int dead_versions_each(struct replica_view *view, uint64_t since_ns, const struct version_list *keys,
                       int (*fn)(void *arg, struct version_list *dead), void *arg);

#endif
