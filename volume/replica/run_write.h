/* Deletes a *run*, a key and some of the 64 keys after it (net/delete_run.h), from the local replica.  The writer thread gets the
 * deletes together, so they share a flush.  Call it on the write's event loop. */
#ifndef DFS_VOLUME_REPLICA_RUN_WRITE_H
#define DFS_VOLUME_REPLICA_RUN_WRITE_H

#include "volume/engine/needle_io.h"

/* Starts the delete w like needle_write_start(), and one more for each bit i of *further_keys, whose key and timestamp are i + 1
 * higher.  The result is the first error of any key, which may be DFS_ENOMEM, or else the result of the first key.  A further key
 * that is absent, or whose file id has another cookie, is no error.  *further_keys must stay valid until w ends.  It then has only
 * the keys whose delete is stored, and is 0 after an error. */
int run_write_start(struct needle_write *w, uint64_t *further_keys);

#endif
