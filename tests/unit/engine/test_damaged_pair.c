/* An index that was emptied, cut, zeroed, shuffled or doubled, beside a .dat that is whole, damaged in one place, or cut; with the
 * checkpoint and without.  Whatever became of them: no deleted file comes back, no file answers an older version, and what is whole
 * in the .dat is served. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "tests/support/tmpdir.h"
#include "tests/support/volume_rig.h"

#define N 40u
#define SIZE(key) (80 + (size_t)(key) * 13 % 500)
#define ROW IDX_ROW_BYTES_5
#define HIT 20u /* the key whose record is damaged */

static char *dir, *made;
static uint64_t place[N + 2]; /* of each key's first record; then the end of them */
static uint64_t last_place;   /* of the newer version of key 10 */

/* Keys 1 to 5 are deleted, 6 to 10 overwritten, all behind the rest.  Opened and closed once, so that there is a checkpoint. */
static int setup(void **)
{
    struct rig_volume b;
    struct volume_info info;
    struct store *s;

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    made = tmpdir_new("made");
    vrig_volume_init(&b, NEEDLE_V3, 5);
    for (uint64_t key = 1; key <= N; key++)
        if (key >= 6 && key <= 10)
            place[key] = vrig_put(&b, key, RIG_COOKIE, "the older version", 17);
        else
            place[key] = vrig_put_n(&b, key, SIZE(key));
    place[N + 1] = b.dat_bytes;
    for (uint64_t key = 1; key <= 5; key++)
        vrig_delete(&b, key, RIG_COOKIE, 77);
    for (uint64_t key = 6; key <= 10; key++)
        last_place = vrig_put_n(&b, key, SIZE(key));
    vrig_write(&b, made, "7", true);
    s = vrig_open(made);
    vrig_info(s, 7, &info);
    assert_int_equal(info.no_write, 0);
    vrig_close(s);
    assert_true(vrig_exists(made, "7.ckp"));
    vrig_volume_release(&b);
    return 0;
}

static int teardown(void **)
{
    tmpdir_free(made);
    return 0;
}

static void remove_in(const char *name)
{
    char *path = tmpdir_path(dir, name);

    assert_int_equal(unlink(path), 0);
    free(path);
}

/* ---- the index ---- */

enum rows { ROWS_WHOLE, ROWS_NO_FILE, ROWS_NONE, ROWS_10, ROWS_45, ROWS_ODD, ROWS_ZEROS, ROWS_FRONT_ZEROS, ROWS_REVERSED,
            ROWS_BY_KEY, ROWS_SHUFFLED, ROWS_DOUBLED, ROWS_OLDER_BEHIND, ROWS_KINDS };

static const char *const rows_names[] = {"whole", "no file", "empty", "10 rows", "45 rows", "odd", "zeros", "zeros in front",
                                         "reversed", "by key", "shuffled", "doubled", "an older one behind it"};

static int by_key(const void *a, const void *b)
{
    int d = memcmp(a, b, 8);

    return d != 0 ? d : memcmp((const char *)b + 8, (const char *)a + 8, 4); /* the newer first */
}

static void swap_rows(char *p, size_t a, size_t b)
{
    char t[ROW];

    memcpy(t, p + a * ROW, ROW);
    memcpy(p + a * ROW, p + b * ROW, ROW);
    memcpy(p + b * ROW, t, ROW);
}

static void damage_rows(enum rows how)
{
    size_t n, count;
    char *p = vrig_read_file(dir, "7.idx", &n);
    char *twice = malloc(2 * n);

    count = n / ROW;
    memcpy(twice, p, n);
    memcpy(twice + n, p, n);
    switch (how) {
    case ROWS_NO_FILE: remove_in("7.idx"); break;
    case ROWS_NONE: vrig_truncate(dir, "7.idx", 0); break;
    case ROWS_10: vrig_truncate(dir, "7.idx", 10 * ROW); break;
    case ROWS_45: vrig_truncate(dir, "7.idx", 45 * ROW); break;
    case ROWS_ODD: vrig_truncate(dir, "7.idx", 30 * ROW + 5); break;
    case ROWS_ZEROS: memset(p, 0, n); vrig_write_file(dir, "7.idx", p, n); break;
    case ROWS_FRONT_ZEROS: memset(p, 0, n / 2); vrig_write_file(dir, "7.idx", p, n); break;
    case ROWS_REVERSED:
        for (size_t i = 0; i < count / 2; i++)
            swap_rows(p, i, count - 1 - i);
        vrig_write_file(dir, "7.idx", p, n);
        break;
    case ROWS_BY_KEY: qsort(p, count, ROW, by_key); vrig_write_file(dir, "7.idx", p, n); break;
    case ROWS_SHUFFLED:
        for (size_t i = 0; i < count; i++)
            swap_rows(p, i, (i * 7 + 3) % count);
        vrig_write_file(dir, "7.idx", p, n);
        break;
    case ROWS_DOUBLED: vrig_write_file(dir, "7.idx", twice, 2 * n); break;
    case ROWS_OLDER_BEHIND: vrig_write_file(dir, "7.idx", twice, n + n / 2); break;
    default: break;
    }
    free(twice);
    free(p);
}

/* ---- the data ---- */

enum harm { HARM_NONE, HARM_HEADER, HARM_MORE, HARM_SIZE, HARM_DATA, HARM_KINDS };

static const char *const harm_names[] = {"whole", "a header of 0xff", "a header and data of 0xff", "a size of 0xff",
                                         "a flipped byte"};

static void damage_dat(enum harm how)
{
    uint64_t pos = place[HIT];
    char bad[80];

    memset(bad, 0xff, sizeof bad);
    if (how == HARM_HEADER || how == HARM_MORE)
        vrig_overwrite(dir, "7.dat", pos, bad, how == HARM_HEADER ? 40 : 80);
    if (how == HARM_SIZE)
        vrig_overwrite(dir, "7.dat", pos + 12, bad, 4);
    if (how == HARM_DATA)
        vrig_overwrite(dir, "7.dat", pos + 50, bad, 1);
}

/* Of a .dat that is whole but for the one record. */
static void expect_right(const char *what, enum harm how)
{
    for (int again = 0; again < 2; again++) {
        struct store *s = vrig_open(dir);

        for (uint64_t key = 1; key <= N; key++) {
            int rc = vrig_get(s, 7, key, RIG_COOKIE, NULL, NULL);
            bool hit = key == HIT && how != HARM_NONE;
            bool right = key <= 5 ? rc == DFS_ENOTFOUND : hit ? rc != 0 : vrig_holds(s, 7, key, SIZE(key));

            if (!right)
                fail_msg("%s: key %u answers %d, opening %d", what, (unsigned)key, rc, again);
        }
        vrig_close(s);
    }
}

static void run(enum rows rows, enum harm how, bool checkpoint)
{
    char what[120];

    dir = tmpdir_new("pair");
    vrig_copy_folder(made, dir);
    damage_rows(rows);
    damage_dat(how);
    if (!checkpoint)
        remove_in("7.ckp");
    (void)snprintf(what, sizeof what, "index %s, record %s, %s checkpoint", rows_names[rows], harm_names[how],
                   checkpoint ? "with" : "without");
    expect_right(what, how);
    tmpdir_free(dir);
}

static void test_index_and_one_record(void **)
{
    for (int rows = 0; rows < ROWS_KINDS; rows++)
        for (int how = 0; how < HARM_KINDS; how++)
            for (int checkpoint = 0; checkpoint < 2; checkpoint++)
                run((enum rows)rows, (enum harm)how, checkpoint == 1);
}

/* ---- a .dat that ends early ---- */

/* With its index the volume serves what is left, and the lost files are errors, not "never heard of it".  Without, nobody knows
 * what was deleted or overwritten in the lost part: it is not opened. */
static void cut_dat(uint64_t bytes, enum rows rows, bool checkpoint)
{
    struct volume_info info;

    dir = tmpdir_new("cut");
    vrig_copy_folder(made, dir);
    if (!checkpoint)
        remove_in("7.ckp");
    vrig_truncate(dir, "7.dat", bytes);
    damage_rows(rows);
    for (int again = 0; again < 2; again++) {
        struct store *s = vrig_open(dir);

        for (uint64_t key = 1; key <= N; key++) {
            int rc = vrig_get(s, 7, key, RIG_COOKIE, NULL, NULL);
            bool there = key > 10 && place[key + 1] <= bytes;

            /* The newer records of 6 to 10 stand last. */
            bool right = vrig_holds(s, 7, key, SIZE(key)) || (!there && rc == (key <= 5 ? DFS_ENOTFOUND : DFS_ECORRUPT));

            if (rows == ROWS_WHOLE ? !right : rc != DFS_EUNAVAILABLE)
                fail_msg("cut at %u, index %s: key %u answers %d, opening %d", (unsigned)bytes, rows_names[rows], (unsigned)key, rc,
                         again);
        }
        vrig_info(s, 7, &info);
        if ((info.no_write & (rows == ROWS_WHOLE ? VOLUME_DAMAGED : VOLUME_BROKEN)) == 0)
            fail_msg("cut at %u, index %s, takes writes, opening %d", (unsigned)bytes, rows_names[rows], again);
        vrig_close(s);
        assert_int_equal(vrig_file_bytes(dir, "7.dat"), bytes);
    }
    /* What was missing is put back. */
    if (rows == ROWS_WHOLE) {
        size_t n;
        char *dat = vrig_read_file(made, "7.dat", &n);

        vrig_write_file(dir, "7.dat", dat, n);
        free(dat);
        expect_right("put back", HARM_NONE);
    }
    tmpdir_free(dir);
}

static void test_dat_is_cut(void **)
{
    uint64_t whole = vrig_file_bytes(made, "7.dat");
    const uint64_t cuts[] = {8, whole / 2 / 8 * 8, place[20], place[20] + 24, whole - 8};

    for (size_t i = 0; i < sizeof cuts / sizeof cuts[0]; i++) {
        cut_dat(cuts[i], ROWS_WHOLE, true);
        cut_dat(cuts[i], ROWS_NONE, true);
        cut_dat(cuts[i], ROWS_NO_FILE, true);
    }
}

/* An archive of another system's folder that was unpacked in part, or a .dat restored from an older day than its .idx: there is no
 * checkpoint, the rows alone tell what is missing.  The last of these cuts lacks nothing but one newer version. */
static void test_dat_is_cut_without_checkpoint(void **)
{
    uint64_t whole = vrig_file_bytes(made, "7.dat");
    const uint64_t cuts[] = {8, whole / 2 / 8 * 8, place[20], place[20] + 24, place[N + 1], last_place};

    for (size_t i = 0; i < sizeof cuts / sizeof cuts[0]; i++)
        cut_dat(cuts[i], ROWS_WHOLE, false);
}

/* The whole .dat looks like a torn tail then: nothing is cut, nothing old is served. */
static void test_front_of_dat(void **)
{
    enum { VERSION_1, VERSION_2, INSERTED, HALF_ZEROS, KINDS };
    uint64_t whole = vrig_file_bytes(made, "7.dat");

    for (int i = 0; i < KINDS * 4; i++) {
        int how = i / 4;
        size_t n;
        char *dat = vrig_read_file(made, "7.dat", &n), *longer = calloc(1, n + 3), *zeros = calloc(1, n);

        dir = tmpdir_new("front");
        vrig_copy_folder(made, dir);
        if (i % 2 == 1)
            remove_in("7.ckp");
        if (i % 4 >= 2)
            remove_in("7.idx");
        memcpy(longer, dat, place[15]);
        memcpy(longer + place[15] + 3, dat + place[15], n - place[15]);
        if (how == VERSION_1 || how == VERSION_2)
            vrig_overwrite(dir, "7.dat", 0, how == VERSION_1 ? "\1" : "\2", 1);
        else if (how == INSERTED)
            vrig_write_file(dir, "7.dat", longer, n + 3);
        else
            vrig_overwrite(dir, "7.dat", whole / 2, zeros, whole - whole / 2);
        for (int again = 0; again < 2; again++) {
            struct store *s = vrig_open(dir);

            for (uint64_t key = 1; key <= N; key++) {
                int rc = vrig_get(s, 7, key, RIG_COOKIE, NULL, NULL);
                bool right = key <= 5 ? rc != 0 : how <= VERSION_2 ? vrig_holds(s, 7, key, SIZE(key)) :
                             rc != 0 || vrig_holds(s, 7, key, SIZE(key));

                /* Half of the file is gone without a trace: anything goes but wrong bytes. */
                if (!right && !(how == HALF_ZEROS && i % 4 == 3))
                    fail_msg("damage %d, files %d: key %u answers %d", how, i % 4, (unsigned)key, rc);
            }
            vrig_close(s);
            /* With its rows all is accounted for but the odd bytes at the end. */
            if (how <= VERSION_2 || (how == INSERTED && i % 4 >= 2))
                assert_int_equal(vrig_file_bytes(dir, "7.dat"), how == INSERTED ? n + 3 : n);
        }
        tmpdir_free(dir);
        free(longer);
        free(zeros);
        free(dat);
    }
}

/* A backup of both is no damage. */
static void test_older_pair(void **)
{
    struct volume_info info;
    struct rig_volume b;
    struct store *s;

    dir = tmpdir_new("older");
    vrig_copy_folder(made, dir);
    vrig_volume_init(&b, NEEDLE_V3, 5);
    for (uint64_t key = 11; key <= 20; key++)
        vrig_put_n(&b, key, SIZE(key));
    vrig_write(&b, dir, "7", true);
    s = vrig_open(dir);
    assert_true(vrig_holds(s, 7, 20, SIZE(20)));
    vrig_info(s, 7, &info);
    assert_int_equal(info.no_write, 0);
    vrig_close(s);
    vrig_volume_release(&b);
    tmpdir_free(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_index_and_one_record, setup, teardown),
        cmocka_unit_test_setup_teardown(test_dat_is_cut, setup, teardown),
        cmocka_unit_test_setup_teardown(test_dat_is_cut_without_checkpoint, setup, teardown),
        cmocka_unit_test_setup_teardown(test_front_of_dat, setup, teardown),
        cmocka_unit_test_setup_teardown(test_older_pair, setup, teardown),
    };
    vrig_without_flushes();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
