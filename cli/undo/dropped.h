/* Brings a whole volume back from the trash, for `dfs undo` and `dfs purge`.  One thread; all calls block, and report their errors
 * with TRASH_FAIL(). */
#ifndef DFS_CLI_UNDO_DROPPED_H
#define DFS_CLI_UNDO_DROPPED_H

#include "cli/undo/trash_client.h"

/* The usual patience with the masters, in tenths of a second. */
#define DROPPED_SET_POLLS 300

/* The count is 0 also without a checkpoint, but only a checkpoint has the time of the last write. */
static inline bool holding_was_dropped_empty(const struct holding *h)
{
    return h->dropped_ns != 0 && h->newest_ns != 0 && h->files == 0;
}

/* The newest of the volume's replicas in the trash, or NULL. */
const struct holding *dropped_best(struct holdings volume);
/* Mounts the replicas that equal `best`, marks their holdings as members, and returns their number.  With -dryRun it only counts.
 */
uint32_t dropped_restore(struct trash_client *client, struct holdings volume, const struct holding *best);
/* True from the moment of the drop, which the servers carry out later, until the masters have accepted the volume again. */
bool dropped_lacks_set(struct trash_client *client, uint32_t volume_id);
/* Waits until they have, for up to `polls` tenths of a second. */
void dropped_await_set(struct trash_client *client, uint32_t volume_id, int polls);
/* Restores a volume that was removed without a live file, so that its deleted files can be listed.  Does nothing otherwise. */
void dropped_restore_if_empty(struct trash_client *client, struct holdings volume);

#endif
