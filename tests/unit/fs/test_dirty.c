/* The write buffer of a mount against a plain array of bytes, and the decoding of needles and layouts that are not valid. */
#include "tests/unit/net/unit.h"
#include <stdlib.h>

#include "gateway/fs/base/call.h"
#include "gateway/fs/mount/dirty.h"
#include "gateway/fs/mount/layout.h"
#include "needle/err.h"
#include "net/sys/rand.h"

#define SEED       41
#define ROUNDS     200u
#define FILE_BYTES (5 * FS_BLOCK_BYTES + 123)
#define BASE       (FS_FILE_BYTES_MAX - FILE_BYTES) /* the offset of the array in the file */
#define KEY        UINT64_C(0x0102030405060708)

/* Bytes that are not set are 0. */
struct plain {
    char bytes[FILE_BYTES], is_set[FILE_BYTES];
};

static struct buffer_pool pool;
static char noise[FS_NEEDLE_BYTES];

static int setup(void **)
{
    for (size_t i = 0; i < sizeof noise; i += sizeof(uint64_t))
        be64_put(noise + i, rand_mix64(i));
    rand_seed_for_tests(SEED);
    return 0;
}

static int teardown(void **)
{
    buffer_pool_release(&pool);
    return 0;
}

/* ---- the write buffer ---- */

static void assert_range(const struct dirty *d, const struct plain *want, uint32_t offset, uint32_t length)
{
    struct plain got = {0};

    dirty_copy(d, BASE + offset, length, got.bytes, got.is_set);
    assert_int_equal(memcmp(got.bytes, want->bytes + offset, length), 0);
    assert_int_equal(memcmp(got.is_set, want->is_set + offset, length), 0);
    assert_null(memchr(got.is_set + length, 1, FILE_BYTES - length));
    assert_int_equal(dirty_overlaps(d, BASE + offset, length), memchr(got.is_set, 1, length) != NULL);
}

static void assert_content(const struct dirty *d, const struct plain *want)
{
    const char *last = memrchr(want->is_set, 1, FILE_BYTES);
    uint32_t offset = rand_below(FILE_BYTES);

    assert_range(d, want, 0, FILE_BYTES);
    assert_range(d, want, offset, 1 + rand_below(FILE_BYTES - offset));
    assert_range(d, want, offset, 1);
    assert_int_equal(dirty_end(d), last != NULL ? BASE + (uint64_t)(last - want->is_set) + 1 : 0);
    for (uint32_t i = 0; i < d->range_count; i++) {
        assert_true(d->ranges[i].length > 0 && d->ranges[i].at + d->ranges[i].length <= d->used);
        assert_true(i == 0 || d->ranges[i - 1].offset + d->ranges[i - 1].length <= d->ranges[i].offset);
    }
}

/* The holder demands that each byte of a needle belongs to one extent. */
static void assert_packed(const struct dirty *d)
{
    uint32_t at = 0;

    for (uint32_t i = 0; i < d->range_count; at += d->ranges[i++].length) {
        assert_int_equal(d->ranges[i].at, at);
        assert_true(i == 0 || d->ranges[i - 1].offset + d->ranges[i - 1].length < d->ranges[i].offset);
    }
    assert_int_equal(d->used, at);
}

/* With a coarse grain, the edges of writes often meet. */
static void write_randomly(struct dirty *d, struct plain *file, uint32_t grain, uint32_t *end)
{
    uint32_t offset = rand_below(3) == 0 && *end < FILE_BYTES ? *end : rand_below(FILE_BYTES / grain) * grain;
    uint32_t wanted = grain * (1 + rand_below(rand_below(8) == 0 ? 2 * FS_BLOCK_BYTES / grain : 3));
    uint32_t length = (uint32_t)min_u64(wanted, FILE_BYTES - offset), ranges_before = d->range_count;
    const char *data = noise + rand_below(sizeof noise - length);

    assert_int_equal(dirty_add(d, BASE + offset, bytes_of(data, length)), 0);
    assert_true(d->range_count <= ranges_before + 2);
    memcpy(file->bytes + offset, data, length);
    memset(file->is_set + offset, 1, length);
    *end = offset + length;
}

static void assert_splits(struct dirty *d, const struct plain *file)
{
    struct dirty second = {.pool = &pool};
    struct plain first_half = {0}, second_half = *file;
    uint32_t used = d->used;

    assert_int_equal(dirty_split(d, &second), 0);
    assert_int_equal(d->used, used / 2);
    size_t middle = dirty_end(d) - BASE;

    memcpy(first_half.bytes, file->bytes, middle);
    memcpy(first_half.is_set, file->is_set, middle);
    memset(second_half.bytes, 0, middle);
    memset(second_half.is_set, 0, middle);
    assert_content(d, &first_half);
    assert_content(&second, &second_half);
    assert_packed(d);
    assert_packed(&second);
    dirty_release(&second);
}

static void test_random_writes_equal_a_plain_array(void **)
{
    static const uint32_t grains[] = {1, 100, FS_BLOCK_BYTES / 4};

    for (uint32_t round = 0; round < ROUNDS; round++) {
        struct dirty d = {.pool = &pool};
        struct plain file = {0};
        uint32_t end = 0;

        assert_content(&d, &file);
        for (uint32_t left = 1 + rand_below(40); left-- > 0;) {
            write_randomly(&d, &file, grains[round % ARRAY_LEN(grains)], &end);
            if (left == 0 || rand_below(16) == 0) {
                assert_int_equal(dirty_pack(&d), 0);
                assert_packed(&d);
            }
            assert_content(&d, &file);
        }
        if (d.used > 1)
            assert_splits(&d, &file);
        dirty_release(&d);
    }
}

static void test_sequential_writes_fill_a_needle_without_packing(void **)
{
    static char content[FS_NEEDLE_BYTES];
    struct dirty d = {.pool = &pool};

    while (d.used < FS_NEEDLE_BYTES) {
        size_t length = min_u64(1 + rand_below(100000), FS_NEEDLE_BYTES - d.used);

        assert_int_equal(dirty_add(&d, d.used, bytes_of(noise + d.used, length)), 0);
    }
    const char *stored = d.stored;

    assert_int_equal(dirty_pack(&d), 0);
    assert_ptr_equal(d.stored, stored);
    assert_int_equal(d.range_count, 1);
    fs_blocks_seal(d.stored, d.used, KEY);
    assert_true(fs_blocks_are_intact(d.stored, d.used, KEY, 0));
    fs_blocks_read(d.stored, 0, content, d.used);
    assert_int_equal(memcmp(content, noise, d.used), 0);
    dirty_release(&d);
}

/* ---- needles ---- */

/* The checksum is that of another implementation. */
static void test_the_stored_form_of_a_block(void **)
{
    char stored[FS_STORED_BLOCK_BYTES + 7];

    assert_int_equal(fs_stored_bytes(FS_BLOCK_BYTES + 3), sizeof stored);
    fs_blocks_write(stored, 0, noise, FS_BLOCK_BYTES);
    fs_blocks_write(stored, FS_BLOCK_BYTES, "abc", 3);
    fs_blocks_seal(stored, FS_BLOCK_BYTES + 3, KEY);
    assert_memory_equal(stored + FS_STORED_BLOCK_BYTES, "abc", 3);
    assert_int_equal(be32_get(stored + FS_STORED_BLOCK_BYTES + 3), 0x774d565cu);
}

static void test_a_block_is_bound_to_its_bytes_and_its_place(void **)
{
    static const uint32_t sizes[] = {1, FS_BLOCK_BYTES - 1, FS_BLOCK_BYTES, FS_BLOCK_BYTES + 1, 3 * FS_BLOCK_BYTES};

    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        uint32_t size = sizes[i], stored_bytes = fs_stored_bytes(size), last = (size - 1) / FS_BLOCK_BYTES;
        char *stored = calloc(1, stored_bytes);

        assert_non_null(stored);
        assert_false(fs_blocks_are_intact(stored, size, KEY, 0));
        fs_blocks_write(stored, 0, noise, size);
        fs_blocks_seal(stored, size, KEY);
        assert_true(fs_blocks_are_intact(stored, size, KEY, 0));
        assert_true(fs_blocks_are_intact(stored + (size_t)last * FS_STORED_BLOCK_BYTES, size - last * FS_BLOCK_BYTES, KEY, last));
        assert_false(fs_blocks_are_intact(stored, size, KEY + 1, 0));
        assert_false(fs_blocks_are_intact(stored, size, KEY, 1));
        for (uint32_t flips = 0; flips < 50; flips++) {
            uint32_t at = flips == 0 ? stored_bytes - 1 : rand_below(stored_bytes);

            stored[at] ^= 1;
            assert_false(fs_blocks_are_intact(stored, size, KEY, 0));
            stored[at] ^= 1;
        }
        free(stored);
    }
}

/* ---- layouts ---- */

struct layout_message {
    Fs__Layout layout;
    Fs__Needle needle, *needles[1];
    Fs__Extent inlined, stored, *extents[2];
};

/* From 100 to 1000, with bytes from 98 to 102, and a part of a needle from 900 to 1000. */
static void make_layout(struct layout_message *m)
{
    static uint8_t data[] = "abcd";

    *m = (struct layout_message){
        *FS_MESSAGE(Layout, layout, .start = 100, .end = 1000, .n_needles = 1, .needles = m->needles, .n_extents = 2,
                    .extents = m->extents),
        *FS_MESSAGE(Needle, needle, .volume = 3, .key = KEY, .cookie = 5, .size = 150),
        {&m->needle},
        *FS_MESSAGE(Extent, extent, .offset = 98, .length = 4, .data = {4, data}),
        *FS_MESSAGE(Extent, extent, .offset = 900, .length = 100, .needle = 1, .needle_offset = 50),
        {&m->inlined, &m->stored},
    };
}

static void test_a_layout_finds_its_extents(void **)
{
    struct layout_message m;
    struct file_layout *l;

    make_layout(&m);
    assert_int_equal(file_layout_decode(&m.layout, 999, &l), 0);
    const struct file_extent *first = file_layout_find(l, 101), *second = file_layout_next(l, first);

    assert_bytes(bytes_of(first->data, first->length), "abcd");
    assert_ptr_equal(file_layout_find(l, 102), second);
    assert_ptr_equal(file_layout_find(l, 999), second);
    assert_true(second->data == NULL && second->fid.key == KEY && second->needle_offset == 50 && second->needle_bytes == 150);
    assert_null(file_layout_next(l, second));
    assert_null(file_layout_find(l, 1000));
    free(l);
}

#define ASSERT_REJECTED(change)                                                                                                    \
    do {                                                                                                                           \
        make_layout(&m);                                                                                                           \
        (change);                                                                                                                  \
        assert_int_equal(file_layout_decode(&m.layout, 100, &l), DFS_EPROTO);                                                      \
    } while (0)

static void test_an_invalid_layout_is_rejected(void **)
{
    struct layout_message m;
    struct file_layout *l;

    assert_int_equal(file_layout_decode(NULL, 0, &l), DFS_EPROTO);
    ASSERT_REJECTED(m.layout.start = 101);
    ASSERT_REJECTED((m.layout.end = 100, m.layout.n_extents = 0));
    ASSERT_REJECTED(m.layout.end = 999);
    ASSERT_REJECTED(m.layout.end = FS_FILE_BYTES_MAX + 1);
    ASSERT_REJECTED(m.layout.n_extents = FS_LAYOUT_EXTENTS_MAX + 1);
    ASSERT_REJECTED(m.layout.n_needles = 0);
    ASSERT_REJECTED(m.inlined.data.len = 3);
    ASSERT_REJECTED(m.inlined.length = 3);
    ASSERT_REJECTED(m.stored.offset = 101);
    ASSERT_REJECTED(m.stored.offset = UINT64_MAX - 50);
    ASSERT_REJECTED(m.stored.length = 0);
    ASSERT_REJECTED(m.stored.needle = 0);
    ASSERT_REJECTED(m.stored.needle = 2);
    ASSERT_REJECTED(m.stored.needle_offset = 51);
    ASSERT_REJECTED(m.stored.needle_offset = UINT32_MAX - 50);
    ASSERT_REJECTED(m.needle.volume = 0);
    ASSERT_REJECTED(m.needle.size = FS_NEEDLE_BYTES + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_writes_equal_a_plain_array),
        cmocka_unit_test(test_sequential_writes_fill_a_needle_without_packing),
        cmocka_unit_test(test_the_stored_form_of_a_block),
        cmocka_unit_test(test_a_block_is_bound_to_its_bytes_and_its_place),
        cmocka_unit_test(test_a_layout_finds_its_extents),
        cmocka_unit_test(test_an_invalid_layout_is_rejected),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
