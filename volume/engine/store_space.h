/* What the policy for space (net/cluster/SPACE.md) asks of the engine, beside the vacuum calls of store.h.  Calls may block. */
#ifndef DFS_VOLUME_ENGINE_STORE_SPACE_H
#define DFS_VOLUME_ENGINE_STORE_SPACE_H

#include <stdbool.h>
#include <stdint.h>

#include "net/cluster/collection_role.h"

struct store;

/* Whether dead records of a volume with this role may have been punched out.  Pure. */
static inline bool collection_may_have_holes(enum collection_role role)
{
    return role == COLLECTION_JOURNAL_DATA || collection_holds_content(role);
}

/* Like store_punch_holes(), for a volume of S3 or of file systems.  Undo can restore its dead records, so they are punched only if
 * their space `is_needed`.  Otherwise the first call counts the holes that the volume has from earlier runs. */
int store_punch_content(struct store *s, uint32_t volume_id, bool is_needed);
/* Like store_vacuum_check(), but what punching frees in a volume of S3 or of file systems is no garbage.  Any thread. */
int store_vacuum_check_beside_holes(struct store *s, uint32_t volume_id, double *garbage_ratio);
/* Whether a vacuum of the volume could have to copy deleted files to the trash.  Any thread. */
bool store_vacuum_fills_trash(struct store *s, uint32_t volume_id);
/* Whether the volume is nearly at its size limit, in a directory that has few slots left for a successor.  Any thread. */
bool store_vacuum_saves_slot(struct store *s, uint32_t volume_id);

#endif
