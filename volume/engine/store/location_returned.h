/* Prepares a disk that was missing for its return to a running store.
 *
 * The masters may have rebuilt its replicas on another disk of the same server meanwhile.  A running store cannot add a directory
 * with a volume that it already serves, so the replaced replicas are first *quarantined*: their files are renamed so that they are
 * no longer used. */
#ifndef DFS_VOLUME_ENGINE_STORE_LOCATION_RETURNED_H
#define DFS_VOLUME_ENGINE_STORE_LOCATION_RETURNED_H

#include "volume/engine/store_directories.h"

/* Returns whether the replica of this volume that the store serves supersedes any other replica of it on this server. */
typedef bool replica_succeeds_fn(uint32_t volume_id, void *arg);

/* Quarantines the replicas in a directory that is not open, if the store serves a replica that has replaced them.  A directory of
 * another cluster is left as it is.  This call reports no failure, because store_dirs_open() then reports what remains.  Blocks;
 * one thread at a time, and not an event loop. */
void store_dir_retire_replaced(struct store *s, const struct dir_spec *spec, const char *cluster_id, replica_succeeds_fn *succeeds,
                               void *arg);

#endif
