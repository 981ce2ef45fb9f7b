/* Decides when the sets with a foreign member are compared, and does it on one thread: when a set has changed, when a member
 * answers again, and now and then. */
#ifndef DFS_VOLUME_LEGACY_LEGACY_WATCH_H
#define DFS_VOLUME_LEGACY_LEGACY_WATCH_H

#include "volume/legacy/legacy_deps.h"

struct legacy_watch;

/* When the server runs.  DFS_ENOMEM, DFS_ENOTHREAD. */
int legacy_watch_new(const struct legacy_deps *deps, struct legacy_watch **out);
/* After the server's caller and budget were stopped.  Blocks.  NULL is allowed. */
void legacy_watch_free(struct legacy_watch *w);

#endif
