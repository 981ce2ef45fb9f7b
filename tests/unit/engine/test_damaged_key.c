/* A record and its index entry have different keys, and the opening has to decide which of them is damaged.  Most records have
 * one cookie and one size, as those of a gateway do, so only a sum or the checkpoint can tell. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "tests/support/tmpdir.h"
#include "tests/support/volume_rig.h"

#define KEYS              40u
#define DATA_BYTES        100u
#define DAMAGED_KEY       21u
#define KEY_IN_HEADER     4u
#define SIZE_IN_HEADER    12u
#define FIRST_HISTORY_KEY 64u
#define HISTORY_KEYS      4u

/* A flip of these bits gives an earlier key, a later one, and one that was never written. */
static const uint64_t flips[] = {1, 2, 1u << 20};

static void erase_last_sum(struct rig_volume *b)
{
    size_t padding_bytes = needle_padding_bytes(NEEDLE_V3, b->rows[b->count - 1].size);

    memset(b->dat + b->dat_bytes - padding_bytes, 0, padding_bytes);
}

static void build(struct rig_volume *b, bool has_sums)
{
    vrig_volume_init(b, NEEDLE_V3, 5);
    for (uint64_t key = 1; key <= KEYS; key++) {
        vrig_put_n(b, key, DATA_BYTES);
        if (!has_sums)
            erase_last_sum(b);
    }
}

static char *store_with_checkpoint(const struct rig_volume *b)
{
    char *dir = tmpdir_new("key");

    vrig_write(b, dir, "7", true);
    vrig_close(vrig_open(dir));
    assert_true(vrig_exists(dir, "7.ckp"));
    return dir;
}

static uint64_t place_of(const struct rig_volume *b, uint64_t key)
{
    return needle_offset_bytes(b->rows[key - 1].offset);
}

static void write_key(const char *dir, const char *name, uint64_t pos, uint64_t key)
{
    uint8_t raw[sizeof key];

    be64_put(raw, key);
    vrig_overwrite(dir, name, pos, raw, sizeof raw);
}

/* The second opening reads what the first has written. */
static void expect_keys(const char *dir, uint64_t last_key, uint64_t unreadable_key, uint64_t wrong_key)
{
    for (int opening = 0; opening < 2; opening++) {
        struct store *s = vrig_open(dir);

        for (uint64_t key = 1; key <= last_key; key++)
            if (key == unreadable_key)
                assert_int_equal(vrig_get(s, 7, key, RIG_COOKIE, NULL, NULL), DFS_ECORRUPT);
            else
                assert_true(vrig_holds(s, 7, key, DATA_BYTES));
        if (wrong_key > KEYS)
            assert_int_equal(vrig_get(s, 7, wrong_key, RIG_COOKIE, NULL, NULL), DFS_ENOTFOUND);
        vrig_close(s);
    }
}

static void damage_header(bool has_sums, bool has_checkpoint, uint64_t wrong_key)
{
    struct rig_volume b;

    build(&b, has_sums);
    char *dir = store_with_checkpoint(&b);
    char *checkpoint = tmpdir_path(dir, "7.ckp");

    write_key(dir, "7.dat", place_of(&b, DAMAGED_KEY) + KEY_IN_HEADER, wrong_key);
    /* With a damaged last header, the opening compares the entries with their records although it has a checkpoint. */
    if (has_checkpoint)
        vrig_overwrite(dir, "7.dat", place_of(&b, KEYS) + SIZE_IN_HEADER, "\1", 1);
    else
        assert_int_equal(unlink(checkpoint), 0);
    expect_keys(dir, KEYS - 1, DAMAGED_KEY, wrong_key);
    free(checkpoint);
    tmpdir_free(dir);
    vrig_volume_release(&b);
}

static void a_field_sum_confirms_the_entry(void **)
{
    for (size_t i = 0; i < ARRAY_LEN(flips); i++) {
        damage_header(true, false, DAMAGED_KEY ^ flips[i]);
        damage_header(true, true, DAMAGED_KEY ^ flips[i]);
    }
}

static void a_checkpoint_confirms_the_entry(void **)
{
    for (size_t i = 0; i < ARRAY_LEN(flips); i++)
        damage_header(false, true, DAMAGED_KEY ^ flips[i]);
}

static void damage_entry(bool has_sums, uint64_t wrong_key)
{
    struct rig_volume b;

    build(&b, has_sums);
    char *dir = store_with_checkpoint(&b);

    write_key(dir, "7.idx", (uint64_t)(DAMAGED_KEY - 1) * IDX_ROW_BYTES_5, wrong_key);
    expect_keys(dir, KEYS, 0, wrong_key);
    tmpdir_free(dir);
    vrig_volume_release(&b);
}

static void a_damaged_entry_is_corrected(void **)
{
    for (size_t i = 0; i < ARRAY_LEN(flips); i++) {
        damage_entry(true, DAMAGED_KEY ^ flips[i]);
        damage_entry(false, DAMAGED_KEY ^ flips[i]);
    }
}

/* There is no checkpoint, as after a crash. */
static void damage_tombstone(bool is_in_index)
{
    const uint64_t neighbor = DAMAGED_KEY ^ 1;
    char *dir = tmpdir_new("key"), data[DATA_BYTES];
    struct rig_volume b;

    build(&b, true);
    vrig_fill(DAMAGED_KEY, data, sizeof data);
    uint32_t checksum = needle_checksum_for(NEEDLE_V3, crc32c(0, data, sizeof data));
    uint64_t pos = vrig_delete(&b, DAMAGED_KEY, RIG_COOKIE, checksum);

    vrig_write(&b, dir, "7", true);
    if (is_in_index)
        write_key(dir, "7.idx", (uint64_t)KEYS * IDX_ROW_BYTES_5, neighbor);
    else
        write_key(dir, "7.dat", pos + KEY_IN_HEADER, neighbor);
    struct store *s = vrig_open(dir);

    assert_int_equal(vrig_get(s, 7, DAMAGED_KEY, RIG_COOKIE, NULL, NULL), DFS_ENOTFOUND);
    assert_true(vrig_holds(s, 7, neighbor, DATA_BYTES));
    vrig_close(s);
    tmpdir_free(dir);
    vrig_volume_release(&b);
}

static void a_tombstone_deletes_the_file_whose_checksum_it_has(void **)
{
    damage_tombstone(true);
    damage_tombstone(false);
}

/* Appends a file for each positive number, and a tombstone for each negative one.  Each file has a cookie of its own, and its
 * content is the number of its versions so far. */
static void append_history(struct rig_volume *b, bool has_sums, const int *history, char versions[static HISTORY_KEYS])
{
    for (; *history != 0; history++) {
        uint32_t number = (uint32_t)abs(*history);

        if (*history < 0) {
            versions[number] = 0;
            vrig_delete(b, FIRST_HISTORY_KEY + number, number, 1);
            continue;
        }
        versions[number]++;
        vrig_put(b, FIRST_HISTORY_KEY + number, number, &versions[number], 1);
        if (!has_sums)
            erase_last_sum(b);
    }
}

static void expect_versions(const char *dir, const char versions[static HISTORY_KEYS])
{
    struct store *s = vrig_open(dir);

    for (uint32_t number = 1; number < HISTORY_KEYS; number++) {
        char *data = NULL;
        size_t n = 0;
        int rc = vrig_get(s, 7, FIRST_HISTORY_KEY + number, number, &data, &n);

        assert_int_equal(rc, versions[number] == 0 ? DFS_ENOTFOUND : 0);
        assert_int_equal(n == 1 ? data[0] : 0, versions[number]);
        free(data);
    }
    vrig_close(s);
}

static void replace_data_file(bool has_sums, const int *own_history, const int *other_history)
{
    struct rig_volume own, other;
    char own_versions[HISTORY_KEYS] = {0}, other_versions[HISTORY_KEYS] = {0};

    build(&own, has_sums);
    append_history(&own, has_sums, own_history, own_versions);
    build(&other, has_sums);
    append_history(&other, has_sums, other_history, other_versions);
    char *dir = store_with_checkpoint(&own);

    vrig_write_file(dir, "7.dat", other.dat, other.dat_bytes);
    expect_keys(dir, KEYS, 0, 0);
    expect_versions(dir, other_versions);
    tmpdir_free(dir);
    vrig_volume_release(&own);
    vrig_volume_release(&other);
}

/* The keys of the files 2 and 3 differ in one bit. */
static void the_data_file_of_another_replica_is_indexed_again(void **)
{
    static const int histories[][2][5] = {
        {{2, 3}, {3, 2}}, {{2, 3, -2}, {2, 3, -3, -2}}, {{2, 3, 2}, {2, 3, 3, 2}},
        {{2}, {3, 2}},    {{2, 3, 2, 3}, {2, 3, 3, 2}}, {{3, 2, 3}, {3, 3, 2}},
        {{2, 2}, {3, 3}},
    };

    for (size_t i = 0; i < ARRAY_LEN(histories); i++) {
        replace_data_file(true, histories[i][0], histories[i][1]);
        replace_data_file(false, histories[i][0], histories[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_field_sum_confirms_the_entry),
        cmocka_unit_test(a_checkpoint_confirms_the_entry),
        cmocka_unit_test(a_damaged_entry_is_corrected),
        cmocka_unit_test(a_tombstone_deletes_the_file_whose_checksum_it_has),
        cmocka_unit_test(the_data_file_of_another_replica_is_indexed_again),
    };

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    vrig_without_flushes();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
