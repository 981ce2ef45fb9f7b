/* What -writeCache auto decides, on machines that are made of files; and that the engine tells it what happens. */
#include "needle/check.h"
#include "tests/unit/engine/unit.h"
#include "volume/engine/cache/write_cache.h"
#include "volume/engine/core/store_internal.h"

#define MB ((uint64_t)1 << 20)
#define BURST (WRITE_CACHE_BURST_BYTES / MB)
#define FAR_MS ((uint64_t)1 << 44) /* the time that a test takes changes nothing after a call with this */
#define ROOMY "MemTotal: 33554432 kB\nMemFree: 8388608 kB\nMemAvailable: 16777216 kB\n"
#define IN_USE "MemFree: 200000 kB\nMemAvailable: 16777216 kB\n"

static void set_file(const struct fixture *f, const char *name, const char *text)
{
    char *path = tmpdir_path(f->dir, name);

    for (char *slash = path + strlen(f->dir); (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        *slash = '\0';
        assert_int_equal(disk_mkdir(path), 0);
    }
    assert_int_equal(disk_replace_file(path, text, strlen(text)), 0);
    free(path);
}

static int setup(void **state)
{
    *state = fixture_new("write-cache", MB);
    set_file(*state, "proc/meminfo", ROOMY);
    fixture_open(*state, 1);
    return 0;
}

/* Files of a MB. */
struct load {
    uint64_t pause_ms;
    uint64_t read_each, read_after; /* every n-th is read ten times, so many writes later; 0: none is */
    uint64_t readers_until;         /* 0: they stay */
    enum write_cache_kind kind;
    uint64_t fill_us; /* what caching one costs */
    bool seeks;
};

/* How many of the last 1,000 of 4,000 go through the cache. */
static uint64_t cached(const struct fixture *f, struct load l)
{
    struct write_cache *c = calloc(1, sizeof *c);
    uint64_t count = 0;

    write_cache_init(c, f->dir, 1);
    for (uint64_t key = 1; key <= 4000; key++) {
        bool takes = write_cache_takes(c, MB, l.kind, l.seeks, key * l.pause_ms);
        bool reads = l.read_each != 0 && key % l.read_each == 0 && (l.readers_until == 0 || key < l.readers_until);

        assert_true(takes || key > (l.fill_us == 0 ? BURST : FILL_BUDGET_FIRST_BYTES / MB) || l.kind == CACHE_FROM_PEER);
        if (takes)
            write_cache_filled(c, MB, 1000 * l.fill_us, key * l.pause_ms);
        write_cache_watch(c, VOLUME, key, l.kind);
        for (int i = 0; reads && i < 10; i++)
            write_cache_asked(c, VOLUME, key - l.read_after, MB);
        count += takes && key > 3000;
    }
    write_cache_release(c);
    free(c);
    return count;
}

static void only_a_heavy_load_on_memory_in_use_goes_past(void **state)
{
    assert_int_equal(cached(*state, (struct load){.pause_ms = 2}), 1000);
    set_file(*state, "proc/meminfo", IN_USE);
    assert_int_equal(cached(*state, (struct load){.pause_ms = 100}), 1000);
    assert_int_equal(cached(*state, (struct load){.pause_ms = 2}), 0);
}

static void some_records_need_credit_while_memory_is_unused(void **state)
{
    assert_int_equal(cached(*state, (struct load){.pause_ms = 2, .kind = CACHE_S3}), 0);
    assert_int_equal(cached(*state, (struct load){.pause_ms = 100, .kind = CACHE_S3}), 1000);
    assert_int_equal(cached(*state, (struct load){.pause_ms = 2, .read_each = 3, .read_after = 1000, .kind = CACHE_S3}), 1000);
}

static void limit_cpu(const struct fixture *f, const char *quota)
{
    set_file(f, "proc/self/cgroup", "0::/\n");
    set_file(f, "sys/fs/cgroup/cpu.max", quota);
}

/* With one CPU, the budget is 62 us in each ms. */
static void costly_pages_send_a_heavy_load_past(void **state)
{
    limit_cpu(*state, "100000 100000\n");
    for (enum write_cache_kind kind = 0; kind < CACHE_FROM_PEER; kind++) {
        struct load l = {.pause_ms = 3, .read_each = 1, .kind = kind, .fill_us = 150};

        assert_int_equal(cached(*state, l), 1000);
        l.fill_us = 2000;
        assert_in_range(cached(*state, l), 0, 40);
        l.seeks = true;
        assert_true((cached(*state, l) == 1000) == (kind == CACHE_BLOB));
        assert_int_equal(cached(*state, (struct load){.pause_ms = 100, .kind = kind, .fill_us = 1000000}), 1000);
    }
}

static void a_limit_on_cpu_time_limits_the_budget(void **state)
{
    struct load l = {.pause_ms = 20, .fill_us = 1000};

    limit_cpu(*state, "100000 100000\n");
    assert_int_equal(cached(*state, l), 1000);
    limit_cpu(*state, "10000 100000\n");
    assert_in_range(cached(*state, l), 100, 200);
}

/* It is charged far more than it can hold, as for writes that must use the cache. */
static void spend_budget(struct write_cache *c, uint64_t now_ms)
{
    write_cache_filled(c, 1000000 * MB, UINT64_MAX, now_ms);
}

static void the_budget_returns_after_a_pause(void **state)
{
    const struct fixture *f = *state;
    struct write_cache *c = calloc(1, sizeof *c);

    limit_cpu(f, "100000 100000\n");
    write_cache_init(c, f->dir, 1);
    spend_budget(c, 0);
    assert_false(write_cache_takes(c, MB, CACHE_BLOB, false, 0));
    assert_false(write_cache_takes(c, MB, CACHE_BLOB, false, FILL_BUDGET_PAUSE_MS - 1));
    assert_true(write_cache_takes(c, MB, CACHE_BLOB, false, FILL_BUDGET_PAUSE_MS));
    write_cache_release(c);
    free(c);
}

static void some_records_need_readers_even_under_a_light_load(void **state)
{
    struct load l = {.pause_ms = 100, .kind = CACHE_FROM_PEER};

    assert_int_equal(cached(*state, l), 0);
    l.read_each = 3;
    assert_int_equal(cached(*state, l), 1000);
    l.readers_until = 1900;
    assert_int_equal(cached(*state, l), 0);
}

/* No time passes, so the kernel's figures are read only once. A quarter of the available memory stays free. */
static void a_burst_takes_no_more_than_the_unused_memory(void **state)
{
    set_file(*state, "proc/meminfo", "MemFree: 4608000 kB\nMemAvailable: 5120000 kB\n");
    assert_int_equal(cached(*state, (struct load){0}), 4500 - 5000 / 4 - 3000);
    set_file(*state, "proc/meminfo", ROOMY);
    set_file(*state, "proc/self/cgroup", "0::/\n");
    set_file(*state, "sys/fs/cgroup/memory.max", "4404019200\n");
    assert_int_equal(cached(*state, (struct load){0}), 4200 - 4200 / 4 - 3000);
}

static void readers_bring_the_cache_back(void **state)
{
    struct load l = {.pause_ms = 2, .read_each = 3, .read_after = 1000};

    set_file(*state, "proc/meminfo", IN_USE);
    assert_int_equal(cached(*state, l), 1000);
    l.readers_until = 1900;
    assert_in_range(cached(*state, l), 0, 1);
    l.readers_until = 0;
    l.read_each = 100;
    assert_in_range(cached(*state, l), 0, 50);
    l.read_each = 1;
    set_file(*state, "proc/meminfo", "MemFree: 10000 kB\nMemAvailable: 1000000 kB\n"); /* they come too late for that */
    assert_in_range(cached(*state, l), 0, 1);
}

static void expect_room(const struct fixture *f, uint64_t free_bytes, uint64_t available_bytes)
{
    assert_int_equal(memory_room(f->dir).free_bytes, free_bytes);
    assert_int_equal(memory_room(f->dir).available_bytes, available_bytes);
}

static void control_groups_limit_memory(void **state)
{
    const struct fixture *f = *state;

    set_file(f, "proc/self/cgroup", "4:memory:/not/here\n0::/a.slice/dfs.service\n");
    set_file(f, "sys/fs/cgroup/a.slice/dfs.service/memory.max", "max\n");
    expect_room(f, 8192 * MB, 16384 * MB);
    set_file(f, "sys/fs/cgroup/a.slice/memory.high", "5000\n");
    set_file(f, "sys/fs/cgroup/a.slice/memory.current", "1000\n");
    expect_room(f, 4000, 5000);
    set_file(f, "sys/fs/cgroup/memory/memory.limit_in_bytes", "3000\n");
    set_file(f, "sys/fs/cgroup/memory/memory.usage_in_bytes", "3100\n");
    expect_room(f, 0, 3000);
    set_file(f, "proc/meminfo", "");
    expect_room(f, 0, 0);
}

static bool put_goes_direct(struct fixture *f, uint64_t key)
{
    const struct disk_location *loc = f->e.store->locations[0];
    uint64_t before = atomic_load(&loc->direct_bytes);

    assert_int_equal(engine_put(&f->e, fid_of(key), f->data, MB), 0);
    return atomic_load(&loc->direct_bytes) > before;
}

static void the_engine_follows_its_readers(void **state)
{
    struct fixture *f = *state;
    struct write_cache *c;

    c = &f->e.store->shared.write_cache;
    c->root = f->dir;
    set_file(f, "proc/meminfo", IN_USE);
    assert_false(put_goes_direct(f, 1));
    if (disk_direct_block(volume_gen_peek(store_find(f->e.store, VOLUME))->fd, &(uint32_t){0}) != 0)
        skip(); /* temporary files are in memory here */
    /* All credit is spent in a far future, so that the time which this test takes earns none. */
    assert_true(write_cache_takes(c, WRITE_CACHE_BURST_BYTES, CACHE_BLOB, false, FAR_MS));
    assert_true(put_goes_direct(f, 2));
    assert_true(put_goes_direct(f, 3));
    assert_int_equal(engine_check(&f->e, fid_of(2), f->data, MB), 0);
    assert_false(put_goes_direct(f, 4));
}

static bool replica_write_goes_direct(struct fixture *f, uint64_t key)
{
    const struct disk_location *loc = f->e.store->locations[0];
    uint64_t before = atomic_load(&loc->direct_bytes);
    struct engine_op put = {.kind = ENGINE_PUT, .fid = fid_of(key), .data = f->data, .n = MB, .write.privileged = true};

    engine_start(&f->e, 0, &put);
    assert_int_equal(engine_wait(&put), 0);
    engine_release(&put);
    return atomic_load(&loc->direct_bytes) > before;
}

static void a_peer_caches_the_data_of_gateways_only_for_readers(void **state)
{
    struct fixture *f = *state;
    struct volume *v = store_find(f->e.store, VOLUME);
    struct engine_op get = {.kind = ENGINE_GET, .fid = fid_of(5), .read.range.bytes = MB};

    if (disk_direct_block(volume_gen_peek(v)->fd, &(uint32_t){0}) != 0)
        skip(); /* temporary files are in memory here */
    assert_false(replica_write_goes_direct(f, 1));
    volume_set_role(v, COLLECTION_S3);
    assert_false(put_goes_direct(f, 2));
    for (uint64_t key = 1; key <= 2; key++) /* reads of other kinds do not count */
        assert_int_equal(engine_check(&f->e, fid_of(key), f->data, MB), 0);
    assert_true(replica_write_goes_direct(f, 3));
    assert_int_equal(engine_check(&f->e, fid_of(3), f->data, MB), 0);
    volume_set_role(v, COLLECTION_FS);
    assert_false(put_goes_direct(f, 4));
    for (uint64_t key = 10; key < 14; key++) /* they spend what that read has earned */
        assert_false(replica_write_goes_direct(f, key));
    assert_true(replica_write_goes_direct(f, 5));
    engine_start(&f->e, 0, &get);
    assert_int_equal(engine_wait(&get), 0);
    engine_release(&get);
    assert_false(replica_write_goes_direct(f, 6));
}

static void each_kind_has_its_own_credit(void **state)
{
    struct fixture *f = *state;
    struct volume *v = store_find(f->e.store, VOLUME);
    struct write_cache *c = &f->e.store->shared.write_cache;

    if (disk_direct_block(volume_gen_peek(v)->fd, &(uint32_t){0}) != 0)
        skip(); /* temporary files are in memory here */
    c->root = f->dir;
    assert_true(write_cache_takes(c, WRITE_CACHE_BURST_BYTES, CACHE_FS, false, FAR_MS));
    volume_set_role(v, COLLECTION_FS);
    assert_true(put_goes_direct(f, 2));
    volume_set_role(v, COLLECTION_USER);
    assert_false(put_goes_direct(f, 3));

    volume_set_role(v, COLLECTION_S3); /* its readers earn none for file systems */
    assert_false(put_goes_direct(f, 4));
    assert_int_equal(engine_check(&f->e, fid_of(4), f->data, MB), 0);
    volume_set_role(v, COLLECTION_FS);
    assert_true(put_goes_direct(f, 5));
}

static void the_engine_keeps_to_the_budget(void **state)
{
    static const enum collection_role roles[] = {COLLECTION_USER, COLLECTION_S3, COLLECTION_FS};
    struct fixture *f = *state;
    struct volume *v = store_find(f->e.store, VOLUME);
    struct write_cache *c = &f->e.store->shared.write_cache;

    if (disk_direct_block(volume_gen_peek(v)->fd, &(uint32_t){0}) != 0)
        skip(); /* temporary files are in memory here */
    assert_false(put_goes_direct(f, 1));
    assert_true(c->budget.debt_at_ms > 0 && c->budget.debt_ns > 0); /* a MB cannot be copied in no time */
    spend_budget(c, FAR_MS);
    assert_false(write_cache_takes(c, MB, CACHE_BLOB, false, FAR_MS));
    for (size_t i = 0; i < ARRAY_LEN(roles); i++) {
        volume_set_role(v, roles[i]);
        assert_true(put_goes_direct(f, 2 + i));
    }
}

/* ---- cold reads ---- */

#define LATER_MS ((uint64_t)WRITE_CACHE_RECENT_MS)

/* Consecutive ids are in consecutive sets. */
static bool read_bypasses(struct fixture *f, uint64_t id, uint64_t now_ms)
{
    uint64_t hash = id % WRITE_CACHE_SETS * (UINT64_MAX / WRITE_CACHE_SETS + 1) + (id / WRITE_CACHE_SETS << 33);

    return !write_cache_takes_read(&f->e.store->shared.write_cache, hash, MB, false, now_ms);
}

static void only_the_first_of_many_readers_bypasses_the_cache(void **state)
{
    assert_true(read_bypasses(*state, 1, 0));
    for (uint64_t i = 0; i < 100; i++)
        assert_false(read_bypasses(*state, 1, 1000 * LATER_MS + i));
    assert_true(read_bypasses(*state, 1, 1002 * LATER_MS)); /* it has been evicted */
}

static void a_second_read_earns_a_little_for_a_while(void **state)
{
    assert_true(read_bypasses(*state, 1, 0));
    assert_false(read_bypasses(*state, 1, 0));
    for (uint64_t i = 0; i < WRITE_CACHE_REREAD_EARNS; i++)
        assert_false(read_bypasses(*state, 100 + i, 1));
    assert_true(read_bypasses(*state, 2, 1));
    assert_false(read_bypasses(*state, 2, 1));
    assert_true(read_bypasses(*state, 3, 1 + LATER_MS));
}

static void beyond_the_budget_only_a_fourth_read_loads(void **state)
{
    struct fixture *f = *state;
    struct write_cache *c = &f->e.store->shared.write_cache;

    spend_budget(c, 0);
    for (int i = 0; i < 3; i++)
        assert_true(read_bypasses(f, 1, 0));
    assert_false(read_bypasses(f, 1, 0));
    assert_false(read_bypasses(f, 1, 0));
    assert_true(read_bypasses(f, 2, 0)); /* in spite of the credit */
    assert_true(write_cache_takes_read(c, 3, MB, true, 0));
    assert_false(read_bypasses(f, 2, FAR_MS));
}

static void records_of_one_set_do_not_displace_each_other(void **state)
{
    for (uint64_t i = 0; i < WRITE_CACHE_WAYS; i++)
        assert_true(read_bypasses(*state, 1 + i * WRITE_CACHE_SETS, 0));
    for (uint64_t i = 0; i < WRITE_CACHE_WAYS; i++)
        assert_false(read_bypasses(*state, 1 + i * WRITE_CACHE_SETS, i * LATER_MS));
}

static void a_long_scan_is_never_cached(void **state)
{
    for (int round = 0; round < 2; round++)
        for (uint64_t id = 1; id <= (uint64_t)2 * WRITE_CACHE_SETS * WRITE_CACHE_WAYS; id++)
            assert_true(read_bypasses(*state, id, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_a_heavy_load_on_memory_in_use_goes_past, setup, fixture_free),
        cmocka_unit_test_setup_teardown(some_records_need_credit_while_memory_is_unused, setup, fixture_free),
        cmocka_unit_test_setup_teardown(costly_pages_send_a_heavy_load_past, setup, fixture_free),
        cmocka_unit_test_setup_teardown(a_limit_on_cpu_time_limits_the_budget, setup, fixture_free),
        cmocka_unit_test_setup_teardown(the_budget_returns_after_a_pause, setup, fixture_free),
        cmocka_unit_test_setup_teardown(some_records_need_readers_even_under_a_light_load, setup, fixture_free),
        cmocka_unit_test_setup_teardown(a_burst_takes_no_more_than_the_unused_memory, setup, fixture_free),
        cmocka_unit_test_setup_teardown(readers_bring_the_cache_back, setup, fixture_free),
        cmocka_unit_test_setup_teardown(control_groups_limit_memory, setup, fixture_free),
        cmocka_unit_test_setup_teardown(the_engine_follows_its_readers, setup, fixture_free),
        cmocka_unit_test_setup_teardown(a_peer_caches_the_data_of_gateways_only_for_readers, setup, fixture_free),
        cmocka_unit_test_setup_teardown(each_kind_has_its_own_credit, setup, fixture_free),
        cmocka_unit_test_setup_teardown(the_engine_keeps_to_the_budget, setup, fixture_free),
        cmocka_unit_test_setup_teardown(only_the_first_of_many_readers_bypasses_the_cache, setup, fixture_free),
        cmocka_unit_test_setup_teardown(a_second_read_earns_a_little_for_a_while, setup, fixture_free),
        cmocka_unit_test_setup_teardown(beyond_the_budget_only_a_fourth_read_loads, setup, fixture_free),
        cmocka_unit_test_setup_teardown(records_of_one_set_do_not_displace_each_other, setup, fixture_free),
        cmocka_unit_test_setup_teardown(a_long_scan_is_never_cached, setup, fixture_free),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
