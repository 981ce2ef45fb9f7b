/* How things get into the attic.  Internal to the engine; blocks. */
#ifndef DFS_VOLUME_ENGINE_TRASH_INTAKE_H
#define DFS_VOLUME_ENGINE_TRASH_INTAKE_H

#include "volume/engine/volume.h"

/* For a vacuum that has copied the live needles: boxes what has died lately and is in no box yet.  pace() is told the bytes, and
 * ends it by an error.  Lack of room is no error. */
int trash_take_dead(struct volume *v, int (*pace)(void *arg, uint64_t bytes), void *arg);
/* Takes the .dat of a closed volume, and links to its other files; the caller removes what is left.  A failure is logged. */
void trash_take_volume(struct volume *v);

#endif
