/* Where the shards of one shard set are, and how their bytes are fetched. Any thread. */
#ifndef DFS_VOLUME_SHARDS_SHARD_LAYOUT_H
#define DFS_VOLUME_SHARDS_SHARD_LAYOUT_H

#include <stdbool.h>
#include <stdint.h>

#include "net/addr.h"
#include "net/sys/loop.h"

#define SHARD_LAYOUT_MAX 32u /* shards, parity included */

struct sets;
struct shard_set_info;
struct shard_transport;

struct shard_layout {
    uint64_t id;
    uint32_t k, m;
    uint64_t shard_bytes; /* of each shard, without its manifest */
    /* NULL where no holder is known. The addresses are numeric, and must outlive every read, as those of `struct peer` do. */
    const struct addr *holders[SHARD_LAYOUT_MAX];
    /* NULL for the shards of dfs. Otherwise `holders` is ignored. */
    const struct shard_transport *transport;
    void *transport_arg;
};

/* A range of one shard. */
struct shard_range {
    uint32_t shard;
    uint64_t offset, bytes;
};

/* One request to a transport. It belongs to the transport from start() until done(). */
struct shard_fetch {
    struct loop *loop;
    struct shard_range range;
    uint8_t *buf; /* for range.bytes */
    /* Exactly once, on `loop`, and never inside start(). DFS_ECORRUPT if the bytes are known to be bad. */
    void (*done)(struct shard_fetch *f, int rc);
};

/* Fetches shards that are stored in another way, such as those of SeaweedFS. Both functions run on the loop of a read. */
struct shard_transport {
    /* Must end within some seconds. `layout` is valid only during the call. After an error, done() is not called. */
    int (*start)(const struct shard_layout *layout, struct shard_fetch *f);
    /* The longest range of one shard that holds the content from `offset` on. NULL: the content is cut into k contiguous parts. */
    struct shard_range (*locate)(const struct shard_layout *layout, uint64_t offset);
};

/* The layout of a shard set that this server knows from the log. Does not block. DFS_EUNAVAILABLE: it is unknown. */
int shard_layout_find(struct sets *sets, uint64_t id, struct shard_layout *out);
/* The layout with the admitted holders of that shard set. */
void shard_layout_of(const struct shard_set_info *set, struct shard_layout *out);

#endif
