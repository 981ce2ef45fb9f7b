/* The places from which the blocks of one shard can be had.  Internal.  All calls block. */
#ifndef DFS_VOLUME_HOLDER_SOURCES_H
#define DFS_VOLUME_HOLDER_SOURCES_H

#include "volume/holder/state.h"
#include "volume/sets/shard_sets.h"
#include "volume/shards/shard_client.h"

struct block_sources {
    struct holder *holder;
    struct shard_place place; /* that needs the blocks */
    struct shard_set_info set;
    struct shard_layout layout;
};

/* DFS_EUNAVAILABLE: the shard set is unknown, is not encoded yet, or has no such shard. */
int block_sources_find(struct holder *h, struct shard_place place, struct block_sources *out);
/* Whether the log expects the shard in that place. */
bool block_sources_expects(const struct block_sources *s);

/* Fetches the manifest from the first holder that has it intact.  The caller releases it.  DFS_EUNAVAILABLE, DFS_ENOMEM,
 * DFS_ECANCELLED. */
int block_sources_manifest(const struct block_sources *s, struct shard_manifest *out);

/* Receives a candidate for a block.  It returns DFS_ECORRUPT to get the next one, and anything else to end the search. */
typedef int block_use_fn(void *arg, uint64_t block, const void *data);
/* Reads candidates into buf, which has room for a block: from every copy of the shard, and then by reconstruction.  DFS_ECORRUPT:
 * the shards that can be reached have too few intact blocks.  DFS_EUNAVAILABLE: too few can be reached. */
int block_sources_fetch(const struct block_sources *s, uint64_t block, void *buf, block_use_fn *use, void *arg);

#endif
