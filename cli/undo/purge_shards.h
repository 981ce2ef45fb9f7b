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

/* Whether the cluster has ever had a code. */
bool purge_may_find_shards(const struct trash_client *client);
/* Waits until every shard set that the volume has now is retired, and asks for a new encoding where that takes one. A dry run only
 * says so. The sets that were begun meanwhile hold nothing that was deleted before the call, and are stored in *fresh. Returns
 * false after an error message. */
bool purge_renew_shards(struct trash_client *client, uint32_t volume_id, struct shard_set_ids *fresh);

#endif
