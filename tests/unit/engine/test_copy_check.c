/* A vacuum that a crash interrupted, and whatever may have become of its copy since: no file is lost, none comes back. */
#include "volume/engine/vacuum/copy_check.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "tests/support/tmpdir.h"
#include "tests/support/volume_rig.h"

#define N 30u
#define SIZE(key) (60 + (size_t)(key) * 11 % 300)
#define REVISION_AT 5 /* low byte, in the superblock */

static char *dir;

static int setup(void **)
{
    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    dir = tmpdir_new("copy");
    return 0;
}

static int teardown(void **)
{
    tmpdir_free(dir);
    return 0;
}

/* Every third file is deleted, and every one was there in an older version. */
static bool is_deleted(uint64_t key)
{
    return key % 3 == 0;
}

static void build_old(struct rig_volume *b)
{
    vrig_volume_init(b, NEEDLE_V3, 5);
    for (uint64_t key = 1; key <= N; key++)
        vrig_put(b, key, RIG_COOKIE, "older", 5);
    for (uint64_t key = 1; key <= N; key++)
        vrig_put_n(b, key, SIZE(key));
    for (uint64_t key = 3; key <= N; key += 3)
        vrig_delete(b, key, RIG_COOKIE, 77);
}

static void build_copy(struct rig_volume *b)
{
    vrig_volume_init(b, NEEDLE_V3, 5);
    b->dat[REVISION_AT] = 1;
    for (uint64_t key = 1; key <= N; key++)
        if (!is_deleted(key))
            vrig_put_n(b, key, SIZE(key));
}

/* What became of one of the two files. */
enum harm {
    WHOLE, EMPTY, STUMP, SUPERBLOCK, HALF, LESS_A_RECORD, ZEROS, ZERO_TAIL, FLIP, SAME_REVISION, A_FOLDER, MISSING, HARMS
};

static const char *const names[] = {"whole", "empty", "stump", "superblock", "half", "less a record", "zeros", "zero tail", "flip",
                                    "same revision", "a folder", "missing"};

static void rename_in(const char *from, const char *to)
{
    char *a = tmpdir_path(dir, from), *b = tmpdir_path(dir, to);

    assert_int_equal(rename(a, b), 0);
    free(a);
    free(b);
}

static void harm(const char *name, enum harm how, size_t last_bytes)
{
    uint64_t n = vrig_file_bytes(dir, name);
    char *path = tmpdir_path(dir, name), *zeros = calloc(1, n + 1), old;
    size_t got;
    char *p;

    switch (how) {
    case EMPTY: vrig_truncate(dir, name, 0); break;
    case STUMP: vrig_truncate(dir, name, 5); break;
    case SUPERBLOCK: vrig_truncate(dir, name, 8); break;
    case HALF: vrig_truncate(dir, name, n / 2); break;
    case LESS_A_RECORD: vrig_truncate(dir, name, n - last_bytes); break;
    case ZEROS: vrig_write_file(dir, name, zeros, n); break;
    case ZERO_TAIL: vrig_overwrite(dir, name, n - n / 4, zeros, n / 4); break;
    case FLIP:
        p = vrig_read_file(dir, name, &got);
        old = (char)(p[n / 2] ^ 0x40);
        vrig_overwrite(dir, name, n / 2, &old, 1);
        free(p);
        break;
    case SAME_REVISION: vrig_overwrite(dir, name, REVISION_AT, zeros, 1); break;
    case A_FOLDER:
        assert_int_equal(remove(path), 0);
        assert_int_equal(mkdir(path, 0700), 0);
        break;
    case MISSING: assert_int_equal(remove(path), 0); break;
    default: break;
    }
    free(zeros);
    free(path);
}

static void expect_all(const char *what)
{
    for (int again = 0; again < 2; again++) {
        struct store *s = vrig_open(dir);
        struct volume_info info;

        for (uint64_t key = 1; key <= N; key++)
            if (is_deleted(key) ? vrig_get(s, 7, key, RIG_COOKIE, NULL, NULL) != DFS_ENOTFOUND :
                                  !vrig_holds(s, 7, key, SIZE(key)))
                fail_msg("%s: key %u is wrong, opening %d", what, (unsigned)key, again);
        vrig_info(s, 7, &info);
        if (info.no_write != 0)
            fail_msg("%s: takes no writes: %s", what, info.reason);
        vrig_close(s);
        assert_false(vrig_exists(dir, "7.cpc"));
        assert_false(vrig_exists(dir, "7.cpd"));
    }
}

/* half_done: the copy's index was renamed already. */
static void leave_vacuum(enum harm dat, enum harm idx, bool half_done)
{
    struct rig_volume old, copy;
    size_t last_bytes;
    char what[120];

    build_old(&old);
    build_copy(&copy);
    last_bytes = copy.dat_bytes - (size_t)needle_offset_bytes(copy.rows[copy.count - 1].offset);
    vrig_write(&copy, dir, "7", true);
    rename_in("7.dat", "7.cpd");
    rename_in("7.idx", "7.cpx");
    vrig_write(&old, dir, "7", true);
    vrig_write_file(dir, "7.cpc", "", 0);
    harm("7.cpd", dat, last_bytes);
    harm("7.cpx", idx, 17);
    if (half_done)
        rename_in("7.cpx", "7.idx");
    (void)snprintf(what, sizeof what, ".cpd %s, .cpx %s%s", names[dat], names[idx], half_done ? " and renamed" : "");
    expect_all(what);
    if (dat == WHOLE && idx == WHOLE)
        assert_int_equal(vrig_file_bytes(dir, "7.dat"), copy.dat_bytes);
    else if (!half_done && dat != MISSING)
        assert_true(vrig_exists(dir, "7.cpd.incomplete"));
    vrig_volume_release(&old);
    vrig_volume_release(&copy);
}

static void test_marker_beside_any_copy(void **)
{
    for (int dat = WHOLE; dat < HARMS; dat++)
        for (int idx = WHOLE; idx < HARMS; idx++) {
            if (idx == SAME_REVISION || (dat == MISSING && idx == WHOLE))
                continue; /* no such byte in an index; no crash leaves a whole index of a copy that never was */
            teardown(NULL);
            setup(NULL);
            leave_vacuum((enum harm)dat, (enum harm)idx, false);
            /* Both cut to the same end are whole, and there is nothing left to compare them with. */
            if (idx != MISSING && idx != A_FOLDER && dat != MISSING && (dat != LESS_A_RECORD || idx != LESS_A_RECORD)) {
                teardown(NULL);
                setup(NULL);
                leave_vacuum((enum harm)dat, (enum harm)idx, true);
            }
        }
}

/* Files that have expired, though their volume has no ttl, and records that were damaged before, speak against no copy: a vacuum
 * leaves those out and copies these as they are. */
static void test_copy_may_lack_and_keep(void **)
{
    struct rig_volume old, copy;
    struct store *s;
    uint64_t pos;

    build_old(&old);
    old.ttl = (struct ttl){1, TTL_MINUTE};
    vrig_put_n(&old, 1000, 50);
    build_copy(&copy);
    old.ttl = (struct ttl){0};
    pos = vrig_put_n(&old, 1001, 50);
    old.dat[pos + 30] ^= 1;
    pos = vrig_put_n(&copy, 1001, 50);
    copy.dat[pos + 30] ^= 1;
    vrig_write(&copy, dir, "7", true);
    rename_in("7.dat", "7.cpd");
    rename_in("7.idx", "7.cpx");
    vrig_write(&old, dir, "7", true);
    vrig_write_file(dir, "7.cpc", "", 0);
    s = vrig_open(dir);
    assert_true(vrig_holds(s, 7, 1, SIZE(1)));
    assert_int_equal(vrig_get(s, 7, 1000, RIG_COOKIE, NULL, NULL), DFS_ENOTFOUND);
    assert_int_equal(vrig_get(s, 7, 1001, RIG_COOKIE, NULL, NULL), DFS_ECORRUPT);
    vrig_close(s);
    assert_int_equal(vrig_file_bytes(dir, "7.dat"), copy.dat_bytes);
    assert_false(vrig_exists(dir, "7.cpd.incomplete"));
    vrig_volume_release(&old);
    vrig_volume_release(&copy);
}

static void test_copy_without_marker(void **)
{
    struct rig_volume old;

    build_old(&old);
    vrig_write(&old, dir, "7", true);
    vrig_write_file(dir, "7.cpd", "rubbish", 7);
    vrig_write_file(dir, "7.cpx", "rubbish", 7);
    expect_all("no marker");
    assert_false(vrig_exists(dir, "7.cpx"));
    vrig_volume_release(&old);
}

/* A folder or pipe of the marker's name is none. */
static void test_marker_that_is_no_file(void **)
{
    struct rig_volume old;
    char *path = tmpdir_path(dir, "7.cpc");

    build_old(&old);
    vrig_write(&old, dir, "7", true);
    assert_int_equal(mkdir(path, 0700), 0);
    expect_all("a folder");
    assert_int_equal(mkfifo(path, 0600), 0);
    expect_all("a pipe");
    vrig_volume_release(&old);
    free(path);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_marker_beside_any_copy, setup, teardown),
        cmocka_unit_test_setup_teardown(test_copy_may_lack_and_keep, setup, teardown),
        cmocka_unit_test_setup_teardown(test_copy_without_marker, setup, teardown),
        cmocka_unit_test_setup_teardown(test_marker_that_is_no_file, setup, teardown),
    };
    vrig_without_flushes();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
