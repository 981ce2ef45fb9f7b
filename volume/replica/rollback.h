/* Reads the version that a replicated write replaces, and restores it if the write fails. Internal to replicate.c. Loop thread. */
#ifndef DFS_VOLUME_REPLICA_ROLLBACK_H
#define DFS_VOLUME_REPLICA_ROLLBACK_H

#include "volume/replica/replicate.h"

/* Reads the previous version. done may be called synchronously, with 0 or the reason to reject the write. */
void rollback_prepare(struct replicated_write *w, void (*done)(struct replicated_write *w, int rc));
/* Restores that version wherever the write may have been stored: locally at once, and on peers through the rollback queue. done
 * may be called synchronously, and gets w->rc. */
void rollback(struct replicated_write *w, void (*done)(struct replicated_write *w, int rc));
void rollback_release(struct replicated_write *w);

#endif
