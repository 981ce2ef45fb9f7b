/* The slots that volumes without live files take, and the removal of such a volume. */
#ifndef DFS_VOLUME_ENGINE_STORE_SLOTS_H
#define DFS_VOLUME_ENGINE_STORE_SLOTS_H

#include "volume/engine/volume_info.h"

struct store;

/* Whether the volume has had files, and all of them are deleted.  Pure. */
static inline bool volume_is_emptied(const struct volume_info *v)
{
    return v->live_count == 0 && v->shard_set == 0 && (v->file_count > 0 || v->compact_revision > 0);
}

/* Whether the removal of this volume without live files would give its directory a free slot.  Any thread. */
bool store_empty_takes_slot(struct store *s, const struct volume_info *v);
/* Checks that the volume is a user's, is intact and unmarked, has no live file, and has not been written for quiet_s.  With `apply`
 * it then stops the writes, checks again after those in flight, and removes the volume, into the trash if it has had files.
 * DFS_EEXIST: it has a file or a recent write; DFS_EBUSY: it is in any other state; DFS_ENOVOLUME.  Blocks. */
int store_remove_empty(struct store *s, uint32_t volume_id, uint64_t quiet_s, bool apply);

#endif
