/* The version that a replicated write replaces, and going back to it when the write has failed.  Internal to replicate.c.
 * Loop thread. */
#ifndef DFS_VOLUME_REPLICA_ROLLBACK_H
#define DFS_VOLUME_REPLICA_ROLLBACK_H

#include "volume/replica/replicate.h"

/* Reads the version before.  done, perhaps inside: 0, or why the write is to be refused. */
void rollback_prepare(struct replicated_write *w, void (*done)(struct replicated_write *w, int rc));
/* Puts that version back where the write may stand: here now, on the replicas by the queue of undos.  done, perhaps inside, gets
 * w->rc. */
void rollback(struct replicated_write *w, void (*done)(struct replicated_write *w, int rc));
void rollback_release(struct replicated_write *w);

#endif
