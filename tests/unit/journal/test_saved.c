/* The journals that a backup saves: rolling a root back to a pin, and the file format. */
#include "tests/unit/bench/unit.h"

#include "cli/backup/saved.h"
#include "needle/crc.h"
#include "needle/err.h"

static void add_dead(struct journal_root *root, uint64_t key, uint64_t born, uint64_t died)
{
    struct dead_run run = {.first = {.volume_id = 1, .key = key}, .count = 1, .bytes = 100, .born = born, .died = died};

    assert_int_equal(dead_runs_add(&root->dead, &run), 0);
}

/* At checkpoint 9, with pins of the checkpoints 3, 5 and 7, and a range. */
static struct journal_root busy_root(void)
{
    struct journal_root root = {.id = 7, .name = "vm", .checkpoint = 9, .manifest.fid = {.volume_id = 1, .key = 9}, .range_count = 1};

    root.ranges = calloc(1, sizeof *root.ranges);
    root.pins = (struct journal_pins){calloc(3, sizeof *root.pins.v), 3};
    assert_non_null(root.ranges);
    assert_non_null(root.pins.v);
    for (uint64_t i = 0, c = 3; i < 3; i++, c += 2)
        root.pins.v[i] = (struct journal_pin){
            .name = {(char)('a' + i)}, .checkpoint = c, .manifest.fid = {.volume_id = 1, .key = c}, .size_bytes = c << 20};
    return root;
}

static void a_root_returns_to_its_pin(void **)
{
    struct journal_root root = busy_root();

    add_dead(&root, 100, 2, 5); /* only the older pin uses it */
    add_dead(&root, 200, 5, 6); /* in use again, as is the next */
    add_dead(&root, 300, 1, 9);
    add_dead(&root, 400, 6, 8); /* newer than the pin */
    root_roll_back(&root, &root.pins.v[1]);

    assert_int_equal(root.checkpoint, 5);
    assert_int_equal(root.manifest.fid.key, 5);
    assert_int_equal(root.usage.size_bytes, 5 << 20);
    assert_int_equal(root.range_count, 0);
    assert_int_equal(root.pins.count, 2);
    assert_int_equal(root.dead.count, 2);
    assert_int_equal(root.dead.v[0].first.key, 100);
    assert_true(journal_pins_keep(&root.pins, &root.dead.v[0]));
    assert_int_equal(root.dead.v[1].first.key, 400);
    assert_int_equal(root.dead.v[1].died, 0); /* the restored journal will have a checkpoint 6 of its own */
    journal_root_release(&root);
}

static struct bytes encoded(uint32_t dead_runs, struct rate_limit limit)
{
    struct saved_journals saved = {.collection = "dfs-log"};
    struct journal_root root = busy_root();
    struct bytes file;

    for (uint32_t i = 0; i < dead_runs; i++)
        add_dead(&root, 100 + i, 2, 4);
    root_roll_back(&root, &root.pins.v[1]);
    root.limit = limit;
    assert_int_equal(saved_journals_add(&saved, &root), 0);
    assert_int_equal(saved_journals_encode(&saved, &file), 0);
    saved_journals_release(&saved);
    return file;
}

static void several_dead_lists_are_kept(void **)
{
    struct bytes file = encoded(DEAD_LIST_RUNS_MAX + 1, (struct rate_limit){0});
    struct saved_journals saved;

    assert_int_equal(saved_journals_decode(file, &saved), 0);
    assert_string_equal(saved.collection, "dfs-log");
    const struct journal_root *root = saved_journals_find(&saved, 7);
    assert_non_null(root);
    assert_int_equal(root->pins.count, 2);
    assert_int_equal(root->dead.count, DEAD_LIST_RUNS_MAX + 1);
    assert_int_equal(root->dead.v[DEAD_LIST_RUNS_MAX].first.key, 100 + DEAD_LIST_RUNS_MAX);
    saved_journals_release(&saved);
    free((void *)(uintptr_t)file.p);
}

static void a_limit_is_saved(void **)
{
    for (uint64_t iops = 0; iops <= 1; iops++) {
        struct bytes file = encoded(2, (struct rate_limit){.iops = iops});
        struct saved_journals saved;

        assert_int_equal(be32_get(file.p + 8), 2);
        assert_int_equal(saved_journals_decode(file, &saved), 0);
        assert_int_equal(saved.roots[0].limit.iops, iops);
        saved_journals_release(&saved);
        free((void *)(uintptr_t)file.p);
    }
}

static void reject_all_damage(struct bytes file)
{
    char *p = (char *)(uintptr_t)file.p;
    struct saved_journals saved;

    for (size_t i = 0; i < file.n; i++) {
        p[i] ^= 1;
        assert_int_equal(saved_journals_decode(file, &saved), DFS_ECORRUPT);
        p[i] ^= 1;
    }
    for (size_t n = file.n - 1; n >= 4; n--) { /* truncated, with a valid checksum */
        be32_put(p + n - 4, crc32c(0, p, n - 4));
        assert_int_equal(saved_journals_decode(bytes_of(p, n), &saved), DFS_ECORRUPT);
    }
    free(p);
}

static void damage_is_rejected(void **)
{
    reject_all_damage(encoded(2, (struct rate_limit){0}));
    reject_all_damage(encoded(2, (struct rate_limit){1, 2}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_root_returns_to_its_pin),
        cmocka_unit_test(several_dead_lists_are_kept),
        cmocka_unit_test(a_limit_is_saved),
        cmocka_unit_test(damage_is_rejected),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
