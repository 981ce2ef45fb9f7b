/* Somebody takes, cuts or writes over the .dat of a volume that is open: what is acknowledged after that is there after a restart,
 * and what cannot be is refused; the other volumes go on. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "tests/support/engine.h"
#include "tests/support/tmpdir.h"
#include "tests/support/volume_rig.h"
#include "volume/engine/core/volume.h"

#define BEFORE 20u
#define AFTER 20u
#define CONTENT 300u

static char *dir;

static int setup(void **)
{
    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    dir = tmpdir_new("away");
    return 0;
}

static int teardown(void **)
{
    tmpdir_free(dir);
    return 0;
}

static void open_engine(struct engine *e)
{
    struct store_options o;

    engine_options(&o, dir);
    engine_open(e, &o, 1);
}

static int put(struct engine *e, uint32_t volume, uint64_t key)
{
    char data[CONTENT];

    vrig_fill(key, data, sizeof data);
    return engine_put(e, (struct fid){.volume_id = volume, .key = key, .cookie = RIG_COOKIE}, data, sizeof data);
}

enum harm { UNLINKED, RENAMED, REPLACED, EMPTIED, HALVED, LESS_A_BYTE, ZEROED, HARMS };

static const char *const names[] = {"unlinked", "renamed", "replaced", "emptied", "halved", "less a byte",
                                    "zeros of the same length"};

static void harm(enum harm how)
{
    char *dat = tmpdir_path(dir, "7.dat"), *away = tmpdir_path(dir, "away");
    uint64_t bytes = vrig_file_bytes(dir, "7.dat");

    if (how == UNLINKED)
        assert_int_equal(unlink(dat), 0);
    if (how == RENAMED || how == REPLACED)
        assert_int_equal(rename(dat, away), 0);
    if (how == REPLACED)
        vrig_write_file(dir, "7.dat", "\3\0\0\0\0\0\0\0", 8);
    if (how == EMPTIED || how == ZEROED)
        assert_int_equal(truncate(dat, 0), 0);
    if (how == ZEROED)
        assert_int_equal(truncate(dat, (off_t)bytes), 0);
    if (how == HALVED)
        assert_int_equal(truncate(dat, (off_t)bytes / 2), 0);
    if (how == LESS_A_BYTE)
        assert_int_equal(truncate(dat, (off_t)bytes - 1), 0);
    free(dat);
    free(away);
}

static void run(enum harm how)
{
    bool acknowledged[AFTER + 1] = {false};
    struct engine e;
    struct store *s;

    open_engine(&e);
    assert_int_equal(engine_allocate(&e, 7), 0);
    assert_int_equal(engine_allocate(&e, 8), 0);
    for (uint64_t key = 1; key <= BEFORE; key++)
        assert_int_equal(put(&e, 7, key), 0);
    harm(how);
    for (uint64_t key = 1; key <= AFTER; key++) {
        acknowledged[key] = put(&e, 7, 100 + key) == 0;
        assert_int_equal(put(&e, 8, key), 0);
    }
    engine_close(&e);
    s = vrig_open(dir);
    for (uint64_t key = 1; key <= AFTER; key++) {
        if (acknowledged[key] && !vrig_holds(s, 7, 100 + key, CONTENT))
            fail_msg("%s: key %u was acknowledged and is lost", names[how], (unsigned)key);
        assert_true(vrig_holds(s, 8, key, CONTENT));
    }
    vrig_close(s);
}

static void test_open_dat_is_harmed(void **)
{
    for (int how = 0; how < HARMS; how++) {
        teardown(NULL);
        setup(NULL);
        run((enum harm)how);
    }
}

/* A quiet volume is looked at now and then; what is put back is served again. */
static void test_cut_is_noticed(void **)
{
    struct volume_info info;
    struct engine e;
    size_t n;
    char *dat, *path = tmpdir_path(dir, "7.dat");
    int fd;

    open_engine(&e);
    assert_int_equal(engine_allocate(&e, 7), 0);
    assert_int_equal(put(&e, 7, 1), 0);
    dat = vrig_read_file(dir, "7.dat", &n);
    assert_int_equal(truncate(path, 8), 0);
    store_maintain(e.store);
    vrig_info(e.store, 7, &info);
    assert_true((info.no_write & VOLUME_OFFLINE) != 0);
    fd = open(path, O_WRONLY);
    assert_int_equal(pwrite(fd, dat, n, 0), (ssize_t)n);
    close(fd);
    store_maintain(e.store);
    vrig_info(e.store, 7, &info);
    assert_int_equal(info.no_write, 0);
    assert_int_equal(put(&e, 7, 2), 0);
    engine_close(&e);
    free(dat);
    free(path);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_open_dat_is_harmed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_cut_is_noticed, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
