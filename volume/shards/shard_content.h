/* What a replica needs from a shard set as a whole: its content, its manifest, and the holders' word that it is complete.
 *
 * The functions block. Any thread but a loop's. */
#ifndef DFS_VOLUME_SHARDS_SHARD_CONTENT_H
#define DFS_VOLUME_SHARDS_SHARD_CONTENT_H

#include "needle/erasure/manifest.h"
#include "volume/shards/shard_client.h"

struct store;

/* Both are borrowed. */
struct shard_content {
    struct sets *sets;
    struct shard_client *client;
};

/* Makes `c` the store's source of shards. It must stay valid until store_stop() has returned. */
void shard_content_serve(struct shard_content *c, struct store *store);
/* Succeeds if all k + m holders confirm an intact shard. Otherwise *shard is the first one that did not, and the error is that of
 * its `struct shard_call`. DFS_EUNAVAILABLE, with shard 0, also if the shard set is unknown. */
int shard_content_confirm(const struct shard_content *c, uint64_t set_id, uint32_t *shard);
/* Fetches the manifest from the first holder that has an intact one which agrees with the layout. Release *out.
 * DFS_EUNAVAILABLE, DFS_ENOMEM, DFS_ECANCELLED. */
int shard_content_manifest(struct shard_client *client, const struct shard_layout *layout, struct shard_manifest *out);

#endif
