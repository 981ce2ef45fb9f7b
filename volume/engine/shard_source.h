/* How the engine gets the bytes that its stubs stand for. The engine knows nothing of holders or of the code: it asks for a range
 * of a shard set's content, and the volume server fetches or reconstructs it (volume/shards/).
 *
 * The callbacks block, and run on any thread but a loop or a writer, several at once. They return DFS_EUNAVAILABLE if too few
 * shards can be reached or the shard set is unknown, DFS_ECORRUPT if too few blocks are intact, and DFS_ENOMEM. */
#ifndef DFS_VOLUME_ENGINE_SHARD_SOURCE_H
#define DFS_VOLUME_ENGINE_SHARD_SOURCE_H

#include <stddef.h>
#include <stdint.h>

struct store;

/* The most that the engine asks for in one call. */
#define SHARD_SOURCE_READ_MAX (1u << 20)

/* Where the catalog is in the content, according to the manifest. The records are in front of it. */
struct catalog_extent {
    uint32_t volume_id;
    uint64_t offset;
    uint64_t stub_count;
};

struct shard_source {
    /* Fills `out` with n bytes of the content, from blocks that were checked against the manifest. DFS_EINVAL: the range is not
     * inside the content. */
    int (*read)(void *arg, uint64_t shard_set, uint64_t offset, size_t n, void *out);
    int (*find_catalog)(void *arg, uint64_t shard_set, struct catalog_extent *out);
    void *arg;
};

/* Call it before store_load_start(). *source is copied, and its arg must stay valid until store_stop() has returned. Without a
 * source, as in the offline tools, whatever needs shards fails with DFS_EUNAVAILABLE. */
void store_set_shard_source(struct store *s, const struct shard_source *source);

#endif
