/* Looks up needles in the volumes that a run has just copied.  It keeps 8 bytes for each live needle of the volumes that it was
 * asked about.  tools.h has the lookup itself.  Main thread. */
#ifndef DFS_VOLUME_ENGINE_BACKUP_BACKUP_LOOKUP_H
#define DFS_VOLUME_ENGINE_BACKUP_BACKUP_LOOKUP_H

#include "volume/engine/backup/backup_dir.h"

/* The caller zeroes it and sets `dir`, whose list of volumes must not change until the release. */
struct backup_lookup {
    const struct backup_dir *dir;
    struct live_keys *keys; /* private; for each volume */
};

/* Whether a needle has been found in the volume with that index. */
bool backup_lookup_has_used(const struct backup_lookup *l, size_t index);
void backup_lookup_release(struct backup_lookup *l);

#endif
