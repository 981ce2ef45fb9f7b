/* Rewrites the files of a volume in a backup directory with recovery points.  The calls block, need a volume that has passed
 * backup_dir_recover(), and leave all its points valid after an error or a kill.  No restore may be reading the directory. */
#ifndef DFS_VOLUME_BACKUP_POINT_VOLUME_H
#define DFS_VOLUME_BACKUP_POINT_VOLUME_H

#include "volume/backup/live_records.h"
#include "volume/backup/point_lengths.h"

/* A new value for backup_volume.file_id. */
uint32_t point_volume_new_file_id(void);
/* Prepares a volume of a backup without points: widens its index, and counts its live bytes.  Its .dat stays. */
int point_volume_adopt(const struct backup_dir *backup, struct backup_volume *volume);
/* Replaces the files with ones that have only the marked records.  `lengths` has the points that stay valid, in the order of their
 * rows, and is updated.  DFS_ECORRUPT: the files have changed since they were written. */
int point_volume_compact(const struct backup_dir *backup, struct backup_volume *volume, const struct live_records *r,
                         struct point_length *lengths, size_t count);
/* Turns the records that are not marked into holes, which needs no room for a copy.
 * DFS_ECORRUPT as above; DFS_EUNSUPPORTED: the file system has no holes. */
int point_volume_punch(const struct backup_dir *backup, struct backup_volume *volume, const struct live_records *r);

#endif
