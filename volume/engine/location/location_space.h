/* Works out which data directories draw on the same free space, and how much of that space belongs to dfs.  Internal to the engine.
 *
 * A *disk* is what serves the I/O: a device, or a pool of btrfs or ZFS.  A *space* is what one figure of statvfs() describes.  The
 * directories of a disk have one space, unless quotas divide it.  The *capacity* of a space is what dfs stores there plus what is
 * free, so it leaves out the files of other programs.  Volumes *preallocate* blocks for their future writes, and can release those
 * again. */
#ifndef DFS_VOLUME_ENGINE_LOCATION_LOCATION_SPACE_H
#define DFS_VOLUME_ENGINE_LOCATION_LOCATION_SPACE_H

#include "volume/engine/core/disk_location.h"

/* Finds the directory's disk and space among those of the store, which it is about to join.  Blocks. */
void location_space_identify(struct disk_location *loc);

/* Return whether two directories share a disk, or a space.  Both must have passed location_space_identify().  Any thread. */
bool location_shares_disk(const struct disk_location *a, const struct disk_location *b);
bool location_shares_space(const struct disk_location *a, const struct disk_location *b);

/* Adds up what the directory stores, and updates its capacity.  `volumes` are the directory's.  The periodic maintenance calls
 * it. */
void location_space_measure(struct disk_location *loc, struct volume *const *volumes, uint32_t count);
/* Counts the preallocated space again if the free space has changed so much that a volume may have got or released its blocks.
 * Call it with each new figure of the file system.  Never on a loop. */
void location_space_follow(struct disk_location *loc, const struct disk_space *space);
/* Releases the volumes' preallocated space until the file system has free_bytes free, or no such space is left.  Call it before
 * work that needs space for other files.  It waits for the writer threads, so it does nothing if called on one.  Never on an event
 * loop. */
void location_release_preallocated(struct disk_location *loc, uint64_t free_bytes);
/* Returns the free bytes of `space`.  If the quotas on the disk promise more than the disk has, the result is limited to this
 * directory's share.  Any thread. */
uint64_t location_unallocated_bytes(const struct disk_location *loc, const struct disk_space *space);
/* Returns location_unallocated_bytes() plus the preallocated space that is still unwritten, because writes either use that space or
 * have it released. */
uint64_t location_free_bytes(const struct disk_location *loc, const struct disk_space *space);
/* Returns the capacity as of the last maintenance, given the present `space`; 0 if that is unknown.  The result errs on the low
 * side, for instance while volumes are loading, because a high figure makes space seem short.  Any thread. */
uint64_t location_capacity_bytes(const struct disk_location *loc, const struct disk_space *space);

#endif
