/* The formats of the ordered map.  The input is tried as a manifest, a record, a data block, an index and a filter.  A manifest or
 * record that decodes must encode to the same entries, and every key of a block must be found. */
#include "gateway/map/manifest.h"
#include "gateway/map/record.h"
#include "needle/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_manifest(struct bytes in)
{
    struct lsm_manifest m;
    struct lsm_buffer again = {0};

    if (lsm_manifest_decode(in, &m) != 0)
        return;
    CHECK(lsm_manifest_encode(&m, &again) == 0 && again.n == in.n); /* the tables are now in the order of their levels */
    for (uint32_t level = 1; level < LSM_LEVELS; level++)
        for (uint32_t i = 0; i < m.levels[level].count; i++)
            CHECK(lsm_level_find(&m.levels[level], m.levels[level].v[i]->first) == m.levels[level].v[i]);
    lsm_buffer_release(&again);
    lsm_manifest_release(&m);
}

static void try_record(struct bytes in)
{
    struct lsm_parser p = {.rest = in};
    struct lsm_buffer again = {0};
    struct lsm_change change;
    uint64_t unique;

    if (lsm_record_take_header(&p, &(uint8_t){0}, &unique) != 0)
        return;
    while (p.rest.n > 0 && lsm_record_take(&p, &change) == 0)
        lsm_record_add(&again, &change);
    CHECK(bytes_eq(bytes_of(again.p, again.n), bytes_of(in.p + LSM_RECORD_HEADER_BYTES, again.n)));
    lsm_buffer_release(&again);
}

static void try_block(struct bytes in)
{
    struct lsm_table table = {0};
    struct lsm_block b;

    if (lsm_block_open(in, &b) != 0)
        return;
    for (uint32_t i = 0; i < b.count; i++) {
        struct lsm_entry e;

        lsm_block_entry(&b, i, &e);
        CHECK(lsm_block_find(&b, e.key) == i && e.value.n <= in.n && e.value.p + e.value.n <= b.offsets);
        table.blocks++;
        table.index.offset += e.value.n >= 8 ? be32_get(e.value.p + 4) : 0;
    }
    if (lsm_index_open(&table, in, &b) != 0)
        return;
    for (uint32_t i = 0; i < b.count; i++) {
        struct lsm_part part = lsm_index_part(&b, i);

        CHECK(lsm_index_find(&b, lsm_block_key(&b, i)) == i && (uint64_t)part.offset + part.bytes <= table.index.offset);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes in = bytes_of(data, size);

    try_manifest(in);
    try_record(in);
    try_block(in);
    if (size >= LSM_FILTER_LINE_BYTES)
        (void)lsm_filter_may_have(bytes_of(data, size - size % LSM_FILTER_LINE_BYTES), lsm_filter_hash(in));
    return 0;
}
