/* Reads the erasure-coded data of a coded volume, through the store's shard source (shard_source.h).
 *
 * Such a volume has a *stub* in place of each record that is in its shard set. The *content* of the shard set is those records,
 * followed by a *catalog* of their stubs. Internal to the engine. Calls block, and return the errors of shard_source.h. */
#ifndef DFS_VOLUME_ENGINE_RECORDS_CONTENT_H
#define DFS_VOLUME_ENGINE_RECORDS_CONTENT_H

#include "volume/engine/records/stub_table.h"

/* Reads a range of the content, of any length. */
int content_read(const struct store_shared *shared, uint64_t shard_set, uint64_t offset, size_t n, void *out);
/* Reads n bytes at `offset` in the record of an index entry: from the .dat, or from the shards if the entry is a stub's. The range
 * must be inside the record. If it is the whole record of a stub, it is checked against the stub. */
int volume_gen_read_record(const struct volume_gen *g, const struct idx_row *row, uint64_t offset, size_t n, void *out);

/* Finds the catalog in the content of a shard set. DFS_ECORRUPT: the shard set belongs to another volume than v. */
int content_locate_catalog(const struct volume *v, uint64_t shard_set, struct catalog_extent *out);
/* Searches the catalog of g's shard set for the stub of an entry, and returns it as it is stored. DFS_ENOTFOUND. */
int content_find_stub(const struct volume_gen *g, const struct idx_row *row, uint8_t out[STUB_BYTES]);

#endif
