/* Removes volumes from a backup without points, so that it can be restored after a kill at any step.  The caller holds
 * the directory's lock.  Both calls block, and return the errors of the disk. */
#ifndef DFS_VOLUME_BACKUP_PRUNING_H
#define DFS_VOLUME_BACKUP_PRUNING_H

#include "volume/backup/backup_dir.h"

/* Takes the volume out of the backup, but leaves its files. */
int pruning_begin(struct backup_dir *s, const struct backup_volume *n);
/* Removes the files of all such volumes, also those of an interrupted run. */
int pruning_finish(struct backup_dir *s);

#endif
