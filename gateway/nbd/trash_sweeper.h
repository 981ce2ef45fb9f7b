/* Drops the undo pins of disks when they have expired, or the oldest ones while their collection is low on space.  It also deletes
 * what an interrupted purge or import has left.  The first loop only. */
#ifndef DFS_GATEWAY_NBD_TRASH_SWEEPER_H
#define DFS_GATEWAY_NBD_TRASH_SWEEPER_H

#include "gateway/journal/journal.h"

/* Whether the trash must be purged.  That begins before the store is full, where the cleaners of the disks write the most. */
static inline bool trash_lacks_space(uint64_t room_bytes, uint64_t smallest_disk_bytes)
{
    return room_bytes < min_u64(smallest_disk_bytes / 32, 1u << 30);
}

struct trash_sweeper;

/* The client is copied.  DFS_ENOMEM. */
int trash_sweeper_new(const struct journal_client *client, double undo_days, struct trash_sweeper **out);
/* Call this every few seconds for as long as space is short in a derived collection, or in the base, which is "". */
void trash_sweeper_make_room(struct trash_sweeper *s, const char *collection);
/* Ends its work as a crash would. */
void trash_sweeper_stop(struct trash_sweeper *s);
/* Whether it must not be freed yet. */
bool trash_sweeper_is_busy(const struct trash_sweeper *s);
/* NULL is allowed. */
void trash_sweeper_free(struct trash_sweeper *s);

#endif
