/* Kills a store, or cuts its power, at each call of its first start and of creating its first volume. Afterwards it has what it
 * has acknowledged, and every volume in it accepts writes and can be deleted. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "needle/check.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "tests/support/engine.h"
#include "tests/support/simdisk.h"
#include "tests/support/tmpdir.h"

#define STATES_PER_CUT 3u
#define TEXT           "acknowledged"

/* Like a master, each start uses a new volume id. */
enum { FIRST_ID = 1, SECOND_ID, LAST_ID };

static struct fid file_in(uint32_t volume_id)
{
    return (struct fid){volume_id, 0xabcd, 1};
}

/* Returns whether the file was acknowledged. */
static bool start_and_write(const char *root, uint32_t volume_id)
{
    char *dir = tmpdir_path(root, "data");
    struct store_options o;
    struct engine e;
    bool written = false;

    engine_options(&o, dir);
    if (engine_try_open(&e, &o, 1) == 0) {
        written = engine_allocate(&e, volume_id) == 0 && engine_put(&e, file_in(volume_id), TEXT, sizeof TEXT) == 0;
        engine_close(&e);
    }
    free(dir);
    return written;
}

/* written_id: the volume with an acknowledged file, or 0. */
static void check_recovery(const char *root, uint32_t written_id)
{
    char *dir = tmpdir_path(root, "data");
    struct store_options o;
    struct engine e;

    engine_options(&o, dir);
    engine_open(&e, &o, 1);
    if (written_id != 0)
        assert_int_equal(engine_check(&e, file_in(written_id), TEXT, sizeof TEXT), 0);
    assert_int_equal(engine_allocate(&e, LAST_ID), 0);
    for (uint32_t id = FIRST_ID; id <= LAST_ID; id++) {
        struct volume *v = store_get(e.store, id);

        if (v == NULL)
            continue;
        volume_unref(v);
        assert_int_equal(engine_put(&e, file_in(id), "again", sizeof "again"), 0);
        assert_int_equal(engine_delete(&e, file_in(id)), 0);
        assert_int_equal(store_delete_volume(e.store, id, true), 0); /* as the rollback of a master does */
    }
    engine_close(&e);
    free(dir);
}

/* After a kill the store starts again, and then loses power. Returns whether the n-th call came before the acknowledgement. */
static bool interrupt(bool is_kill, uint64_t n)
{
    char *base = tmpdir_new("first"), *root = tmpdir_path(base, "before"), *after = tmpdir_path(base, "after");

    assert_int_equal(disk_mkdir(root), 0);
    struct simdisk *sim = simdisk_new(root);
    simdisk_activate(sim);
    (is_kill ? simdisk_kill_after : simdisk_crash_after)(sim, n);
    bool written = start_and_write(root, FIRST_ID);
    if (is_kill) {
        simdisk_restart(sim);
        assert_true(start_and_write(root, SECOND_ID));
    }
    simdisk_activate(NULL);
    for (uint64_t i = 0; i < (is_kill ? 1 : STATES_PER_CUT); i++) {
        simdisk_crash(sim, n * STATES_PER_CUT + i, i == 0 ? SIMDISK_DROP_ALL : SIMDISK_RANDOM, after);
        check_recovery(after, is_kill ? SECOND_ID : written ? FIRST_ID : 0);
        tmpdir_remove(after);
    }
    simdisk_free(sim);
    free(root);
    free(after);
    tmpdir_free(base);
    return !written;
}

static void every_step_is_survived(void **)
{
    for (int is_kill = 0; is_kill <= 1; is_kill++) {
        uint64_t n = 1;

        while (interrupt(is_kill, n))
            n++;
        print_message("%s: %" PRIu64 " steps\n", is_kill ? "kills" : "power cuts", n);
        assert_true(n > 10);
    }
}

/* The seeds above need not produce each of these. */
static void a_superblock_that_was_not_flushed_is_quarantined(void **)
{
    static const struct {
        const char *content;
        size_t n;
    } torn[] = {{"", 0}, {"\3\0\0", 3}, {"\0\0\0\0\0\0\0\0", SUPERBLOCK_BYTES}, {"garbage!", SUPERBLOCK_BYTES}};

    for (size_t i = 0; i < ARRAY_LEN(torn); i++) {
        char *root = tmpdir_new("first"), *dir = tmpdir_path(root, "data"), *dat = tmpdir_path(dir, "1.dat");

        assert_int_equal(disk_mkdir(dir), 0);
        assert_int_equal(disk_replace_file(dat, torn[i].content, torn[i].n), 0);
        check_recovery(root, 0);
        free(dat);
        free(dir);
        tmpdir_free(root);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_step_is_survived),
        cmocka_unit_test(a_superblock_that_was_not_flushed_is_quarantined),
    };

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    return rand_init() != 0 || cmocka_run_group_tests(tests, NULL, NULL) != 0;
}
