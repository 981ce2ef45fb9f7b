/* Creates a shard in a directory of this server: to move it here, or because it is lost or damaged.  Internal. */
#ifndef DFS_VOLUME_HOLDER_FILL_H
#define DFS_VOLUME_HOLDER_FILL_H

#include "volume/holder/sources.h"

/* Fills the place that `from` names.  Each block is copied or reconstructed, and checked against the manifest.  A block that is
 * intact nowhere is stored as a bad one, so that it fails only its own files.  `task` receives the progress and may cancel the
 * work; if it is NULL, the work ends when the log no longer expects the shard there.  It spends the disk's budget.  Blocks.
 * DFS_ECORRUPT: most blocks are intact nowhere.  Also returns the errors of sources.h and of store_shard_commit(). */
int holder_fill(const struct block_sources *from, struct shard_task *task);

/* The worker of REBUILD tasks; `holder` is a struct holder. */
int holder_rebuild(void *holder, struct shard_task *task);

#endif
