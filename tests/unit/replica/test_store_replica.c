/* Cases that test_replica_model.c does not reach by chance: guards, rounds, limits, damage, and files changed by others. */
#include "needle/check.h"
#include "tests/support/replica_rig.h"
#include "tests/support/volume_rig.h"
#include "tests/unit/engine/unit.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/replica/replica_view.h"

#define T(seconds) (rrig_now_ns + (seconds) * RRIG_SECOND_NS)

static struct rrig c;
static char *dir;

static int setup(void **)
{
    dir = tmpdir_new("store-copy");
    c = (struct rrig){.version = NEEDLE_V3, .guard.generation = 5};
    rrig_open(&c, dir, NEEDLE_MAP_MEMORY);
    return 0;
}

static int teardown(void **)
{
    engine_close(&c.e);
    tmpdir_free(dir);
    return 0;
}

static struct rrig_version file(uint64_t key, uint64_t second, uint32_t bytes)
{
    return (struct rrig_version){key, T(second), true, bytes, false};
}

static struct rrig_version tombstone(uint64_t key, uint64_t second)
{
    return (struct rrig_version){key, .time_ns = T(second)};
}

static int write_it(struct rrig_version v)
{
    return rrig_write(&c, v, NULL);
}

static int merge(struct rrig_version v)
{
    return rrig_merge(&c, 0, &v, 1);
}

static void agree(uint64_t second)
{
    assert_int_equal(store_replica_agree(c.e.store, VOLUME, c.guard.generation, T(second)), 0);
}

static void unmount(void)
{
    assert_int_equal(store_unmount(c.e.store, VOLUME), 0);
}

static void mount(void)
{
    assert_int_equal(store_mount(c.e.store, VOLUME), 0);
}

static bool sum_differs(void)
{
    bool differed;

    assert_int_equal(store_replica_compute_digest(c.e.store, VOLUME, NULL, NULL, &differed), 0);
    return differed;
}

static void old_generations_and_closed_times_are_rejected(void **)
{
    struct replica_version v = rrig_record(&c, tombstone(1, 9));
    uint64_t opening = rrig_facts(&c).opening;

    unmount();
    mount();
    assert_int_not_equal(rrig_facts(&c).opening, opening);
    assert_int_equal(rrig_write(&c, file(1, 1, 5), &(struct needle_write){.generation = 4}), DFS_EVERSION);
    assert_int_equal(engine_put(&c.e, fid_of(1), "x", 1), DFS_EVERSION);
    assert_int_equal(write_it(file(1, 1, 5)), 0);
    store_replica_close_async(c.e.store, VOLUME, T(3));
    assert_int_equal(write_it(file(1, 1, 5)), DFS_ESTALE);
    assert_int_equal(write_it(file(2, 3, 5)), DFS_ESTALE);
    assert_int_equal(store_replica_agree(c.e.store, VOLUME, 4, T(3)), DFS_ESTALE);
    agree(3);
    assert_int_equal(store_replica_merge(c.e.store, VOLUME, &(struct merge_terms){4, T(3), 0, false}, &v, 1), DFS_ESTALE);
    assert_int_equal(store_replica_merge(c.e.store, VOLUME, &(struct merge_terms){.generation = 5}, &v, 1), DFS_ESTALE);
    assert_true(rrig_serves(&c, file(1, 1, 5)));
}

/* The write was sent at 2 and again at 4; its first server had the version of 1 before. */
static int undo(uint64_t key, bool of_delete)
{
    return rrig_write(&c, file(key, 9, 10), &(struct needle_write){.generation = 5, .undo = {{T(2), T(4)}, 2, of_delete, T(1)}});
}

static void a_rollback_looks_through_the_rounds_of_its_write(void **)
{
    const struct rrig_version writes[] = {
        file(1, 1, 10), file(1, 2, 20),  file(1, 4, 20),
        file(2, 1, 10), tombstone(2, 2), tombstone(2, 4),
        file(3, 1, 10), file(3, 2, 20),  file(3, 3, 30), file(3, 4, 20), /* another one in between */
        file(4, 1, 10), file(4, 2, 20),  file(4, 5, 30),                 /* or behind it */
        file(5, 1, 10), tombstone(5, 3), tombstone(5, 4),
    };

    for (size_t i = 0; i < ARRAY_LEN(writes); i++)
        assert_int_not_equal(write_it(writes[i]), DFS_ESTALE);
    assert_int_equal(undo(1, false), 0);
    assert_int_equal(undo(2, true), 0);
    assert_int_equal(undo(3, false), DFS_ESTALE);
    assert_int_equal(undo(4, false), DFS_ESTALE);
    assert_int_equal(undo(5, true), DFS_ESTALE);
    assert_int_equal(undo(6, true), DFS_ESTALE);
    assert_true(rrig_serves(&c, file(1, 9, 10)) && rrig_serves(&c, file(2, 9, 10)));
}

static void a_seal_or_a_mark_does_not_stop_a_backfill(void **)
{
    const struct rrig_version two[] = {file(1, 2, 5), file(1, 1, 3 << 20)};

    store_set_size_limit(c.e.store, 1 << 20);
    assert_int_equal(rrig_merge(&c, 0, two, 2), 0);
    assert_true(rrig_serves(&c, two[1]));
    assert_int_equal(write_it(file(2, 1, 5)), DFS_EFULL);
    rrig_guard(&c, (struct replica_guard){6, .backfilling = true});
    assert_int_equal(write_it(file(2, 1, 5)), 0);
    assert_int_equal(store_mark(c.e.store, VOLUME, VOLUME_MARK_READONLY, false), 0);
    assert_int_equal(merge(file(3, 1, 5)), 0);
    assert_int_equal(rrig_merge(&c, T(1), &(struct rrig_version){.key = 3}, 1), 0);
    assert_true(rrig_serves(&c, tombstone(3, 0)));
}

static void merge_many(uint32_t count, bool live)
{
    struct rrig_version *list = calloc(count, sizeof *list);

    for (uint32_t i = 0; i < count; i++)
        list[i] = live ? file(i + 1, i + 1, 1000) : tombstone(i + 1, i + 1);
    assert_int_equal(rrig_merge(&c, 0, list, count), 0);
    free(list);
}

static void tombstones_that_memory_has_dropped_still_count(void **)
{
    struct volume *v = store_get(c.e.store, VOLUME);

    merge_many(DIGEST_RECENT_MAX + 10, false);
    assert_true(v->digest_state->recent.count < DIGEST_RECENT_MAX && sizeof *v->digest_state <= 8192);
    volume_unref(v);
    assert_int_equal(write_it(file(10, 9, 5)), DFS_ESTALE);
    assert_int_equal(merge(file(10, 9, 5)), DFS_EEXIST);
    assert_int_equal(merge(tombstone(10, 10)), DFS_EEXIST);
    assert_int_equal(merge(file(10, 11, 5)), 0);
}

static uint64_t rows_after(uint64_t second)
{
    struct replica_view view;
    uint64_t rows;

    assert_int_equal(replica_view_open(c.e.store, VOLUME, &view), 0);
    rows = view.entry_count - replica_view_entry_after(&view, T(second));
    replica_view_close(&view);
    return rows;
}

static void what_an_offline_replica_has_missed_stays(void **)
{
    merge_many(1000, false);
    agree(1000);
    rrig_guard(&c, (struct replica_guard){6, .awaits = true});
    merge_many(5000, false);
    agree(5000);
    unmount();
    mount();
    assert_int_equal(rrig_vacuum(&c), 0);
    assert_int_equal(rrig_facts(&c).forgot_ns, T(1000) - DIGEST_AWAIT_MARGIN_NS);
    assert_int_equal(rows_after(0), 4300);
    assert_int_equal(rows_after(1000), 4000);
    assert_in_range(rows_after(4900), 100, 150);
    rrig_guard(&c, (struct replica_guard){.generation = 7});
    assert_int_equal(rrig_vacuum(&c), 0);
    assert_int_equal(rows_after(0), 0);
}

static void vacuum_yields_to_backfills_readers_and_a_new_set(void **)
{
    struct replica_view view;

    assert_int_equal(merge(tombstone(1, 1)), 0);
    rrig_guard(&c, (struct replica_guard){6, .backfilling = true});
    assert_int_equal(rrig_vacuum(&c), DFS_EBUSY);
    rrig_guard(&c, (struct replica_guard){0});
    assert_int_equal(store_vacuum_compact(c.e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    rrig_guard(&c, (struct replica_guard){.generation = 7});
    assert_int_equal(store_vacuum_commit(c.e.store, VOLUME, 0, NULL), DFS_EBUSY);
    assert_int_equal(store_vacuum_compact(c.e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    assert_int_equal(replica_view_open(c.e.store, VOLUME, &view), 0);
    assert_int_equal(store_vacuum_commit(c.e.store, VOLUME, 0, NULL), DFS_EBUSY);
    replica_view_hold(&view, 3600000);
    replica_view_close(&view);
    assert_int_equal(rrig_vacuum(&c), DFS_EBUSY);
    assert_int_equal(rrig_tombstone(&c, 1, 0), T(1));
}

static void an_intact_record_replaces_a_damaged_one_and_never_the_reverse(void **)
{
    static const uint64_t places[] = {8, 16, 50, 121, 125}; /* key, length of the data, data, checksum, time */
    struct replica_version bad = rrig_record(&c, file(1, 1, 100));
    const struct merge_terms terms = {.generation = 5};

    ((char *)bad.record.p)[50] ^= 1;
    assert_int_equal(store_replica_merge(c.e.store, VOLUME, &terms, &bad, 1), 0);
    assert_int_equal(bad.rc, DFS_ECORRUPT);
    bad.as_it_is = true;
    assert_int_equal(store_replica_merge(c.e.store, VOLUME, &terms, &bad, 1), 0);
    assert_int_equal(bad.rc, 0);
    for (size_t i = 0; i < ARRAY_LEN(places); i++) {
        vrig_overwrite(dir, "3.dat", SUPERBLOCK_BYTES + i * bad.record.n + places[i], "\xff", 1);
        assert_int_equal(merge(file(1, 1, 100)), 0);
        assert_false(sum_differs());
        assert_int_equal(rrig_facts(&c).digest, rrig_hash(&c, file(1, 1, 100)));
    }
    assert_int_equal(store_replica_merge(c.e.store, VOLUME, &terms, &bad, 1), 0);
    assert_int_equal(bad.rc, DFS_EEXIST);
    assert_true(rrig_serves(&c, file(1, 1, 100)));
    free((void *)bad.record.p);
}

static void a_time_that_cannot_be_neither_wins_nor_sets_the_clock(void **)
{
    const uint64_t far_s = 4000000000;

    assert_int_equal(write_it(file(1, 1, 5)), 0);
    assert_int_equal(merge(file(1, far_s, 6)), DFS_EEXIST);
    assert_int_equal(merge(tombstone(1, far_s)), DFS_EEXIST);
    assert_int_equal(merge(file(2, far_s, 6)), 0);
    assert_int_equal(merge(file(2, far_s, 6)), DFS_EEXIST);
    assert_false(sum_differs());
    assert_int_equal(rrig_facts(&c).newest_ns, T(1));
    assert_int_equal(write_it(tombstone(2, 2)), 0);
}

static void a_digest_state_does_not_outlive_its_files(void **)
{
    for (uint64_t i = 0; i < 5; i++) {
        assert_int_equal(write_it(file(1, 10 * i + 1, 100)), 0);
        assert_int_equal(write_it(file(2, 10 * i + 2, 0)), 0);
        agree(10 * i + 3);
        unmount();
        if (i == 0) /* as an older program writes it */
            vrig_truncate(dir, "3.ckp", 64);
        if (i == 1)
            vrig_overwrite(dir, "3.ckp", 2000, "x", 1);
        if (i == 2) /* equal rows, another time */
            vrig_overwrite(dir, "3.dat", vrig_file_bytes(dir, "3.dat") - 5, "x", 1);
        if (i >= 3)
            vrig_truncate(dir, "3.idx", vrig_file_bytes(dir, "3.idx") - idx_row_bytes(c.o.offset_width));
        if (i == 4) /* a backup of both */
            vrig_truncate(dir, "3.dat", vrig_file_bytes(dir, "3.dat") - NEEDLE_TOMBSTONE_MAX);
        mount();
        assert_false(rrig_facts(&c).summed);
        assert_int_equal(rrig_facts(&c).agreed_ns, 0);
        assert_false(sum_differs());
        unmount();
        mount();
        assert_true(rrig_facts(&c).summed);
    }
}

/* In front of where the sum has come to and behind it; a second sum overtakes the first. */
static int write_meanwhile(void *arg, uint64_t bytes)
{
    uint64_t n = ++*(uint64_t *)arg;

    assert_true(bytes > 0);
    assert_int_equal(write_it(file(n, 5000, 7)), 0);
    assert_int_equal(write_it(file(3000, 5000 + n, 7)), 0);
    assert_int_equal(write_it(tombstone(3000 - n, 5000)), 0);
    assert_int_equal(write_it(file(4000 + n, 5000, 7)), 0);
    assert_false(n == 2 && sum_differs());
    return 0;
}

static void a_sum_is_right_while_writes_go_on(void **)
{
    uint64_t calls = 0;
    bool differed;

    merge_many(3000, true);
    unmount();
    vrig_truncate(dir, "3.ckp", 64);
    mount();
    assert_int_equal(store_replica_close(c.e.store, VOLUME, T(4000), &calls), DFS_ENOTFOUND);
    assert_int_equal(store_replica_compute_digest(c.e.store, VOLUME, write_meanwhile, &calls, &differed), 0);
    assert_true(calls >= 3 && !differed);
    assert_false(sum_differs());
    vrig_overwrite(dir, "3.dat", SUPERBLOCK_BYTES + 100 * needle_record_bytes(NEEDLE_V3, 1005), "x", 1);
    assert_true(sum_differs());
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(old_generations_and_closed_times_are_rejected),
        TEST(a_rollback_looks_through_the_rounds_of_its_write),
        TEST(a_seal_or_a_mark_does_not_stop_a_backfill),
        TEST(tombstones_that_memory_has_dropped_still_count),
        TEST(what_an_offline_replica_has_missed_stays),
        TEST(vacuum_yields_to_backfills_readers_and_a_new_set),
        TEST(an_intact_record_replaces_a_damaged_one_and_never_the_reverse),
        TEST(a_time_that_cannot_be_neither_wins_nor_sets_the_clock),
        TEST(a_digest_state_does_not_outlive_its_files),
        TEST(a_sum_is_right_while_writes_go_on),
    };

    (void)rrig_init();
    vrig_without_flushes();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
