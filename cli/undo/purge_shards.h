/* The part of `dfs purge` for coded volumes. Shards are immutable, so deleted bytes leave them only when the volume is encoded
 * again and its former shard sets are retired. One thread; the call blocks. */
#ifndef DFS_CLI_UNDO_PURGE_SHARDS_H
#define DFS_CLI_UNDO_PURGE_SHARDS_H

#include "cli/undo/trash_client.h"

#define SHARD_SET_IDS_MAX 4u

struct shard_set_ids {
    uint64_t v[SHARD_SET_IDS_MAX];
    size_t count;
};

struct shard_renewal {
    bool had_shards;
    struct shard_set_ids fresh; /* begun since the call, so they hold nothing that was deleted before it */
};

/* Waits until every shard set that the volume has now is retired, and asks for a new encoding where that takes one. A dry run only
 * says so. Returns false after an error message. */
bool purge_renew_shards(struct trash_client *a, uint32_t volume_id, struct shard_renewal *out);

#endif
