/* Tests a failed flush and the restart after it. Data that is only in the page cache must not be taken for data on disk. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "tests/support/engine.h"
#include "tests/support/fault.h"
#include "tests/support/simdisk.h"
#include "tests/support/tmpdir.h"
#include "volume/engine/core/volume.h"

#define VOLUME 3u
#define KEYS 40u
#define WAIT_MS 20000

struct fixture {
    char *base, *root, *mark;
    struct simdisk *sim;
    struct store_options o;
    struct engine e;
};

static struct fid fid_of(uint64_t key)
{
    return (struct fid){VOLUME, 0x55, key};
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    f->base = tmpdir_new("flush");
    f->root = tmpdir_path(f->base, "disk");
    f->mark = tmpdir_path(f->root, "3.unflushed");
    assert_int_equal(disk_mkdir(f->root), 0);
    f->sim = simdisk_new(f->root);
    simdisk_activate(f->sim);
    fault_install(simdisk_ops());
    engine_options(&f->o, f->root);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    fault_remove();
    simdisk_free(f->sim);
    tmpdir_free(f->base);
    free(f->root);
    free(f->mark);
    free(f);
    return 0;
}

static unsigned state_of(struct fixture *f)
{
    struct volume *v = store_get(f->e.store, VOLUME);
    struct volume_info info;

    assert_non_null(v);
    volume_info_get(v, &info);
    volume_unref(v);
    return info.no_write;
}

static void put_all(struct fixture *f, enum durability durability)
{
    f->o.durability = durability;
    engine_open(&f->e, &f->o, 1);
    assert_int_equal(engine_allocate(&f->e, VOLUME), 0);
    for (uint64_t key = 1; key <= KEYS; key++)
        assert_int_equal(engine_put(&f->e, fid_of(key), "precious", 8), 0);
}

static void expect_all(struct engine *e)
{
    for (uint64_t key = 1; key <= KEYS; key++)
        assert_int_equal(engine_check(e, fid_of(key), "precious", 8), 0);
}

/* What is there when the power goes now. */
static void expect_all_after_a_cut(struct fixture *f)
{
    char *into = tmpdir_path(f->base, "after");
    struct store_options o;
    struct engine e;

    simdisk_crash(f->sim, 1, SIMDISK_DROP_ALL, into);
    engine_close(&f->e);
    fault_remove();
    simdisk_activate(NULL);
    engine_options(&o, into);
    engine_open(&e, &o, 1);
    expect_all(&e);
    engine_close(&e);
    free(into);
}

static void wait_for_failure(struct fixture *f)
{
    for (int i = 0; i < WAIT_MS && (state_of(f) & VOLUME_FLUSH_FAILED) == 0; i++)
        clock_sleep_ms(1);
    assert_true((state_of(f) & VOLUME_FLUSH_FAILED) != 0);
}

/* `paced`: acknowledged, and its flush fails.  It is still in memory, and the disk takes it at the second attempt. */
static void a_restart_brings_it_to_the_disk(void **state)
{
    struct fixture *f = *state;

    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FDATASYNC), .path_has = ".dat", .first = 1, .delay_ms = FAULT_UNTIL_RELEASED});
    put_all(f, DURABILITY_PACED);
    simdisk_fail_sync(f->sim, 1);
    fault_release();
    wait_for_failure(f);
    engine_close(&f->e);
    assert_int_equal(access(f->mark, F_OK), 0);
    engine_open(&f->e, &f->o, 1);
    assert_int_equal(state_of(f), 0);
    assert_int_equal(access(f->mark, F_OK), -1);
    expect_all(&f->e);
    expect_all_after_a_cut(f);
}

/* The disk had not even taken the mark. */
static void without_a_mark_too(void **state)
{
    struct fixture *f = *state;

    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FDATASYNC), .path_has = ".dat", .first = 1, .delay_ms = FAULT_UNTIL_RELEASED});
    put_all(f, DURABILITY_PACED);
    simdisk_fail_sync(f->sim, 1);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_OPEN), .path_has = ".unflushed", .first = 1, .every = 1, .err = EROFS});
    fault_release();
    wait_for_failure(f);
    engine_close(&f->e);
    fault_clear();
    assert_int_equal(access(f->mark, F_OK), -1);
    engine_open(&f->e, &f->o, 1);
    expect_all(&f->e);
    expect_all_after_a_cut(f);
}

/* It does not take the bytes: reads show what it has, and nobody appends after a hole. */
static void a_disk_that_still_fails(void **state)
{
    struct fixture *f = *state;

    put_all(f, DURABILITY_GROUP);
    simdisk_fail_sync(f->sim, 1);
    assert_int_not_equal(engine_put(&f->e, fid_of(KEYS + 1), "refused", 7), 0);
    engine_close(&f->e);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FDATASYNC), .path_has = "3.", .first = 1, .every = 1, .err = EIO});
    for (int i = 0; i < 2; i++) {
        engine_open(&f->e, &f->o, 1);
        assert_true((state_of(f) & VOLUME_FLUSH_FAILED) != 0);
        assert_int_equal(access(f->mark, F_OK), 0);
        assert_int_equal(engine_put(&f->e, fid_of(KEYS + 1), "refused", 7), DFS_EREADONLY);
        expect_all(&f->e);
        engine_close(&f->e);
    }
    fault_clear();
    engine_open(&f->e, &f->o, 1);
    assert_int_equal(state_of(f), 0);
    expect_all_after_a_cut(f);
}

/* The rows are lost, all syncs after that say 0: no checkpoint may vouch for them, before a restart and after it. */
static void rows_of_the_index(void **state)
{
    struct fixture *f = *state;
    struct volume *v;

    put_all(f, DURABILITY_GROUP);
    simdisk_fail_sync(f->sim, 3); /* the first two are for the .dat */
    for (int i = 0; i < 2; i++) {
        v = store_get(f->e.store, VOLUME);
        atomic_store(&v->ckp_at_ms, 1);
        volume_unref(v);
        store_maintain(f->e.store);
    }
    assert_true((state_of(f) & VOLUME_FLUSH_FAILED) != 0);
    engine_close(&f->e);
    engine_open(&f->e, &f->o, 1);
    assert_int_equal(state_of(f), 0);
    engine_close(&f->e); /* with a checkpoint */
    engine_open(&f->e, &f->o, 1);
    expect_all_after_a_cut(f);
}

/* The one place of a .dat that is written over: what a restart says of it is the same after a power cut. */
static void a_placement_that_was_not_flushed(void **state)
{
    struct fixture *f = *state;
    char *big = calloc(1, 20000), *into = tmpdir_path(f->base, "after");
    struct store_options o;
    struct volume_info said, left;
    struct volume *v;
    struct engine e;

    put_all(f, DURABILITY_GROUP);
    assert_int_equal(engine_put(&f->e, fid_of(1000), big, 20000), 0);
    engine_close(&f->e); /* with a checkpoint, so that nobody looks at what is in front of it */
    engine_open(&f->e, &f->o, 1);
    simdisk_fail_sync(f->sim, 1);
    assert_int_not_equal(store_configure(f->e.store, VOLUME, (struct replica_placement){.same_rack = 1}), 0);
    engine_close(&f->e);
    engine_open(&f->e, &f->o, 1);
    v = store_get(f->e.store, VOLUME);
    volume_info_get(v, &said);
    volume_unref(v);
    simdisk_crash(f->sim, 1, SIMDISK_DROP_ALL, into);
    engine_close(&f->e);
    fault_remove();
    simdisk_activate(NULL);
    engine_options(&o, into);
    engine_open(&e, &o, 1);
    v = store_get(e.store, VOLUME);
    volume_info_get(v, &left);
    volume_unref(v);
    assert_int_equal(left.placement.same_rack, said.placement.same_rack);
    expect_all(&e);
    engine_close(&e);
    free(big);
    free(into);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_restart_brings_it_to_the_disk, setup, teardown),
        cmocka_unit_test_setup_teardown(without_a_mark_too, setup, teardown),
        cmocka_unit_test_setup_teardown(a_disk_that_still_fails, setup, teardown),
        cmocka_unit_test_setup_teardown(rows_of_the_index, setup, teardown),
        cmocka_unit_test_setup_teardown(a_placement_that_was_not_flushed, setup, teardown),
    };

    log_threshold = LOG_ERROR + 1;
    if (rand_init() != 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
