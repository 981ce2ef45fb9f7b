/* -dir.idx: SeaweedFS can keep indexes in a directory of their own, and dfs keeps each beside its .dat.  So it moves them there
 * when it starts.  An index may hold deletes that its .dat lacks, so it is not simply rebuilt; and none is left behind to become
 * stale.  SeaweedFS prefers an index beside the .dat, so the way back needs no step.  Blocks. */
#ifndef DFS_VOLUME_ENGINE_LOCATION_LOCATION_IMPORT_H
#define DFS_VOLUME_ENGINE_LOCATION_LOCATION_IMPORT_H

#include <stdbool.h>

struct disk_location;
struct volume;

/* Moves the indexes of this directory's volumes; call it before the directory is listed.  Failures are logged.  After a crash the
 * next call finishes the work. */
void location_import_indexes(struct disk_location *loc);
/* The same for one volume, whose files may have arrived later.  False: its index is still in -dir.idx, and the volume must not be
 * opened without it. */
bool location_import_index(const struct volume *v);

#endif
