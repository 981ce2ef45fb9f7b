/* Detects that another process has truncated, replaced or write-protected the .dat (data) or .idx (index) of an open volume.
 * Internal to the engine.
 *
 * The engine keeps its files open, so a write would succeed even after the .dat has lost its name, and the acknowledged data would
 * be gone at the next start. The writer thread therefore checks the file before each batch of appends and after each flush, and
 * maintenance reviews it periodically. */
#ifndef DFS_VOLUME_ENGINE_RECORDS_FILE_CHECK_H
#define DFS_VOLUME_ENGINE_RECORDS_FILE_CHECK_H

#include <stdint.h>

#include "volume/engine/core/volume.h"

/* Checks that the volume's path still names the open .dat, that the file has at least `end` bytes, and that it was not overwritten.
 * Otherwise takes the volume offline (VOLUME_OFFLINE) and returns DFS_EUNAVAILABLE. May block, though seldom. */
int volume_file_check(struct volume *v, const struct volume_gen *g, uint64_t end);
/* Like volume_file_check(), but ignores the path. It checks the first byte for an overwritten file only if `front` is set. */
int volume_file_check_open(struct volume *v, const struct volume_gen *g, uint64_t end, bool front);
/* Makes the periodic check of the volume's files. It also checks their permissions, and clears VOLUME_OFFLINE and VOLUME_PROTECTED
 * when their cause is gone. May block. */
void volume_file_review(struct volume *v);

#endif
