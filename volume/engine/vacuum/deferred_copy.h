/* Finishes an in-place vacuum while the volume is served. Internal to the engine. Every function blocks.
 *
 * A vacuum without room for a copy swaps in a new .dat with a hole, and *defers* the records that belong there (core/deferred.h).
 * These calls copy them from the old file in steps, and truncate the old file after each step, so little free space is needed. */
#ifndef DFS_VOLUME_ENGINE_VACUUM_DEFERRED_COPY_H
#define DFS_VOLUME_ENGINE_VACUUM_DEFERRED_COPY_H

#include "volume/engine/core/volume.h"

/* Returns the free bytes that copying needs while the volume is served. */
uint64_t deferred_copy_room(void);
/* Returns the bytes that a vacuum may take for a while, given the `space` of the volume's directory. This is half of the free space
 * above the directory's reserve, so that writes go on, but at least deferred_copy_room(). It never exceeds half of all free space.
 * If the directory rejects writes anyway, the result is that half. Any thread. */
uint64_t deferred_copy_spare_bytes(const struct volume *v, const struct disk_space *space);
/* Copies the bytes [from, to) of the new file from the old one, without flushing them. DFS_ENOMEM, or the error of a file call. */
[[nodiscard]] int deferred_copy_range(const struct deferred *d, int new_fd, uint64_t from, uint64_t to);
/* Finishes the in-place vacuum of a served volume, if there is one. After an error the volume is still served, and
 * store_vacuum_resume() goes on later. DFS_EBUSY: a client still reads the old file. DFS_ECANCELLED: the volume is closing or
 * must not be changed, or the function of store_on_vacuum_step() returned false. Otherwise the error of a file call. */
[[nodiscard]] int deferred_copy_finish(struct volume *v);

/* Returns whether the file at that path is a .dat that has DEFERRED_FLAG, and so still has a hole. */
bool deferred_copy_is_pending(const char *path);
/* Removes the old file (base.cpo) and the map of the hole (base.cpm), unless the .dat still needs them. Errors of disk_unlink(). */
int deferred_copy_remove_leftovers(const char *base);

#endif
