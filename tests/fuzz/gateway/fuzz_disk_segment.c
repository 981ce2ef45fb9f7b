/* A disk's record or segment.  What decodes can be applied to the layers, and gives the same blocks when it is built again.  The
 * input is also tried with its CRC corrected and its blocks added, which a fuzzer would not find. */
#include <stdlib.h>

#include "gateway/nbd/vdisk/layers.h"
#include "needle/check.h"
#include "needle/crc.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_same_block(const struct segment_view *s, const struct segment_view *again, const struct layers *l, uint64_t block)
{
    struct found_run found = layers_lookup(l, block, 1);
    const char *a, *b;

    CHECK(segment_find_block(s, block, &a) && segment_find_block(again, block, &b));
    CHECK((a == NULL) == (b == NULL) && (a == NULL) == (found.stored == NULL));
    CHECK(a == NULL || (memcmp(a, b, STORED_BLOCK_BYTES) == 0 && memcmp(a, found.stored, STORED_BLOCK_BYTES) == 0));
}

static void try_segment(struct bytes in)
{
    static char buffer[SEGMENT_BYTES_MAX];
    static struct buffer_pool pool;
    struct segment_view s, again;
    struct segment_builder b;
    struct layers l;

    if (segment_decode(in, DISK_BLOCKS_MAX, &s) != 0)
        return;
    layers_init(&l, &pool);
    CHECK(layers_apply(&l, &s, NULL) == 0);
    segment_begin(&b, buffer);
    uint32_t built = 0;
    for (; built < s.extent_count && !segment_is_full(&b); built++) {
        struct segment_extent e = segment_extent_at(&s, built);

        if (e.is_mapped)
            segment_add_stored(&b, e.block, (uint32_t)e.count, s.blocks + b.view.block_count * STORED_BLOCK_BYTES);
        else
            segment_add_zeros(&b, e.block, e.count);
    }
    CHECK(segment_decode(segment_finish(&b), DISK_BLOCKS_MAX, &again) == 0 && again.block_count == s.block_count);
    for (uint32_t i = 0; built == s.extent_count && i < s.extent_count; i++) {
        struct segment_extent e = segment_extent_at(&s, i);

        check_same_block(&s, &again, &l, e.block);
        check_same_block(&s, &again, &l, e.block + e.count - 1);
    }
    while (!layers_release_some(&l))
        ;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    try_segment(bytes_of(data, size));
    if (size < SEGMENT_HEADER_BYTES || be16_get(data + 8) > SEGMENT_BLOCKS_MAX + 1)
        return 0;

    uint32_t blocks = be16_get(data + 8);
    size_t extents_at = segment_block_offset(blocks), extent_bytes = size - SEGMENT_HEADER_BYTES;
    char *whole = malloc(extents_at + extent_bytes);

    CHECK(whole != NULL);
    memcpy(whole, data, SEGMENT_HEADER_BYTES);
    for (uint32_t i = 0; i < blocks; i++)
        memset(whole + segment_block_offset(i), (int)i, STORED_BLOCK_BYTES);
    memcpy(whole + extents_at, data + SEGMENT_HEADER_BYTES, extent_bytes);
    be32_put(whole + 12, crc32c(crc32c(0, whole, 12), whole + extents_at, extent_bytes));
    try_segment(bytes_of(whole, extents_at + extent_bytes));
    free(whole);
    return 0;
}
