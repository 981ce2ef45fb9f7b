/* The folder dfs.attic of a data folder: its names and its room.  Internal to the engine.  Calls block.
 *
 * A name is TIME-B.SUFFIX, with B as in the volume's files.  TIME has 20 digits, so names are listed oldest first.  It is that of
 * the latest death in the file, in nanoseconds; the file goes -undoDays after it, or earlier when its disk needs the room. */
#ifndef DFS_VOLUME_ENGINE_TRASH_TRASH_DIR_H
#define DFS_VOLUME_ENGINE_TRASH_TRASH_DIR_H

#include "volume/engine/location/disk_location.h"

#define TRASH_PATH_MAX        (2 * VOLUME_PATH_MAX)
#define TRASH_SEGMENT_SUFFIX  ".box"
#define TRASH_TEMP_SUFFIX     ".new"
#define TRASH_ROLLBACK_SUFFIX ".refused"

struct trash_file {
    struct disk_location *loc;
    uint64_t time_ns;
    uint32_t volume_id;
    struct bytes base, collection;
    const char *suffix, *path;
};
typedef int trash_file_fn(void *arg, const struct trash_file *file);

/* Between these two, a write of this process that finds the disk full makes room here and is tried again. */
void trash_dir_attach(struct disk_location *loc);
void trash_dir_detach(struct disk_location *loc);

/* What died before this time is over. */
uint64_t trash_dir_horizon_ns(const struct disk_location *loc);
/* Returns out. */
const char *trash_dir_path(const struct volume *v, uint64_t time_ns, const char *suffix, char out[TRASH_PATH_MAX]);
/* Makes the folder if need be.  DFS_EREADONLY also when something else has its name. */
int trash_dir_create(struct disk_location *loc);
/* Makes changes of names durable. */
int trash_dir_sync(const struct disk_location *loc);
/* The files of a volume, or with 0 all; each is valid during the call.  What fn returns other than 0 ends the walk. */
int trash_dir_each(struct disk_location *loc, uint32_t volume_id, trash_file_fn *fn, void *arg);

/* Removes what is over, and counts the rest.  Then it removes the oldest files of the disk until `bytes` can be written without
 * coming near -minFreeSpace, none is left, or that frees nothing (brakes.h). */
void trash_dir_evict(struct disk_location *loc, uint64_t bytes);
/* How many bytes it could take if all older ones went. */
uint64_t trash_dir_capacity(struct disk_location *loc);

#endif
