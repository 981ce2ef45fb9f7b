/* Reads the superblocks and indexes of a backup for a restore, and computes the records that the restore appends to a volume.  Only
 * the bytes that the backup has committed count.  Main thread; all calls block. */
#ifndef DFS_VOLUME_BACKUP_RESTORE_SOURCE_H
#define DFS_VOLUME_BACKUP_RESTORE_SOURCE_H

#include "volume/backup/backup_dir.h"
#include "volume/tools/tools.h"

/* Describes the backup, which is borrowed.  A volume whose files cannot be read is listed too.  DFS_ENOMEM.  Always release it. */
int restore_source_init(struct restore_source *s, const struct backup_dir *backup_dir);
void restore_source_release(struct restore_source *s);

/* Prints when the backup or its selected point was made, and whether it is complete. */
void restore_say_time(const struct backup_dir *backup, struct console *c);

/* Receives the next bytes for the end of the .dat or the .idx. */
typedef int restore_append_fn(void *arg, enum arrival_file file, struct bytes piece);
/* Passes on the tombstones, needles and index entries that carry out the changes in the volume with that index, whose
 * .dat has dat_bytes.  They are the same in every run.  Fails as `append` does, or as the reads of the backup do. */
int restore_source_change(struct restore_source *s, size_t index, uint64_t dat_bytes, const struct restore_changes *changes,
                          restore_append_fn *append, void *arg);

#endif
