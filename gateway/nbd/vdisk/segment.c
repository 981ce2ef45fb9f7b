/* Encodes and decodes segments.  The extents follow the blocks, so that a block's offset depends on its position alone. */
#include "gateway/nbd/vdisk/segment.h"

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"

#define MAGIC "dfsS"
#define VERSION 1u

enum { AT_VERSION = 4, AT_BLOCK_COUNT = 8, AT_EXTENT_COUNT = 10, AT_CRC = 12 };
enum { EXTENT_AT_LAST = 4, EXTENT_AT_MAPPED = 8 };

static_assert(SEGMENT_BYTES_MAX <= JOURNAL_PAYLOAD_MAX, "a segment must fit in a record");

static uint32_t block_crc(const char *data, uint64_t block)
{
    char address[8];

    be64_put(address, block);
    return crc32c(crc32c(0, data, VDISK_BLOCK_BYTES), address, sizeof address);
}

bool stored_block_is_intact(const char *stored, uint64_t block)
{
    return be32_get(stored + VDISK_BLOCK_BYTES) == block_crc(stored, block);
}

static uint32_t header_crc(const char *header, const struct segment_view *s)
{
    return crc32c(crc32c(0, header, AT_CRC), s->extents, s->extent_count * SEGMENT_EXTENT_BYTES);
}

struct segment_extent segment_extent_at(const struct segment_view *s, uint32_t i)
{
    const char *p = s->extents + i * SEGMENT_EXTENT_BYTES;
    uint64_t first = be32_get(p), last = be32_get(p + EXTENT_AT_LAST);

    return (struct segment_extent){.block = first, .count = last - first + 1, .is_mapped = p[EXTENT_AT_MAPPED] != 0};
}

int segment_decode(struct bytes in, uint64_t disk_blocks, struct segment_view *out)
{
    struct segment_view s;
    uint64_t mapped = 0;

    if (in.n < SEGMENT_HEADER_BYTES || memcmp(in.p, MAGIC, AT_VERSION) != 0)
        return DFS_ECORRUPT;
    if (be32_get(in.p + AT_VERSION) != VERSION)
        return DFS_EVERSION;
    s.block_count = be16_get(in.p + AT_BLOCK_COUNT);
    s.extent_count = be16_get(in.p + AT_EXTENT_COUNT);
    if (s.block_count > SEGMENT_BLOCKS_MAX || s.extent_count > SEGMENT_EXTENTS_MAX ||
        in.n != segment_block_offset(s.block_count) + s.extent_count * SEGMENT_EXTENT_BYTES)
        return DFS_ECORRUPT;
    s.blocks = in.p + SEGMENT_HEADER_BYTES;
    s.extents = in.p + segment_block_offset(s.block_count);
    if (be32_get(in.p + AT_CRC) != header_crc(in.p, &s))
        return DFS_ECORRUPT;

    for (uint32_t i = 0; i < s.extent_count; i++) {
        const char *p = s.extents + i * SEGMENT_EXTENT_BYTES;
        uint64_t first = be32_get(p), last = be32_get(p + EXTENT_AT_LAST);

        if (first > last || last >= disk_blocks || (uint8_t)p[EXTENT_AT_MAPPED] > 1)
            return DFS_ECORRUPT;
        if (p[EXTENT_AT_MAPPED] != 0)
            mapped += last - first + 1;
    }
    if (mapped != s.block_count)
        return DFS_ECORRUPT;
    *out = s;
    return 0;
}

bool segment_find_block(const struct segment_view *s, uint64_t block, const char **data)
{
    uint64_t position = s->block_count;

    for (uint32_t i = s->extent_count; i-- > 0;) {
        struct segment_extent e = segment_extent_at(s, i);

        if (e.is_mapped)
            position -= e.count;
        if (block >= e.block && block < e.block + e.count) {
            *data = e.is_mapped ? s->blocks + (position + block - e.block) * STORED_BLOCK_BYTES : NULL;
            return true;
        }
    }
    return false;
}

/* Until the segment is finished, its extents are collected behind the room for all blocks. */
static char *collected_extents(const struct segment_builder *b)
{
    return b->buffer + segment_block_offset(SEGMENT_BLOCKS_MAX);
}

void segment_begin(struct segment_builder *b, char *buffer)
{
    b->buffer = buffer;
    b->view = (struct segment_view){.blocks = buffer + SEGMENT_HEADER_BYTES, .extents = collected_extents(b)};
}

bool segment_is_full(const struct segment_builder *b)
{
    return b->view.block_count == SEGMENT_BLOCKS_MAX || b->view.extent_count == SEGMENT_EXTENTS_MAX;
}

/* Extends the last extent if the new one continues it. */
static void add_extent(struct segment_builder *b, uint64_t block, uint64_t count, bool is_mapped)
{
    char *p = collected_extents(b) + b->view.extent_count * SEGMENT_EXTENT_BYTES;
    struct segment_extent last = {0};

    CHECK(!segment_is_full(b) && count > 0 && block + count <= DISK_BLOCKS_MAX);
    if (b->view.extent_count > 0)
        last = segment_extent_at(&b->view, b->view.extent_count - 1);
    if (last.count > 0 && last.is_mapped == is_mapped && last.block + last.count == block) {
        p -= SEGMENT_EXTENT_BYTES;
    } else {
        be32_put(p, (uint32_t)block);
        p[EXTENT_AT_MAPPED] = is_mapped;
        b->view.extent_count++;
    }
    be32_put(p + EXTENT_AT_LAST, (uint32_t)(block + count - 1));
}

void segment_add_block(struct segment_builder *b, uint64_t block, const void *data)
{
    char *stored = b->buffer + segment_block_offset(b->view.block_count);

    add_extent(b, block, 1, true);
    memcpy(stored, data, VDISK_BLOCK_BYTES);
    be32_put(stored + VDISK_BLOCK_BYTES, block_crc(stored, block));
    b->view.block_count++;
}

void segment_add_stored(struct segment_builder *b, uint64_t block, uint32_t count, const char *stored)
{
    CHECK(count <= SEGMENT_BLOCKS_MAX - b->view.block_count);
    add_extent(b, block, count, true);
    memcpy(b->buffer + segment_block_offset(b->view.block_count), stored, count * STORED_BLOCK_BYTES);
    b->view.block_count += count;
}

void segment_add_zeros(struct segment_builder *b, uint64_t block, uint64_t count)
{
    add_extent(b, block, count, false);
}

struct bytes segment_finish(struct segment_builder *b)
{
    uint32_t extents_at = segment_block_offset(b->view.block_count), extent_bytes = b->view.extent_count * SEGMENT_EXTENT_BYTES;

    b->view.extents = memmove(b->buffer + extents_at, b->view.extents, extent_bytes);
    memcpy(b->buffer, MAGIC, AT_VERSION);
    be32_put(b->buffer + AT_VERSION, VERSION);
    be16_put(b->buffer + AT_BLOCK_COUNT, (uint16_t)b->view.block_count);
    be16_put(b->buffer + AT_EXTENT_COUNT, (uint16_t)b->view.extent_count);
    be32_put(b->buffer + AT_CRC, header_crc(b->buffer, &b->view));
    return bytes_of(b->buffer, extents_at + extent_bytes);
}
