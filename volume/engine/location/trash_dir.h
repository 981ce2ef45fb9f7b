/* Manages the file names and the space of the trash directory, dfs.attic in each data directory. The trash keeps deleted and
 * overwritten (*dead*) versions of blobs for `dfs undo`. Internal to the engine. Calls block.
 *
 * Files are named TIME-B.SUFFIX, where B is the volume's base name. TIME is when the last version in the file died, in nanoseconds.
 * It has 20 digits, so names sort oldest first. A file is removed -undoDays after TIME, or earlier if its disk needs the space. A
 * *segment* is a file of dead records. The segments of the S3 collection stay for at most a day, because S3 has already kept that
 * data in its own trash. */
#ifndef DFS_VOLUME_ENGINE_LOCATION_TRASH_DIR_H
#define DFS_VOLUME_ENGINE_LOCATION_TRASH_DIR_H

#include "volume/engine/core/disk_location.h"

#define TRASH_DIR_NAME        "dfs.attic"
#define TRASH_TIME_DIGITS     20
#define TRASH_PATH_MAX        (2 * VOLUME_PATH_MAX)
#define TRASH_SEGMENT_SUFFIX  ".box"
#define TRASH_TEMP_SUFFIX     ".new"
#define TRASH_ROLLBACK_SUFFIX ".refused"
#define TRASH_SHARD_SUFFIX    ".shard-" /* followed by the id of the shard set and the shard's number */

struct trash_file {
    struct disk_location *loc;
    uint64_t time_ns;
    uint32_t volume_id;
    struct bytes base, collection;
    const char *suffix, *path;
};
typedef int trash_file_fn(void *arg, const struct trash_file *file);

/* Attach and detach the trash of a directory. While it is attached, a write of this process that finds the disk full evicts trash
 * files and is retried. */
void trash_dir_attach(struct disk_location *loc);
void trash_dir_detach(struct disk_location *loc);

/* Returns the time before which a version of the volume must have died to be expired now, so that the trash need not keep it. */
uint64_t trash_dir_horizon_ns(const struct volume *v);
/* Formats the path of a trash file into out, and returns out. */
const char *trash_dir_path(const struct volume *v, uint64_t time_ns, const char *suffix, char out[TRASH_PATH_MAX]);
/* Like trash_dir_path(), for a volume with that base name, which need not be on this server. */
const char *trash_dir_path_of(const struct disk_location *loc, const char *base, uint64_t time_ns, const char *suffix,
                              char out[TRASH_PATH_MAX]);
/* Creates the trash directory if necessary. Returns 0, the error of a file call, or DFS_EREADONLY if something else has its
 * name. */
int trash_dir_create(struct disk_location *loc);
/* Makes renames and removals in the trash directory and its data directory durable. */
[[nodiscard]] int trash_dir_sync(const struct disk_location *loc);
/* Parses the name of a file in the trash directory into *out, except for out->path. Returns false if it is no trash file's name. */
bool trash_file_parse(struct disk_location *loc, const char *name, struct trash_file *out);
/* Returns the Unix time at which the file expires. */
uint64_t trash_file_expiry_s(const struct trash_file *f);
/* Calls fn for each trash file of the volume, or of all volumes if volume_id is 0. `file` is valid only during that call. A nonzero
 * result of fn stops the iteration. */
int trash_dir_each(struct disk_location *loc, uint32_t volume_id, trash_file_fn *fn, void *arg);

/* Removes expired files and counts the rest. Then evicts the oldest files on the disk until `bytes` can be written without
 * approaching -minFreeSpace, no file is left, or evicting frees nothing (trash_guard.h). */
void trash_dir_evict(struct disk_location *loc, uint64_t bytes);
/* Evicts trash files until the disk has free_bytes free. Only if it has evicted one does it also remove expired files and count
 * the rest. Returns whether a file was evicted. Never on a loop. */
bool trash_dir_make_room(struct disk_location *loc, uint64_t free_bytes);
/* Returns how many bytes the trash could accept if all of its present files were evicted. */
uint64_t trash_dir_capacity(struct disk_location *loc);
/* Releases preallocated space until `bytes` can be written without an eviction. Returns trash_dir_capacity(). Never on a loop. */
uint64_t trash_dir_prepare(struct disk_location *loc, uint64_t bytes);
/* Returns how many bytes can be written before the trash loses a file. */
uint64_t trash_dir_spare_bytes(struct disk_location *loc);

#endif
