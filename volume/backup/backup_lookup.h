/* Looks up needles in the volumes that a run has just copied.  It reads an index from its end, only as far as it must, and keeps 8
 * bytes for each live needle there.  tools.h has the lookup itself.  Main thread. */
#ifndef DFS_VOLUME_BACKUP_BACKUP_LOOKUP_H
#define DFS_VOLUME_BACKUP_BACKUP_LOOKUP_H

#include "volume/backup/backup_dir.h"
#include "volume/backup/index_mark.h"

/* The caller zeroes it and sets `dir`, whose list of volumes must not change until the release. */
struct backup_lookup {
    const struct backup_dir *dir;
    struct live_keys *keys; /* private; for each volume */
};

/* Whether a needle has been found in the volume with that index. */
bool backup_lookup_has_used(const struct backup_lookup *l, size_t index);
void backup_lookup_release(struct backup_lookup *l);

#endif
