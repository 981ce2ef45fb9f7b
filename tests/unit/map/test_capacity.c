/* Maps with many tables: larger tables, the steps in which growth is rejected, and manifests beyond the size of a blob. */
#include "tests/unit/map/rig.h"

#include "gateway/journal/state.h"
#include "gateway/map/capacity.h"

#define KEY_BYTES      200u
#define ROWS_PER_WRITE 20u

static struct holder holder;

static int begin(void **)
{
    set_up(1, 1u << 20, &tiny_sizes);
    open_as(&holder, 1);
    return 0;
}

static int finish(void **)
{
    end(&holder, map_abort);
    tear_down();
    return 0;
}

static void crash_and_reopen(void)
{
    end(&holder, map_abort);
    open_as(&holder, 1);
}

struct rows {
    uint32_t first, end;
    uint32_t stride; /* 1 puts the keys in their order */
    enum { PUT, GET, DELETE } action;
};

static int visit_rows(struct map_txn *t, void *arg)
{
    const struct rows *r = arg;
    char text[KEY_BYTES] = {0};
    struct bytes key = bytes_of(text, sizeof text), value;
    int rc = 0;

    for (uint32_t i = r->first; i < r->end && rc == 0; i++) {
        snprintf(text, sizeof text, "%05u", i * r->stride % 10007);
        if (r->action == PUT)
            map_put(t, key, BYTES_LIT("value"));
        else if (r->action == DELETE)
            map_delete(t, key);
        else
            rc = map_get(t, key, &value);
    }
    return rc;
}

static void do_rows(struct rows all)
{
    for (struct rows some = all; some.first < all.end; some.first += ROWS_PER_WRITE) {
        some.end = some.first + ROWS_PER_WRITE;
        assert_int_equal(transact(holder.map, visit_rows, &some), 0);
    }
}

static uint32_t table_count(void)
{
    uint32_t count = 0;

    for (uint32_t level = 0; level < LSM_LEVELS; level++)
        count += holder.map->tree.levels[level].count;
    return count;
}

static void expect_few_tables(uint32_t stride)
{
    const uint32_t rows = 2000, with_usual_tables = rows * KEY_BYTES / tiny_sizes.table_bytes;

    cache->sizes.level_tables = 4;
    cache->sizes.largest_table_bytes = 16 * tiny_sizes.table_bytes;
    do_rows((struct rows){0, rows, stride, PUT});
    flush(&holder);
    assert_in_range(table_count(), 1, with_usual_tables / 3);
    crash_and_reopen();
    do_rows((struct rows){0, rows, stride, GET});
}

static void keys_in_order_end_in_large_tables(void **)
{
    expect_few_tables(1);
}

static void scattered_keys_end_in_large_tables(void **)
{
    expect_few_tables(3571);
}

#define LONG_KEY_BYTES 1000u

static int visit_long_keys(struct map_txn *t, void *arg)
{
    const struct rows *r = arg;
    char text[LONG_KEY_BYTES + 1] = "";
    struct bytes key = bytes_of(text, LONG_KEY_BYTES), value;
    int rc = 0;

    for (uint32_t i = r->first; i < r->end && rc == 0; i++) {
        snprintf(text, sizeof text, "%0*u", (int)LONG_KEY_BYTES, i * r->stride % 10007);
        if (r->action == PUT)
            map_put(t, key, BYTES_LIT("value"));
        else
            rc = map_get(t, key, &value);
    }
    return rc;
}

/* With a block for each of these keys, a table would end at 130 of them. */
static void keys_that_differ_only_at_the_end_share_large_tables(void **)
{
    const uint32_t rows = 2000;
    uint32_t most_entries = 0;

    cache->sizes.table_bytes = 64u << 10;
    cache->sizes.memtable_bytes = 64u << 10;
    cache->sizes.level1_bytes = 128u << 10;
    cache->sizes.level_tables = 1;
    cache->sizes.largest_table_bytes = 512u << 10;
    for (uint32_t first = 0; first < rows; first += ROWS_PER_WRITE)
        assert_int_equal(transact(holder.map, visit_long_keys, &(struct rows){first, first + ROWS_PER_WRITE, 3571, PUT}), 0);
    flush(&holder);
    crash_and_reopen();
    for (const struct lsm_level *level = holder.map->tree.levels; level < holder.map->tree.levels + LSM_LEVELS; level++) {
        for (uint32_t i = 0; i < level->count; i++) {
            assert_in_range(level->v[i]->index.bytes, 1, 132u << 10);
            most_entries = (uint32_t)max_u64(most_entries, level->v[i]->entries);
        }
    }
    assert_in_range(most_entries, 450, 530);
    for (uint32_t first = 0; first < rows; first += ROWS_PER_WRITE)
        assert_int_equal(transact(holder.map, visit_long_keys, &(struct rows){first, first + ROWS_PER_WRITE, 3571, GET}), 0);
}

static int admit(struct map_txn *t, void *owned_rows)
{
    return map_rejects_growth(t, *(uint64_t *)owned_rows) ? DFS_ENOSPC : 0;
}

static bool admits(uint64_t owned_rows)
{
    return transact(holder.map, admit, &owned_rows) == 0;
}

static int admit_trash(struct map_txn *t, void *owned_rows)
{
    return map_rejects_trash(t, *(uint64_t *)owned_rows) ? DFS_ENOSPC : 0;
}

static bool admits_trash(uint64_t owned_rows)
{
    return transact(holder.map, admit_trash, &owned_rows) == 0;
}

static int visit_rows_in_removal(struct map_txn *t, void *rows)
{
    map_note_removal(t);
    return visit_rows(t, rows);
}

static int put_short_key(struct map_txn *t, void *)
{
    map_put(t, BYTES_LIT("counter"), BYTES_LIT("1"));
    return 0;
}

static void growth_is_rejected_in_steps(void **)
{
    struct rows more = {640, 641, 1, PUT};
    struct lsm_buffer manifest = {0};

    do_rows((struct rows){0, 640, 1, PUT});
    flush(&holder);
    assert_int_equal(lsm_manifest_encode(&holder.map->tree, &manifest), 0);
    uint64_t used_bytes = manifest.n;
    lsm_buffer_release(&manifest);

    cache->manifest_bytes = used_bytes * 100 / 98;
    assert_true(admits(MAP_ALL_ROWS));
    cache->manifest_bytes = used_bytes * 100 / 102;
    assert_true(admits(5) && !admits(20) && admits_trash(MAP_ALL_ROWS));
    cache->manifest_bytes = used_bytes * 100 / 117;
    assert_true(admits(5) && admits_trash(5) && !admits_trash(20));
    cache->manifest_bytes = used_bytes * 100 / 127;
    assert_true(!admits(0) && admits_trash(5));
    cache->manifest_bytes = used_bytes * 100 / 152;
    assert_false(admits_trash(0));
    assert_int_equal(transact(holder.map, visit_rows_in_removal, &(struct rows){0, 1, 1, PUT}), 0);
    assert_int_equal(transact(holder.map, visit_rows, &more), DFS_ENOSPC);
    assert_int_equal(transact(holder.map, put_short_key, NULL), 0);

    crash_and_reopen();
    assert_false(admits(0));
    do_rows((struct rows){0, 640, 1, GET});
    do_rows((struct rows){0, 640, 1, DELETE});
    flush(&holder);
    assert_true(admits(MAP_ALL_ROWS));
    assert_int_equal(transact(holder.map, visit_rows, &more), 0);
}

/* Nothing reads these tables, because their keys follow all others. */
static void list_tables_up_to(uint64_t listed_bytes)
{
    struct lsm_level *last = &holder.map->tree.levels[LSM_LEVELS - 1];
    char text[MAP_KEY_MAX] = {0};
    struct lsm_table table = {.needle = {.fid = {.volume_id = 9999, .key = 1}, .bytes = 1000, .born = 1},
                              .index.bytes = 100,
                              .filter.bytes = LSM_FILTER_LINE_BYTES,
                              .blocks = 1,
                              .entries = 1,
                              .first = bytes_of(text, sizeof text),
                              .last = bytes_of(text, sizeof text)};

    while (last->listed_bytes <= listed_bytes) {
        snprintf(text, sizeof text, "z%08u", last->count);
        assert_int_equal(lsm_level_insert(last, last->count, lsm_table_copy(&table)), 0);
    }
}

/* Release 0.5.0 left such a map with a tail whose checkpoint it could not store. */
static void a_manifest_outgrows_a_blob_during_a_takeover(void **)
{
    cache->sizes.memtable_bytes = 1u << 20;
    cache->sizes.table_bytes = 4096;
    list_tables_up_to(JOURNAL_BLOB_MAX - 3 * MAP_KEY_MAX);
    do_rows((struct rows){0, 20, 1, PUT});
    flush(&holder);
    do_rows((struct rows){20, 400, 1, PUT});
    assert_true(holder.map->journal->root.manifest.bytes <= JOURNAL_BLOB_MAX);
    crash_and_reopen();
    assert_true(holder.map->journal->root.manifest.bytes > JOURNAL_BLOB_MAX);
    crash_and_reopen();
    do_rows((struct rows){0, 400, 1, GET});
    assert_true(admits(MAP_ALL_ROWS));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, finish)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(keys_in_order_end_in_large_tables),
        TEST(scattered_keys_end_in_large_tables),
        TEST(keys_that_differ_only_at_the_end_share_large_tables),
        TEST(growth_is_rejected_in_steps),
        TEST(a_manifest_outgrows_a_blob_during_a_takeover),
    };

    rig_start();
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    rig_stop();
    return failed;
}
