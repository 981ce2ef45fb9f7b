/* What the cleaner and the drainer need to move data to new needles: calls to the holders, and a pool of ids for each partition.
 * A pool is freed when it has been idle for a while, because that of a removed file system would try for ever to return its grants.
 * Everything runs on the gateway's loop. */
#ifndef DFS_GATEWAY_FS_REWRITER_H
#define DFS_GATEWAY_FS_REWRITER_H

#include "gateway/fs/base/call.h"
#include "gateway/service/chunk_put.h"

#define FS_REWRITE_PATIENCE_MS 10000u /* with an outage */

struct fs_rewriter {
    const struct object_client *objects;
    struct partitions *partitions;
    bool uses_reserve;                   /* see grant_pool_use_reserve() */
    struct failing_collections failures; /* the owner notes final results, and its plans avoid the collections that fail */

    /* private */
    struct rewrite_ids *ids[PARTITIONS_MAX];
};

/* The pointers are borrowed until fs_rewriter_release(). */
void fs_rewriter_init(struct fs_rewriter *r, const struct object_client *objects, struct partitions *partitions, bool uses_reserve);
/* Packs the message in the arena, and starts the call, of which the caller has set `index` and `done`.  DFS_ENOMEM, or an error of
 * partition_start(). */
int fs_rewriter_call(const struct fs_rewriter *r, struct partition_call *call, const Fs__Call *message, struct arena *arena);
/* Starts the put, of which the caller has set `partition`, `collection`, `needle`, `prepare` and `done`.  The partition's
 * pool then stays until fs_rewriter_set_idle().  DFS_ENOMEM. */
int fs_rewriter_put(struct fs_rewriter *r, uint64_t file_system, struct chunk_put *put);
/* All puts of the partition have ended, and their ids are released. */
void fs_rewriter_set_idle(struct fs_rewriter *r, uint32_t partition);
/* The same must be true of all partitions. */
void fs_rewriter_release(struct fs_rewriter *r);

#endif
