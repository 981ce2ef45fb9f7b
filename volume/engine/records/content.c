/* Fetches records of an erasure-coded volume from its shards (content.h). The volume keeps only a *stub* for each such record, and
 * the shards also have a *catalog* of all stubs, sorted by key. The shards are on several servers, so each call may wait for the
 * network. */
#include "volume/engine/records/content.h"

#include "needle/err.h"
#include "volume/engine/records/gen_read.h"

int content_read(const struct store_shared *shared, uint64_t shard_set, uint64_t offset, size_t n, void *out)
{
    const struct shard_source *source = &shared->shard_source;
    int rc = source->read != NULL ? 0 : DFS_EUNAVAILABLE;

    for (size_t done = 0, part; done < n && rc == 0; done += part) {
        part = (size_t)min_u64(n - done, SHARD_SOURCE_READ_MAX);
        rc = source->read(source->arg, shard_set, offset + done, part, (char *)out + done);
    }
    return rc == DFS_EINVAL ? DFS_ECORRUPT : rc;
}

int volume_gen_read_record(const struct volume_gen *g, const struct idx_row *row, uint64_t offset, size_t n, void *out)
{
    struct stub stub;
    int rc;

    if (!volume_gen_has_stub(g, row->offset))
        return volume_gen_read(g, out, n, needle_offset_bytes(row->offset) + offset);
    rc = volume_gen_read_stub(g, row, false, &stub);
    if (rc == 0)
        rc = content_read(g->volume->shared, g->shard_set, stub.content_offset + offset, n, out);
    if (rc == 0 && n == stub_record_bytes(&stub) && !stub_matches_record(&stub, bytes_of(out, n)))
        rc = DFS_ECORRUPT;
    return rc;
}

int content_locate_catalog(const struct volume *v, uint64_t shard_set, struct catalog_extent *out)
{
    const struct shard_source *source = &v->shared->shard_source;
    int rc = source->find_catalog != NULL ? source->find_catalog(source->arg, shard_set, out) : DFS_EUNAVAILABLE;

    return rc == 0 && out->volume_id != v->id ? DFS_ECORRUPT : rc;
}

/* Finds a stub in the catalog by a binary search over a short range. The volume's table of stubs is a subsequence of the catalog,
 * so a stub is in the catalog at its position in the table, or later by at most the number of stubs that the table lacks. */
int content_find_stub(const struct volume_gen *g, const struct idx_row *row, uint8_t out[STUB_BYTES])
{
    uint64_t table_count = g->table_bytes / STUB_BYTES;
    uint64_t low = (needle_offset_bytes(row->offset) - stub_table_pos(0)) / STUB_BYTES;
    struct catalog_extent catalog;
    int rc = content_locate_catalog(g->volume, g->shard_set, &catalog);

    if (rc != 0 || catalog.stub_count < table_count)
        return rc != 0 ? rc : DFS_ECORRUPT;
    for (uint64_t high = low + 1 + catalog.stub_count - table_count; low < high;) {
        uint64_t middle = low + (high - low) / 2;
        struct stub stub;

        rc = content_read(g->volume->shared, g->shard_set, catalog.offset + middle * STUB_BYTES, STUB_BYTES, out);
        if (rc == 0)
            rc = stub_decode(out, g->shard_set, &stub);
        if (rc != 0)
            return rc;
        if (stub.key == row->key)
            return stub.body_bytes == row->size ? 0 : DFS_ENOTFOUND;
        if (stub.key < row->key)
            low = middle + 1;
        else
            high = middle;
    }
    return DFS_ENOTFOUND;
}
