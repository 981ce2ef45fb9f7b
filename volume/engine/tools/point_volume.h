/* Rewrites the files of a volume in a backup directory with recovery points.  Both calls block, need a volume that has passed
 * backup_dir_recover(), and leave it unchanged after an error.  No restore may be reading the directory. */
#ifndef DFS_VOLUME_ENGINE_TOOLS_POINT_VOLUME_H
#define DFS_VOLUME_ENGINE_TOOLS_POINT_VOLUME_H

#include "volume/engine/tools/backup_dir.h"

/* A new value for backup_volume.file_id. */
uint32_t point_volume_new_file_id(void);
/* Prepares a volume of a backup without points: widens its index, and counts its live bytes.  Its .dat stays. */
int point_volume_adopt(const struct backup_dir *s, struct backup_volume *n);
/* Drops the records that are dead at the end of that prefix, so no shorter prefix stays valid.  DFS_ECORRUPT: the files have
 * changed since they were written. */
int point_volume_compact(const struct backup_dir *s, struct backup_volume *n, const struct point_volume *prefix);

#endif
