/* Moves data into the trash (trash.h) just before it would be lost: the deleted and overwritten versions that a vacuum leaves out,
 * and whole volumes that are dropped. Internal to the engine; blocks. */
#ifndef DFS_VOLUME_ENGINE_TRASH_INTAKE_H
#define DFS_VOLUME_ENGINE_TRASH_INTAKE_H

#include "volume/engine/core/volume.h"

/* Copies the recently deleted or overwritten versions that the trash lacks into a new file there, a *segment*. Vacuum calls it
 * after copying the live needles. pace() receives the number of bytes, and cancels by returning an error. Lack of space is not an
 * error. If such a version is erasure-coded and its shards are offline, the result is DFS_EUNAVAILABLE; with tolerates_outage, the
 * version is counted as lost instead. */
[[nodiscard]] int trash_take_dead(struct volume *v, bool tolerates_outage, int (*pace)(void *arg, uint64_t bytes), void *arg);
/* Moves the .dat of a closed volume into the trash and hard-links its other files. The caller removes the rest. Logs a failure. */
void trash_take_volume(struct volume *v);
/* Returns a number that changes with each trash_purge(), and is odd while one runs. Does not block. */
uint32_t trash_purge_count(void);

#endif
