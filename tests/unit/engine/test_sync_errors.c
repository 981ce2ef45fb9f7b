/* The kernel tells the loss of a page once for each open file.  Whoever is told while a batch is at its own fdatasync, that batch must
 * not be acknowledged. */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>

#include "net/sys/clock.h"
#include "tests/unit/engine/unit.h"
#include "volume/engine/core/volume.h"

#define LARGE_BYTES (1u << 20)
#define WAIT_MS 20000

static const struct fid precious = {VOLUME, 0x55, 1000};

static int setup(void **state)
{
    struct fixture *f = fixture_new("told", LARGE_BYTES);

    fixture_open(f, 1);
    *state = f;
    return 0;
}

static void wait_for_held(uint32_t n)
{
    for (int i = 0; i < WAIT_MS && fault_held() < n; i++)
        clock_sleep_ms(1);
    assert_int_equal(fault_held(), n);
}

/* A put whose fdatasync is held and will say 0; `other` syncs meanwhile and is told EIO. */
static void acknowledges_nothing_when_another_is_told(struct fixture *f, void (*other)(struct fixture *f))
{
    struct engine_op op = {.engine = &f->e, .kind = ENGINE_PUT, .fid = precious, .data = "precious", .n = 8};
    struct volume_info info;
    struct volume *v = store_get(f->e.store, VOLUME);
    int told;

    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FDATASYNC), .path_has = ".dat", .first = 1,
                                   .delay_ms = FAULT_UNTIL_RELEASED});
    told = fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FDATASYNC), .path_has = ".dat", .first = 2, .err = EIO});
    engine_start(&f->e, 0, &op);
    wait_for_held(1);
    other(f);
    assert_int_equal(fault_hits(told), 1);
    fault_release();
    assert_int_equal(engine_wait(&op), DFS_EIO);
    engine_release(&op);
    fault_clear();
    volume_info_get(v, &info);
    volume_unref(v);
    assert_true((info.no_write & VOLUME_FLUSH_FAILED) != 0);
    assert_int_equal(engine_check(&f->e, precious, "precious", 8), DFS_ENOTFOUND);
    assert_int_not_equal(engine_put(&f->e, (struct fid){VOLUME, 0x55, 1001}, "x", 1), 0);
}

static void maintain(struct fixture *f)
{
    store_maintain(f->e.store);
}

static void the_sync_ahead_of_a_checkpoint_is_told(void **state)
{
    struct fixture *f = *state;

    for (uint64_t key = 1; key <= 66; key++) /* past what a checkpoint waits for */
        assert_int_equal(engine_put(&f->e, (struct fid){VOLUME, 0x55, key}, f->data, LARGE_BYTES), 0);
    acknowledges_nothing_when_another_is_told(f, maintain);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_sync_ahead_of_a_checkpoint_is_told, setup, fixture_free),
    };

    log_threshold = LOG_ERROR + 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
