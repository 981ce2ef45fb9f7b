/* Imports the indexes that SeaweedFS kept in a separate directory (-dir.idx).
 *
 * dfs keeps each index beside its .dat, so it moves them there when it starts.  An index may hold deletes that its .dat lacks, so
 * it cannot simply be rebuilt from the .dat.  It is moved and not copied, so that no stale index stays behind.  SeaweedFS prefers
 * an index beside the .dat, so going back to SeaweedFS needs no step.  Calls block. */
#ifndef DFS_VOLUME_ENGINE_FILES_LOCATION_IMPORT_H
#define DFS_VOLUME_ENGINE_FILES_LOCATION_IMPORT_H

#include "needle/bytes.h"

struct disk_location;

/* Moves the index of the volume with that base name ("pictures_7") into its data directory, unless that directory has one already,
 * which SeaweedFS would prefer too.  After a crash the next call finishes the work.  Returns false, and logs why, if the index is
 * still in -dir.idx.  The volume must then not be opened without it. */
bool location_import_index(const struct disk_location *loc, struct bytes base);
/* Like location_import_index(), but only if a vacuum of that volume was interrupted while it replaced the old files with its
 * compacted ones.  If this returns false, the caller must not recover that vacuum yet. */
bool location_import_vacuum(const struct disk_location *loc, struct bytes base);

#endif
