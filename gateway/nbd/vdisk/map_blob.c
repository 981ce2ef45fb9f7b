/* Encodes and decodes map blobs, one extent at a time. */
#include "gateway/nbd/vdisk/map_blob.h"

#include "gateway/nbd/vdisk/segment.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"

#define MAGIC "dfsB"
#define VERSION 1u

enum { AT_VERSION = 4, HEADER_BYTES = 8, CRC_BYTES = 4 };
/* All extents begin with the segment's number and the first block. */
enum { AT_BLOCK = 2, AT_LAST_BLOCK = 6, UNMAPPED_BYTES = 10 };
enum { AT_POSITION = 6, AT_LAST_POSITION = 7, MAPPED_BYTES = 8 };
enum { AT_SEGMENT_BLOCKS = 8, AT_NEEDLE = 10, FIRST_USE_BYTES = MAP_EXTENT_BYTES_MAX };

static_assert(MAP_BLOB_BYTES_MAX / FIRST_USE_BYTES <= UINT16_MAX, "a segment's number has 16 bits");

void map_blob_begin(struct map_blob_builder *b, char *buffer)
{
    *b = (struct map_blob_builder){.buffer = buffer, .bytes = HEADER_BYTES};
    memcpy(buffer, MAGIC, AT_VERSION);
    be32_put(buffer + AT_VERSION, VERSION);
}

uint32_t map_blob_room(const struct map_blob_builder *b)
{
    return (MAP_BLOB_BYTES_MAX - CRC_BYTES - b->bytes) / MAP_EXTENT_BYTES_MAX;
}

void map_blob_add(struct map_blob_builder *b, const struct map_extent *e)
{
    char *p = b->buffer + b->bytes;

    CHECK(map_blob_room(b) > 0 && e->count > 0 && e->block + e->count <= DISK_BLOCKS_MAX);
    CHECK(e->is_first_use ? e->segment == b->segment_count + 1 : e->segment <= b->segment_count);
    be16_put(p, (uint16_t)e->segment);
    be32_put(p + AT_BLOCK, (uint32_t)e->block);
    if (e->segment == 0) {
        be32_put(p + AT_LAST_BLOCK, (uint32_t)(e->block + e->count - 1));
        b->bytes += UNMAPPED_BYTES;
        return;
    }
    CHECK(e->position + e->count <= SEGMENT_BLOCKS_MAX);
    p[AT_POSITION] = (char)e->position;
    p[AT_LAST_POSITION] = (char)(e->position + e->count - 1);
    if (e->is_first_use) {
        be16_put(p + AT_SEGMENT_BLOCKS, (uint16_t)e->segment_blocks);
        disk_needle_encode(&e->needle, p + AT_NEEDLE);
        b->segment_count++;
    }
    b->bytes += e->is_first_use ? FIRST_USE_BYTES : MAPPED_BYTES;
}

struct bytes map_blob_finish(struct map_blob_builder *b)
{
    be32_put(b->buffer + b->bytes, crc32c(0, b->buffer, b->bytes));
    return bytes_of(b->buffer, b->bytes + CRC_BYTES);
}

int map_blob_open(struct map_blob_reader *r, struct bytes in)
{
    if (in.n < HEADER_BYTES + CRC_BYTES || in.n > MAP_BLOB_BYTES_MAX || memcmp(in.p, MAGIC, AT_VERSION) != 0)
        return DFS_ECORRUPT;
    if (be32_get(in.p + AT_VERSION) != VERSION)
        return DFS_EVERSION;
    if (be32_get(in.p + in.n - CRC_BYTES) != crc32c(0, in.p, in.n - CRC_BYTES))
        return DFS_ECORRUPT;
    *r = (struct map_blob_reader){.rest = bytes_of(in.p + HEADER_BYTES, in.n - HEADER_BYTES - CRC_BYTES)};
    return 0;
}

int map_blob_next(struct map_blob_reader *r, struct map_extent *out)
{
    const char *p = r->rest.p;
    struct map_extent e = {0};
    uint64_t first, last;
    size_t bytes;

    if (r->rest.n < MAPPED_BYTES)
        return DFS_ECORRUPT;
    e.segment = be16_get(p);
    e.block = be32_get(p + AT_BLOCK);
    e.is_first_use = e.segment > r->segment_count;
    bytes = e.segment == 0 ? UNMAPPED_BYTES : e.is_first_use ? FIRST_USE_BYTES : MAPPED_BYTES;
    if (r->rest.n < bytes || e.segment > r->segment_count + 1)
        return DFS_ECORRUPT;

    if (e.segment == 0) {
        first = e.block;
        last = be32_get(p + AT_LAST_BLOCK);
    } else {
        first = e.position = (uint8_t)p[AT_POSITION];
        last = (uint8_t)p[AT_LAST_POSITION];
    }
    e.count = last - first + 1;
    if (first > last || e.block + e.count > DISK_BLOCKS_MAX)
        return DFS_ECORRUPT;
    if (e.is_first_use) {
        e.segment_blocks = be16_get(p + AT_SEGMENT_BLOCKS);
        e.needle = disk_needle_decode(p + AT_NEEDLE);
        if (e.segment_blocks == 0 || e.segment_blocks > SEGMENT_BLOCKS_MAX || e.needle.stored.bytes > SEGMENT_BYTES_MAX ||
            e.needle.stored.bytes < segment_block_offset(e.segment_blocks))
            return DFS_ECORRUPT;
        r->segment_count++;
    }
    r->rest = bytes_of(p + bytes, r->rest.n - bytes);
    *out = e;
    return 0;
}

uint32_t map_blob_skip(struct map_blob_reader *r, uint64_t first_block, uint64_t end_block, uint32_t most)
{
    uint32_t limit = (uint32_t)min_u64(most, r->rest.n / MAPPED_BYTES);
    const char *p = r->rest.p;
    uint32_t count = 0;

    for (; count < limit; count++, p += MAPPED_BYTES) {
        uint32_t segment = be16_get(p);
        uint64_t block = be32_get(p + AT_BLOCK);

        if (segment == 0 || segment > r->segment_count || block < first_block || block + SEGMENT_BLOCKS_MAX > end_block)
            break;
    }
    r->rest = bytes_of(p, r->rest.n - (size_t)count * MAPPED_BYTES);
    return count;
}
