/* Takes exclusive leases on directories, the periods to which they belong (fs.proto), and the ids for new inodes from results.
 * Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_PERIODS_H
#define DFS_GATEWAY_FS_MOUNT_PERIODS_H

#include "gateway/fs/mount/operation.h"

/* The value of Call.period for a call that may bring exclusive leases. */
uint64_t period_wanted(const struct mount *m);
/* Takes what a result says about the period, after its leases were taken. */
void period_learn(const struct operation *op, const Fs__Result *result);
/* Stops buffering, and has the backlog end the period.  Does nothing unless one is open. */
void period_end(struct mount *m);
/* The same if the period is idle, or all leases have ended. */
void period_check(struct mount *m);
/* Goes on to the next period, when the backlog is empty and the holder has been told. */
void period_advance(struct mount *m);

/* The directory, if the mount may use a lease on it now and a period is open; otherwise NULL. */
struct cached_directory *period_find_leased(const struct mount *m, uint64_t directory);
/* Whether the lease on such a directory is exclusive. */
bool period_covers(const struct mount *m, const struct cached_directory *d);
/* The id for the next inode that the mount creates itself, or 0 if it has none.  The caller then sets period.last_id. */
uint64_t period_next_id(const struct mount *m);

#endif
