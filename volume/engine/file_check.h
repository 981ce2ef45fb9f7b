/* Noticing that somebody else has cut, replaced or write-protected the files of an open volume.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_FILE_CHECK_H
#define DFS_VOLUME_ENGINE_FILE_CHECK_H

#include <stdbool.h>
#include <stdint.h>

#include "volume/engine/volume.h"

/* Whether the .dat is still the file of its name, as long as what was written (`end`), and not another's content.  If not,
 * DFS_EUNAVAILABLE, and the volume is marked VOLUME_OFFLINE.  Two system calls that seldom wait; not on a loop. */
int volume_file_check(struct volume *v, const struct volume_gen *g, uint64_t end);
/* The same of the open file alone, whatever has its name; its content is looked at only for `front`. */
int volume_file_check_open(struct volume *v, const struct volume_gen *g, uint64_t end, bool front);
/* volume_file_check() and a look at the permissions; also clears VOLUME_OFFLINE and VOLUME_PROTECTED when their cause is gone.
 * Maintenance. */
void volume_file_review(struct volume *v);

#endif
