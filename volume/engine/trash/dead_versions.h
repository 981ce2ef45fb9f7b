/* The dead versions in a .dat.  A version died when the next record of its key was written.  Internal to the engine; blocks. */
#ifndef DFS_VOLUME_ENGINE_TRASH_DEAD_VERSIONS_H
#define DFS_VOLUME_ENGINE_TRASH_DEAD_VERSIONS_H

#include "net/cluster/file_version.h"
#include "volume/engine/replica/replica_view.h"

/* Calls fn with sorted lists, which it may change, of what died from since_ns on.  Each has a share of the keys, so that memory is
 * bounded; each costs a walk over the .idx.  In between it gets an empty list now and then, so that it can end a long search.
 * keys: sorted; NULL = all. */
int dead_versions_each(struct replica_view *view, uint64_t since_ns, const struct version_list *keys,
                       int (*fn)(void *arg, struct version_list *dead), void *arg);

#endif
