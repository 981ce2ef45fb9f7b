/* Volume ids that stand in the names of files though no volume is served by them: shards of an erasure-coded volume, the
 * description of one whose data are on a remote tier, an .idx without its .dat, a second .dat of an id, a volume that was
 * unmounted.  Such files are somebody's data, or say where those are.  Their id stays taken: nothing is written beside them, the
 * master hears of the id, and /status tells what is there: store_taken_ids(). */
#ifndef DFS_VOLUME_ENGINE_TAKEN_IDS_H
#define DFS_VOLUME_ENGINE_TAKEN_IDS_H

#include <stdint.h>

#include "volume/engine/store.h"

/* Looks through all folders for files of that id, or (0) of any, and remembers what it finds in the place of what was known.  A
 * folder that cannot be read keeps what was known of it.  Blocks. */
void taken_ids_look(struct store *s, uint32_t id);

#endif
