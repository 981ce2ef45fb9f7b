/* Turns the store's list of shard files into reports for the leader, which has been told only the changes since a stream began.
 * Internal to volume/sets; control loop, without the replica table's lock. */
#ifndef DFS_VOLUME_SETS_SHARD_REPORTS_H
#define DFS_VOLUME_SETS_SHARD_REPORTS_H

#include "volume/sets/shard_tasks.h"

/* Begins zeroed. */
struct shard_reports {
    DfsPb__ShardReport **changes; /* of the last shard_reports_collect() */
    size_t change_count;
    bool complete; /* the reports so far cover all shard files */

    /* private */
    DfsPb__ShardReport *told, *told_before; /* in the order of store_shards_list() */
    uint32_t told_count;
    uint64_t version;
};

/* Finds what has changed since the last call.  Unless `thorough`, it looks only if the store has announced a change.
 * DFS_ENOMEM. */
int shard_reports_collect(struct shard_reports *r, const struct shard_tasks *tasks, bool thorough);
/* Frees everything, so that the next call reports all files. */
void shard_reports_reset(struct shard_reports *r);

#endif
