/* Tests what power cuts, failing calls and corruption leave of dfs.sets, and of a replica that is being quarantined. */
#include "volume/sets/set_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "needle/err.h"
#include "tests/support/engine.h"
#include "tests/support/fault.h"
#include "tests/support/simdisk.h"
#include "tests/support/tmpdir.h"
#include "volume/engine/store_quarantine.h"

#define STEP_BYTES 3000u
#define VERSIONS 4u
#define SEEDS 4u

static char *root;

static const char *new_path(char out[PATH_MAX])
{
    static unsigned count;
    snprintf(out, PATH_MAX, "%s/%u", root, count++);
    return out;
}

static const char *new_dir(char out[PATH_MAX])
{
    assert_int_equal(disk_mkdir(new_path(out)), 0);
    return out;
}

static int write_version(struct set_file *f, size_t version)
{
    char body[VERSIONS * STEP_BYTES];
    engine_fill(body, version * STEP_BYTES, version);
    return set_file_write(f, bytes_of(body, version * STEP_BYTES));
}

/* As a start does; 0 = none. */
static size_t read_version(struct set_file *f, const char *dir)
{
    char want[VERSIONS * STEP_BYTES], *body;
    size_t n;
    *f = (struct set_file){.dir = dir};
    if (set_file_read(f, &body, &n) != 0)
        return 0;
    assert_in_range(n, STEP_BYTES, sizeof want);
    engine_fill(want, n, n / STEP_BYTES);
    assert_memory_equal(body, want, n);
    free(body);
    return n / STEP_BYTES;
}

/* Cuts the power at that step of two more versions; `into` is one of the outcomes.  False: there was no such step. */
static bool cut_power(const char *dir, uint64_t step, char into[PATH_MAX])
{
    struct set_file f;
    size_t had = read_version(&f, dir), last = had + 2;
    struct simdisk *sim = simdisk_new(dir);
    simdisk_activate(sim);
    simdisk_crash_after(sim, step);
    while (had < last && write_version(&f, had + 1) == 0)
        had++;
    simdisk_activate(NULL);
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        simdisk_crash(sim, step * SEEDS + seed, seed == 0 ? SIMDISK_DROP_ALL : SIMDISK_RANDOM, new_path(into));
        assert_in_range(read_version(&f, into), had, had + 1);
    }
    simdisk_free(sim);
    return had < last;
}

static void test_two_power_cuts_in_a_row(void **)
{
    char dir[PATH_MAX], once[PATH_MAX], twice[PATH_MAX];
    uint64_t step = 1;
    for (; cut_power(new_dir(dir), step, once); step++)
        (void)cut_power(once, 1 + step % 3, twice);
    assert_true(step > 10);
}

static void test_failing_writes_spare_the_intact_file(void **)
{
    char dir[PATH_MAX];
    struct set_file f;
    for (uint64_t n = 1; n <= 4; n++) {
        assert_int_equal(read_version(&f, new_dir(dir)), 0);
        assert_int_equal(write_version(&f, 1), 0);
        fault_install(NULL);
        fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE), .first = n, .every = 1, .err = EIO, .tear = true, .tear_bytes = 9});
        assert_int_equal(write_version(&f, 2), DFS_EIO);
        assert_int_equal(write_version(&f, 3), DFS_EIO);
        fault_remove();
        assert_in_range(read_version(&f, dir), 1, 2);
    }
}

static void test_damage_to_one_file_loses_nothing(void **)
{
    char dir[PATH_MAX], path[2 * PATH_MAX];
    struct set_file f = {.dir = new_dir(dir)};
    int fd;
    for (uint64_t i = 0; i < 2 * (SET_FILE_HEAD_BYTES + 2); i++) {
        uint8_t byte;
        assert_int_equal(write_version(&f, 1 + i % 2), 0);
        snprintf(path, sizeof path, "%s/" SET_FILE_NAME "%s", dir, i % 2 == 0 ? "" : ".2");
        assert_int_equal(disk_open(path, O_RDWR, &fd), 0);
        assert_int_equal(disk_read(fd, &byte, 1, i / 2, NULL), 0);
        byte ^= 0x80;
        assert_int_equal(disk_write(fd, &byte, 1, i / 2), 0);
        disk_close(&fd);
        assert_int_equal(read_version(&f, dir), 1 + i % 2);
        assert_true(f.uneven);
    }
}

static const struct fid kept = {.volume_id = 7, .key = 1, .cookie = 2};

static void open_engine(struct engine *e, const char *dir)
{
    struct store_options o;
    engine_options(&o, dir);
    engine_open(e, &o, 1);
}

static void expect_whole_or_quarantined(const char *dir, bool must_be_quarantined)
{
    struct engine e;
    struct quarantined *v;
    uint32_t count;
    open_engine(&e, dir);
    assert_int_equal(store_quarantine_leftovers(e.store, 7), 0);
    assert_int_equal(store_list_quarantined(e.store, &v, &count), 0);
    assert_true(count > 0 || !must_be_quarantined);
    assert_int_equal(engine_check(&e, kept, "data", 4), count > 0 ? DFS_ENOVOLUME : 0);
    assert_int_equal(engine_allocate(&e, 7), count > 0 ? 0 : DFS_EEXIST);
    free(v);
    engine_close(&e);
}

static void test_power_cuts_while_a_replica_is_quarantined(void **)
{
    char dir[PATH_MAX], into[PATH_MAX];
    for (uint64_t step = 1, cut = 1; cut != 0; step++) {
        struct simdisk *sim = simdisk_new(new_dir(dir));
        struct engine e;
        simdisk_activate(sim);
        open_engine(&e, dir);
        assert_int_equal(engine_allocate(&e, 7), 0);
        assert_int_equal(engine_put(&e, kept, "data", 4), 0);
        simdisk_crash_after(sim, step);
        int rc = store_quarantine(e.store, 7);
        cut = simdisk_dead(sim);
        simdisk_crash(sim, step, SIMDISK_RANDOM, new_path(into));
        engine_close(&e);
        simdisk_free(sim);
        assert_true(cut != 0 || rc == 0);
        expect_whole_or_quarantined(into, rc == 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_two_power_cuts_in_a_row),
        cmocka_unit_test(test_failing_writes_spare_the_intact_file),
        cmocka_unit_test(test_damage_to_one_file_loses_nothing),
        cmocka_unit_test(test_power_cuts_while_a_replica_is_quarantined),
    };

    root = tmpdir_new("set_file");
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    tmpdir_free(root);
    return failed;
}
