/* Ties the files of a backup without recovery points to its last run.  Each has its own checksum, so an older version of one would
 * pass, and a restore would silently give old data.  dfs.backup therefore keeps a fingerprint of the volumes' metadata, and one of
 * each saved file.  A recovery point does the same by listing its volumes.  These functions block. */
#ifndef DFS_VOLUME_BACKUP_FINGERPRINTS_H
#define DFS_VOLUME_BACKUP_FINGERPRINTS_H

#include "volume/backup/backup_dir.h"

/* Prints which files differ from their fingerprints, and leaves the exit status as it is.  Volumes that are missing or unreadable
 * are left to the caller. */
void fingerprints_compare(const struct backup_dir *backup, struct console *c);

#endif
