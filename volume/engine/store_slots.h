/* Frees the slots of volumes whose blobs are all deleted.
 *
 * A data directory has a limited number of *slots*, each for one volume.  An emptied volume holds no data, but may still keep a new
 * volume from being created.  These calls say whether it does, and remove it. */
#ifndef DFS_VOLUME_ENGINE_STORE_SLOTS_H
#define DFS_VOLUME_ENGINE_STORE_SLOTS_H

#include "volume/engine/volume_info.h"

struct store;

/* Returns whether the volume once had blobs, and all of them are deleted.  An erasure-coded volume never counts. */
static inline bool volume_is_emptied(const struct volume_info *v)
{
    return v->live_count == 0 && v->shard_set == 0 && (v->file_count > 0 || v->compact_revision > 0);
}

/* Returns whether removing v, which has no live blobs, would give its directory a free slot.  Any thread. */
bool store_empty_takes_slot(struct store *s, const struct volume_info *v);
/* Checks that the volume may be removed: it is in a user's collection, intact, not marked read-only, without a live file, and has
 * not been written for quiet_s.  With `apply` it then stops the writes, checks again after those in flight, and removes the volume,
 * into the trash (for undo) if it has had files.  DFS_EEXIST: it has a file or a recent write; DFS_EBUSY: it fails another check;
 * DFS_ENOVOLUME.  Blocks. */
int store_remove_empty(struct store *s, uint32_t volume_id, uint64_t quiet_s, bool apply);

#endif
