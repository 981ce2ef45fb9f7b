/* Frees the space in a backup directory that none of its recovery points needs, and watches what is left.  Main thread; all calls
 * block. */
#ifndef DFS_VOLUME_BACKUP_POINT_SPACE_H
#define DFS_VOLUME_BACKUP_POINT_SPACE_H

#include "volume/backup/point_dir.h"

/* Of the file system; UINT64_MAX if that is unknown. */
uint64_t point_space_free_bytes(const struct point_dir *d);
/* Whether the backup takes more than 80 % of the space that it can have, or two more runs like the last one would not fit. */
bool point_space_is_low(const struct point_dir *d);
/* Removes the volumes that no point lists, and compacts the others.  Unless the disk is full, it begins with no further volume
 * after until_ms.  The caller holds the lock of the points, none of which is corrupt.  Prints its errors. */
void point_space_reclaim(struct point_dir *d, uint64_t until_ms);

#endif
