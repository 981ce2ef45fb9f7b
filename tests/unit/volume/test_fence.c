/* Tests fencing: whose calls a volume server executes, and what it remembers of that after a restart. */
#include "volume/base/fence.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "tests/support/tmpdir.h"
#include "tests/support/volume_rig.h"

#define OURS "0b6c1d8e-5f0a-4c39-9d27-3e1f00018c90"
#define RECOVERED "0b6c1d8e-5f0a-8c39-9d27-3e1f0002aaaa"
#define RECOVERED_EARLIER "0b6c1d8e-5f0a-8c39-9d27-3e1f00029999"
#define OTHER "77777777-5f0a-4c39-9d27-3e1f00098c90"

static char *dir;
static struct store *store;
static struct fence *fence;

static void open_fence(void)
{
    store = vrig_open(dir);
    assert_int_equal(fence_new(store, &fence), 0);
}

static void close_fence(void)
{
    fence_free(fence);
    vrig_close(store);
}

/* mark: what the directory is to say; NULL: what it does. */
static void restart(const char *mark)
{
    close_fence();
    if (mark != NULL)
        vrig_write_file(dir, "dfs.cluster", mark, strlen(mark));
    open_fence();
}

static int setup(void **)
{
    dir = tmpdir_new("fence");
    open_fence();
    return 0;
}

static int teardown(void **)
{
    close_fence();
    tmpdir_free(dir);
    return 0;
}

static bool admits(const char *text)
{
    struct fencing_token m;
    char why[256];

    assert_int_equal(fencing_token_parse(bytes_str(text), &m), 0);
    int rc = fence_admit(fence, &m, "a call", why, sizeof why);
    fence_keep_term(fence);
    return rc == 0;
}

static void test_a_call_binds_no_stranger(void **)
{
    assert_true(admits(OTHER " 9"));
    assert_false(admits(OTHER " 8"));
    assert_true(admits(OURS " 2"));
    assert_false(vrig_exists(dir, "dfs.cluster"));
    fence_join(fence, OURS, 7, 0);
    fence_join(fence, OTHER, 8, 0);
    fence_keep(fence);
    assert_false(fence_is_dirty(fence));
    restart(NULL);
    assert_false(admits(OTHER " 9"));
    assert_false(admits(OURS " 1"));
    assert_true(admits(OURS " 2"));
}

static void test_marks_without_a_term(void **)
{
    static const char *const marks[] = {OURS " 7\n", OURS " 7 x\n", OURS " 7 -1\n", OURS " 7 99999999999999999999999\n"};
    struct cluster_mark kept;

    for (size_t i = 0; i < ARRAY_LEN(marks); i++) {
        restart(marks[i]);
        assert_false(admits(OTHER " 3"));
        assert_true(admits(OURS " 3"));
        restart(NULL);
        store_cluster(store, 0, &kept);
        assert_int_equal(kept.volume_id, 7);
        assert_int_equal(kept.term, 3);
    }
}

static void test_changes_over_and_never_back(void **)
{
    restart(OURS " 7 50\n");
    assert_true(admits(RECOVERED " 2"));
    fence_join(fence, OURS, 8, 0);
    fence_keep(fence);
    restart(NULL);
    assert_string_equal(fence_known(fence).cluster_id, RECOVERED);
    assert_false(admits(OURS " 51"));
    assert_false(admits(RECOVERED_EARLIER " 51"));
    assert_false(admits(RECOVERED " 1"));
}

static void test_a_failed_write_is_repeated(void **)
{
    char path[512];
    struct cluster_mark kept;

    restart(OURS " 7 1\n");
    snprintf(path, sizeof path, "%s/dfs.cluster", dir);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(mkdir(path, 0700), 0); /* no file can replace a directory */
    uint64_t began_ms = clock_mono_ms();

    assert_true(admits(OURS " 2"));
    assert_int_equal(rmdir(path), 0);
    /* Further calls of that term do not wait for the disk. */
    assert_true(admits(OURS " 2"));
    assert_false(vrig_exists(dir, "dfs.cluster"));
    for (int i = 0; i < 1000 && !fence_is_dirty(fence); i++)
        clock_sleep_ms(10);
    assert_true(fence_is_dirty(fence));
    /* Without a pause, the heartbeat would repeat the write in a tight loop. */
    assert_true(clock_mono_ms() - began_ms >= 1000);
    fence_keep(fence);
    assert_false(fence_is_dirty(fence));
    restart(NULL);
    store_cluster(store, 0, &kept);
    assert_int_equal(kept.term, 2);
}

static void test_texts_of_fencing_tokens(void **)
{
    static const char *const bad[] = {"", OURS, OURS " ", OURS "  1", OURS " -1", OURS " 1x", OURS "11", "x" OURS " 1",
                                      OURS " 1152921504606846977", OURS " 18446744073709551617"};
    struct fencing_token m = {OURS, FENCING_TOKEN_TERM_MAX}, back;
    char text[FENCING_TOKEN_TEXT_MAX];

    for (size_t i = 0; i < ARRAY_LEN(bad); i++)
        assert_int_equal(fencing_token_parse(bytes_str(bad[i]), &back), DFS_EINVAL);
    fencing_token_format(&m, text);
    assert_int_equal(fencing_token_parse(bytes_str(text), &back), 0);
    assert_string_equal(back.cluster_id, OURS);
    assert_int_equal(back.term, FENCING_TOKEN_TERM_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_call_binds_no_stranger, setup, teardown),
        cmocka_unit_test_setup_teardown(test_marks_without_a_term, setup, teardown),
        cmocka_unit_test_setup_teardown(test_changes_over_and_never_back, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_failed_write_is_repeated, setup, teardown),
        cmocka_unit_test(test_texts_of_fencing_tokens),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
