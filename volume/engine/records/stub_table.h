/* Gives access to the table of stubs in the .dat of an erasure-coded volume. Internal to the engine; any thread.
 *
 * A *stub* is a short, fixed-size stand-in for a record whose bytes are in shards. The table lies between the superblock and the
 * ordinary records, so an index entry points at a stub exactly if its offset is inside the table (coded/DESIGN.md).
 *
 * INVARIANT: the first entries of the .idx are those of the table, one for each stub and in the same order. An entry keeps the Size
 * of the whole record. If both a stub and its entry were lost, the entry is *void*: it has key 0 and Size 0, and means nothing. */
#ifndef DFS_VOLUME_ENGINE_RECORDS_STUB_TABLE_H
#define DFS_VOLUME_ENGINE_RECORDS_STUB_TABLE_H

#include "needle/erasure/stub.h"
#include "volume/engine/core/volume.h"

/* Returns the offset in the .dat of the stub with that number. */
static inline uint64_t stub_table_pos(uint64_t number)
{
    return SUPERBLOCK_CODED_BYTES + number * STUB_BYTES;
}

static inline uint64_t stub_table_count(const struct superblock *sb)
{
    return sb->table_bytes / STUB_BYTES;
}

/* Returns whether the offset is inside the table. For an offset before the table, the subtraction wraps around to a large
 * number. */
static inline bool stub_table_has(uint64_t table_bytes, struct needle_offset at)
{
    return needle_offset_bytes(at) - SUPERBLOCK_CODED_BYTES < table_bytes;
}

static inline bool volume_gen_has_stub(const struct volume_gen *g, struct needle_offset at)
{
    return stub_table_has(g->table_bytes, at);
}

static inline bool stub_entry_is_void(uint64_t table_bytes, const struct idx_row *row)
{
    return row->key == 0 && row->size == 0 && stub_table_has(table_bytes, row->offset);
}

/* Returns the length in the .dat of what the entry points at: a stub, a record or a tombstone. */
static inline uint64_t entry_disk_bytes(uint8_t version, uint64_t table_bytes, const struct idx_row *row)
{
    if (stub_table_has(table_bytes, row->offset))
        return STUB_BYTES;
    return needle_record_bytes(version, idx_row_deletes(row) ? 0 : row->size);
}

/* Returns by how much the stub of a record with that Size is shorter than the record. A void entry saves nothing. */
static inline uint64_t stub_saved_bytes(uint32_t body_bytes)
{
    return stub_size_is_eligible(body_bytes) ? needle_record_bytes(NEEDLE_V3, body_bytes) - STUB_BYTES : 0;
}

/* Decodes the stub of an index entry. DFS_ECORRUPT: the stub fails its CRC, or has another key or Size. */
int stub_decode_entry(const void *raw, uint64_t shard_set, const struct idx_row *row, struct stub *out);
/* Reads and decodes the stub of an index entry from a file that is not open as a volume. Blocks. DFS_ECORRUPT, DFS_EIO. */
int stub_read_entry(int fd, uint64_t shard_set, const struct idx_row *row, struct stub *out);
/* Reads and decodes the stub of an index entry from an open volume, and reports a bad stub to the scrub. With `cached`, returns
 * DFS_EAGAIN rather than wait for the disk. */
int volume_gen_read_stub(const struct volume_gen *g, const struct idx_row *row, bool cached, struct stub *out);

/* Reads the superblock of any .dat, coded or not. Blocks. DFS_EIO, or the errors of superblock_decode(). */
int superblock_read(int fd, struct superblock *out);

#endif
