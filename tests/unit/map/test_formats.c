/* The stored formats of the map, byte by byte.  Every release must read these bytes, so never change them. */
#include "tests/unit/bench/unit.h"

#include "gateway/map/manifest.h"
#include "gateway/map/record.h"
#include "needle/err.h"

static const char table_hex[] =
    "00056170706c65726564800761707269636f74000000000000000a0000001300000002" /* data block 0 */
    "0009617562657267696e65000000000000000b00000001" /* data block 1 */
    "0001610000000000000023a7860388000261750000002300000017e6c8abf9000000000000000f00" /* index */
    "00001f00000002"
    "00000000000000000101000800000000000000000000002080080120000000000010000008000100" /* filter */
    "080000000000010000000040000000002000080000000002";

static const char manifest_hex[] =
    "6466734d00000001000268690000000000000009" /* header */
    "02000000030000000000000102aabbccdd000000a90000000000000005" /* level and needle */
    "0000002f4421ef58000000404fed03ed000000020000000300000001" /* index, filter and counts */
    "00056170706c650009617562657267696e65"; /* first and last key */

static const char record_hex[] =
    "010000000000000009" /* header */
    "0100016b000000027677" /* put */
    "02000164" /* delete */
    "03000000030000000000000102aabbccdd000000040000000000000005"; /* retirement */

static const struct lsm_entry entries[] = {
    {{"apple", 5}, .value = {"red", 3}},
    {{"apricot", 7}, .is_tombstone = true},
    {{"aubergine", 9}, .value = {"", 0}},
};
static const struct fid fid = {3, 0xaabbccdd, 0x102};

/* Valid until the next call. */
static struct bytes from_hex(const char *hex)
{
    static char out[256];
    size_t n = 0;

    for (; hex[2 * n] != '\0'; n++)
        out[n] = (char)strtoul((char[]){hex[2 * n], hex[2 * n + 1], '\0'}, NULL, 16);
    return bytes_of(out, n);
}

static void expect_bytes(const struct lsm_buffer *b, const char *hex)
{
    struct bytes expected = from_hex(hex);

    assert_int_equal(b->n, expected.n);
    assert_memory_equal(b->p, expected.p, expected.n);
}

static void a_table_and_its_manifest_are_written_as_always(void **)
{
    struct lsm_builder b = {.block_bytes = 20};
    struct lsm_manifest m = {.version = 1, .label = "hi", .label_bytes = 2, .unique = 9};
    struct lsm_buffer out = {0};
    struct lsm_table *table;

    for (size_t i = 0; i < ARRAY_LEN(entries); i++)
        assert_int_equal(lsm_builder_add(&b, &entries[i]), 0);
    assert_int_equal(lsm_builder_finish(&b, &table), 0);
    expect_bytes(&b.data.out, table_hex);
    table->needle.fid = fid;
    table->needle.born = 5;
    assert_int_equal(lsm_level_insert(&m.levels[2], 0, table), 0);
    assert_int_equal(lsm_manifest_encode(&m, &out), 0);
    expect_bytes(&out, manifest_hex);
    lsm_buffer_release(&out);
    lsm_manifest_release(&m);
    lsm_builder_release(&b);
}

static void they_are_read_as_always(void **)
{
    struct lsm_manifest m;
    struct lsm_block index, block;
    struct bytes label;

    assert_int_equal(map_manifest_label(from_hex(manifest_hex), &label), 0);
    assert_true(bytes_eq(label, BYTES_LIT("hi")));
    assert_int_equal(lsm_manifest_decode(from_hex(manifest_hex), &m), 0);
    const struct lsm_table *t = m.levels[2].v[0];
    const char *blob = from_hex(table_hex).p;
    assert_true(m.unique == 9 && t->needle.born == 5 && t->entries == 3 && t->tombstones == 1);
    assert_memory_equal(&t->needle.fid, &fid, sizeof fid);
    assert_int_equal(lsm_index_open(t, bytes_of(blob + t->index.offset, t->index.bytes), &index), 0);
    struct bytes filter = bytes_of(blob + t->filter.offset, t->filter.bytes);
    assert_false(lsm_filter_may_have(filter, lsm_filter_hash(BYTES_LIT("ash"))));
    for (const struct lsm_entry *want = entries; want < entries + ARRAY_LEN(entries); want++) {
        struct lsm_part part = lsm_index_part(&index, lsm_index_find(&index, want->key));
        struct lsm_entry e;

        assert_true(lsm_filter_may_have(filter, lsm_filter_hash(want->key)));
        assert_int_equal(lsm_block_open(bytes_of(blob + part.offset, part.bytes), &block), 0);
        lsm_block_entry(&block, lsm_block_find(&block, want->key), &e);
        assert_true(bytes_eq(e.key, want->key) && bytes_eq(e.value, want->value) && e.is_tombstone == want->is_tombstone);
    }
    lsm_manifest_release(&m);
}

static void a_record_is_written_and_read_as_always(void **)
{
    const struct lsm_change changes[] = {
        {LSM_PUT, .entry = {BYTES_LIT("k"), .value = BYTES_LIT("vw")}},
        {LSM_DELETE, .entry = {BYTES_LIT("d"), .is_tombstone = true}},
        {LSM_RETIRE, .retirement = {fid, 4, 5, 0}},
    };
    struct lsm_parser p = {.rest = from_hex(record_hex)};
    struct lsm_buffer out = {0};
    char header[LSM_RECORD_HEADER_BYTES];
    uint64_t unique;

    assert_int_equal(lsm_record_take_header(&p, &(uint8_t){0}, &unique), 0);
    assert_int_equal(unique, 9);
    lsm_record_header(header, 1, unique);
    lsm_buffer_add(&out, bytes_of(header, sizeof header));
    for (const struct lsm_change *want = changes; want < changes + ARRAY_LEN(changes); want++) {
        struct lsm_change c;

        assert_int_equal(lsm_record_take(&p, &c), 0);
        assert_true(c.kind == want->kind && bytes_eq(c.entry.key, want->entry.key) && bytes_eq(c.entry.value, want->entry.value));
        assert_true(c.retirement.count == want->retirement.count && c.retirement.born == want->retirement.born);
        lsm_record_add(&out, &c);
    }
    expect_bytes(&out, record_hex);
    lsm_buffer_release(&out);
}

static void a_later_version_is_told_from_damage(void **)
{
    struct bytes whole = from_hex(manifest_hex);
    struct lsm_manifest m;
    uint64_t unique;

    assert_int_equal(lsm_manifest_decode(bytes_of(whole.p, whole.n - 1), &m), DFS_ECORRUPT);
    assert_int_equal(lsm_manifest_decode(BYTES_LIT("dfsD\0\0\0\1\0\0"), &m), DFS_ECORRUPT);
    assert_int_equal(lsm_manifest_decode(BYTES_LIT("dfsM\0\0\0\4"), &m), DFS_EVERSION);
    assert_int_equal(lsm_record_take_header(&(struct lsm_parser){.rest = BYTES_LIT("\1")}, &(uint8_t){0}, &unique), DFS_ECORRUPT);
    assert_int_equal(lsm_record_take_header(&(struct lsm_parser){.rest = BYTES_LIT("\4")}, &(uint8_t){0}, &unique), DFS_EVERSION);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_table_and_its_manifest_are_written_as_always),
        cmocka_unit_test(they_are_read_as_always),
        cmocka_unit_test(a_record_is_written_and_read_as_always),
        cmocka_unit_test(a_later_version_is_told_from_damage),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
