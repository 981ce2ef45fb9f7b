/* Where the shards of one shard set are. Any thread. */
#ifndef DFS_VOLUME_SHARDS_SHARD_LAYOUT_H
#define DFS_VOLUME_SHARDS_SHARD_LAYOUT_H

#include <stdint.h>

#include "needle/erasure/code.h"
#include "net/addr.h"

#define SHARD_LAYOUT_MAX ERASURE_SHARDS_MAX

struct sets;
struct shard_set_info;

struct shard_layout {
    uint64_t id;
    uint32_t k, m;
    uint64_t shard_bytes; /* of each shard, without its manifest */
    /* NULL where no holder is known. The addresses are numeric, and must outlive every read, as those of `struct peer` do. */
    const struct addr *holders[SHARD_LAYOUT_MAX];
    uint32_t near; /* a bit for each holder in the site of this server (net/site.h) */
};

/* A range of one shard. */
struct shard_range {
    uint32_t shard;
    uint64_t offset, bytes;
};

/* The layout of a shard set that this server knows from the log. Does not block. DFS_EUNAVAILABLE: it is unknown. */
int shard_layout_find(struct sets *sets, uint64_t id, struct shard_layout *out);
/* The layout with the admitted holders of that shard set. */
void shard_layout_of(const struct shard_set_info *set, struct shard_layout *out);

#endif
