/* Remembers which sessions have written a file's batches, so that an unlock can pass the writes of other jobs to a
 * stalled collection.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_WRITERS_H
#define DFS_GATEWAY_FS_MOUNT_WRITERS_H

#include "gateway/fs/mount/state.h"

/* Call it when the thread's write or change of attributes has been buffered.  0: the thread is unknown. */
void writers_note(const struct mount *m, struct open_file *f, uint32_t thread);
/* Whether any of the file's writers may belong to that session or to its descendants.  0: the session is unknown. */
bool writers_may_include(const struct mount *m, const struct open_file *f, uint32_t session);

#endif
