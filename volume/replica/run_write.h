/* Deletes a run of keys (net/delete_run.h) from the local replica.  The writer gets them together, so they share a flush.  Loop
 * thread. */
#ifndef DFS_VOLUME_REPLICA_RUN_WRITE_H
#define DFS_VOLUME_REPLICA_RUN_WRITE_H

#include "volume/engine/needle_io.h"

/* As needle_write_start() for the delete `w`, and the same for each of *further_keys, with a timestamp that is as much later as its
 * key is higher.  The result is the first error of any key, or else the result of the first key.  A further key that is absent, or
 * has another cookie, is no error.  In the end *further_keys, which is borrowed until then, has only those whose delete is stored,
 * and is 0 after an error.  Also DFS_ENOMEM. */
int run_write_start(struct needle_write *w, uint64_t *further_keys);

#endif
