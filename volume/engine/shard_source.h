/* The callbacks through which the engine reads erasure-coded data.
 *
 * In an erasure-coded volume, a *stub* stands in for a record whose bytes are in a shard set, spread over several servers. The
 * *content* of a shard set is the data that was encoded: the records, followed by a *catalog* of their stubs. The engine knows
 * nothing of those servers or of the erasure code. It asks for a range of the content, and the volume server fetches or
 * reconstructs that range (volume/shards/).
 *
 * The callbacks block, and run on any thread but an event loop or a writer, several at once. They return DFS_EUNAVAILABLE if too
 * few shards can be reached or the shard set is unknown, DFS_ECORRUPT if too few blocks are intact, and DFS_ENOMEM. */
#ifndef DFS_VOLUME_ENGINE_SHARD_SOURCE_H
#define DFS_VOLUME_ENGINE_SHARD_SOURCE_H

#include <stddef.h>
#include <stdint.h>

struct store;

/* The most bytes that the engine asks for in one call. */
#define SHARD_SOURCE_READ_MAX (1u << 20)

/* Where the catalog is in the content, according to the description stored with the shards. The records precede the catalog. */
struct catalog_extent {
    uint32_t volume_id;
    uint64_t offset;
    uint64_t stub_count;
};

struct shard_source {
    /* Fills `out` with n bytes of the content, from blocks whose checksums were verified. DFS_EINVAL: the range is outside the
     * content. */
    int (*read)(void *arg, uint64_t shard_set, uint64_t offset, size_t n, void *out);
    /* Finds the catalog in the content of the shard set. */
    int (*find_catalog)(void *arg, uint64_t shard_set, struct catalog_extent *out);
    void *arg;
};

/* Installs the callbacks. Call it before store_load_start(). *source is copied, and its arg must stay valid until store_stop() has
 * returned. Without a source, as in the offline tools, whatever needs shards fails with DFS_EUNAVAILABLE. */
void store_set_shard_source(struct store *s, const struct shard_source *source);

#endif
