/* Renames the files of a volume that is not open into quarantine, for example "7.dat" to "7.aside-SECOND-dat".  This frees the
 * volume id and keeps the data.  store_quarantine.h has the calls that also close the volume and take it out of the store.
 * Internal to the engine.  Every call blocks. */
#ifndef DFS_VOLUME_ENGINE_FILES_QUARANTINE_FILES_H
#define DFS_VOLUME_ENGINE_FILES_QUARANTINE_FILES_H

#include <stdint.h>

#include "volume/engine/core/volume.h"

#define QUARANTINE_INFIX      ".aside-"
#define QUARANTINE_PATH_BYTES (2 * VOLUME_PATH_MAX)

/* Says which volume's files are renamed, and the time that goes into their new names. */
struct renaming {
    struct disk_location *loc;
    uint32_t volume_id;
    uint64_t second; /* the Unix time for SECOND in the new names; it is raised while such a name exists already */
};

/* Renames the .dat of a closed volume and flushes the directory.  Its .idx, .vif and .ckp are renamed next, unless the store has
 * erasure-coded shards of the volume.  Returns 0 or the error of a file call. */
int quarantine_rename_volume(struct renaming *m, const struct volume *v);
/* Renames the files with that volume id in all directories, except for a .dat.  Does nothing while the volume is served, or is
 * present but unmounted, erasure-coded or on a remote tier.  Returns 0, DFS_ENOMEM or the error of a file call. */
int quarantine_rename_leftovers(struct store *s, struct renaming m);
/* Quarantines all files with v's id in its directory, the .dat first. */
int volume_quarantine_files(const struct volume *v);
/* Quarantines one file of a volume that is not in the store.  `second` is the Unix time for the new name, and must be the same for
 * all files of the volume. */
int disk_location_quarantine_file(struct disk_location *loc, const char *name, uint64_t second);

#endif
