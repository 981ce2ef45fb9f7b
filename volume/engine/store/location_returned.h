/* A disk that was missing may return after the masters have rebuilt its replicas on another disk of the same server.  A running
 * store cannot add a directory with a volume that it already serves. */
#ifndef DFS_VOLUME_ENGINE_STORE_LOCATION_RETURNED_H
#define DFS_VOLUME_ENGINE_STORE_LOCATION_RETURNED_H

#include "volume/engine/store_directories.h"

/* Returns whether the replica that the store serves has taken the place of any other on this server. */
typedef bool replica_succeeds_fn(uint32_t volume_id, void *arg);

/* Quarantines the replicas in a directory that is not open, as far as the store serves their successors.  It leaves a directory of
 * another cluster as it is.  What it cannot do, store_dirs_open() reports.  Blocks; the thread is that of store_directories.h. */
void store_dir_retire_replaced(struct store *s, const struct dir_spec *spec, const char *cluster_id, replica_succeeds_fn *succeeds,
                               void *arg);

#endif
