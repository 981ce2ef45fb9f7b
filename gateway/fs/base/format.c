/* Copies and checks the blocks of a needle. */
#include "gateway/fs/base/format.h"

#include "needle/bytes.h"
#include "needle/crc.h"

static size_t stored_offset(uint32_t offset)
{
    return (size_t)(offset / FS_BLOCK_BYTES) * FS_STORED_BLOCK_BYTES + offset % FS_BLOCK_BYTES;
}

static uint32_t rest_of_block(uint32_t offset, uint32_t end)
{
    return (uint32_t)min_u64(end - offset, FS_BLOCK_BYTES - offset % FS_BLOCK_BYTES);
}

/* gcc turns a memcpy() of at most a block into `rep movsq`, which takes up to half as long again on these unaligned addresses. */
static void copy_part(char *to, const char *from, uint32_t n)
{
    memmove(to, from, n);
}

void fs_blocks_write(char *stored, uint32_t offset, const char *from, uint32_t n)
{
    uint32_t end = offset + n;

    while (offset < end) {
        uint32_t part = rest_of_block(offset, end);

        copy_part(stored + stored_offset(offset), from, part);
        offset += part;
        from += part;
    }
}

void fs_blocks_read(const char *stored, uint32_t offset, char *to, uint32_t n)
{
    uint32_t end = offset + n;

    while (offset < end) {
        uint32_t part = rest_of_block(offset, end);

        copy_part(to, stored + stored_offset(offset), part);
        offset += part;
        to += part;
    }
}

static uint32_t checksum(const char *block, uint32_t n, uint64_t key, uint32_t index)
{
    char position[12];

    be64_put(position, key);
    be32_put(position + 8, index);
    return crc32c(crc32c(0, position, sizeof position), block, n);
}

void fs_blocks_seal(char *stored, uint32_t bytes, uint64_t key)
{
    for (uint32_t offset = 0; offset < bytes; offset += FS_BLOCK_BYTES) {
        uint32_t n = rest_of_block(offset, bytes);

        be32_put(stored + n, checksum(stored, n, key, offset / FS_BLOCK_BYTES));
        stored += FS_STORED_BLOCK_BYTES;
    }
}

bool fs_blocks_are_intact(const char *stored, uint32_t bytes, uint64_t key, uint32_t first)
{
    for (uint32_t offset = 0; offset < bytes; offset += FS_BLOCK_BYTES) {
        uint32_t n = rest_of_block(offset, bytes);

        if (be32_get(stored + n) != checksum(stored, n, key, first + offset / FS_BLOCK_BYTES))
            return false;
        stored += FS_STORED_BLOCK_BYTES;
    }
    return true;
}
