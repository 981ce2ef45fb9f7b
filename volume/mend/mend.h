/* Keeps the copies of a strict set equal: the check after an opening, rounds that compare and agree, and the fill of a new, stale
 * or moved copy.  It acts on what sets.h shows, and reports there.  Its threads start with the server's first set. */
#ifndef DFS_VOLUME_MEND_MEND_H
#define DFS_VOLUME_MEND_MEND_H

#include <stdint.h>

#include "needle/bytes.h"

struct mend;
struct volume_server;

/* After the sets and the metrics, before the loops run.  DFS_ENOMEM. */
int mend_new(struct volume_server *s, struct mend **out);
/* Ends its work and its threads, while the control loop still runs.  Blocks.  NULL is allowed. */
void mend_stop(struct mend *m);
/* After the loops have ended and the sets are freed.  NULL is allowed. */
void mend_free(struct mend *m);

/* Fetches the live record of a key from one full sister after the other.  Each that verifies is shown to use(), whole, as it stands
 * in the sister's .dat, until that returns 0; it may be another version than the one here.  Blocks; any thread but a loop.
 * DFS_ENOTFOUND: all have answered, and none had a record that was used; else why one could not be asked. */
int mend_fetch_record(struct mend *m, uint32_t volume_id, uint64_t key, int (*use)(void *arg, struct bytes record), void *arg);

#endif
