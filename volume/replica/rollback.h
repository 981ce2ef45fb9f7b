/* Reads the version of a file that a replicated write replaces, and restores it if the write fails. Only replicate.c calls these
 * functions, on the write's event loop. */
#ifndef DFS_VOLUME_REPLICA_ROLLBACK_H
#define DFS_VOLUME_REPLICA_ROLLBACK_H

#include "volume/replica/replicate.h"

/* Reads the previous version. done may be called synchronously, with 0 or the reason to reject the write. */
void rollback_prepare(struct replicated_write *w, void (*done)(struct replicated_write *w, int rc));
/* Restores the previous version wherever the failed write may have been stored: locally at once, and on other replicas through a
 * queue that retries. done may be called synchronously, and gets the write's error, w->rc. */
void rollback(struct replicated_write *w, void (*done)(struct replicated_write *w, int rc));
void rollback_release(struct replicated_write *w);

#endif
