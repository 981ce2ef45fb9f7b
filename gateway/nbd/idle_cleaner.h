/* Cleans the disks that no gateway has open, when the cluster runs low on space, and opens them when their snapshot plans have
 * work.  An open disk does both itself.
 *
 * It holds one disk at a time, for a few seconds, and in the way a tool does: under a holder id of its own, so that it never
 * deposes an export, and with an address by which any gateway knows that it may depose the cleaner.  The first loop only. */
#ifndef DFS_GATEWAY_NBD_IDLE_CLEANER_H
#define DFS_GATEWAY_NBD_IDLE_CLEANER_H

#include "gateway/nbd/exports.h"
#include "gateway/nbd/trash_sweeper.h"

struct idle_cleaner;

/* `exports` must have its loop and client, and outlives the cleaner.  DFS_ENOMEM. */
int idle_cleaner_new(const struct exports *exports, struct trash_sweeper *sweeper, struct idle_cleaner **out);
/* Releases the disk that it holds, and takes no other.  With `aborts` it ends the disk as a crash would. */
void idle_cleaner_stop(struct idle_cleaner *ic, bool aborts);
/* Whether it has a disk open. */
bool idle_cleaner_is_busy(const struct idle_cleaner *ic);
/* It must not be busy.  NULL is allowed. */
void idle_cleaner_free(struct idle_cleaner *ic);

#endif
