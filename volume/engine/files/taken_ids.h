/* Tracks volume ids that occur in the names of unserved files: erasure-coded shards, the .vif of a volume on a remote tier, an
 * .idx without its .dat, a second .dat with the same id, or an unmounted volume. Such files hold or locate somebody's data, so
 * the id stays taken: no volume is created with it, and the master and /status report it (store_taken_ids()). */
#ifndef DFS_VOLUME_ENGINE_FILES_TAKEN_IDS_H
#define DFS_VOLUME_ENGINE_FILES_TAKEN_IDS_H

#include <stdint.h>

#include "volume/engine/store.h"

/* Rescans all directories for files with this id (0 = any). An unreadable directory keeps its previous results. Blocks. */
void taken_ids_look(struct store *s, uint32_t id);
/* Forgets the ids that were found in a directory which has been taken out of the store. Any thread. */
void taken_ids_forget(struct store *s, uint32_t location_index);
/* Checks that no directory has unserved files with that id. Such files hold somebody's data, so nothing is written beside them.
 * Returns 0, or DFS_EEXIST and sets `reason`. */
int store_check_untaken(struct store *s, uint32_t id, char reason[256]);

#endif
