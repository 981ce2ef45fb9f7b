/* Side files of a volume and of its folder that are anything but what they should be: the server starts, and every file
 * of every volume is served. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "tests/support/tmpdir.h"
#include "tests/support/volume_rig.h"

#define N 20u

static const char *const names[] = {"7.idx", "7.vif", "7.ckp", "7.cpd", "7.cpx", "7.cpc", "7.cpl", "7.ldb", "7.sdx", "7.idx.new",
                                    "7.ckp.tmp", "dfs.ballast", "vol_dir.uuid", "vol_dir.uuid.tmp"};

enum kind { EMPTY, ZEROS, HALF, FOLDER, PIPE, LINK_TO_NOWHERE, KINDS };

static void make(const char *dir, const char *name, enum kind kind)
{
    static const char zeros[64];
    char *path = tmpdir_path(dir, name), *away = tmpdir_path(dir, "away");
    struct stat st;
    bool there = stat(path, &st) == 0;

    if (kind == HALF && there && S_ISREG(st.st_mode))
        vrig_truncate(dir, name, (uint64_t)st.st_size / 2);
    if (kind != HALF && there)
        assert_int_equal(rename(path, away), 0);
    free(away);
    if (kind == EMPTY || kind == ZEROS)
        vrig_write_file(dir, name, zeros, kind == EMPTY ? 0 : sizeof zeros);
    if (kind == FOLDER)
        assert_int_equal(mkdir(path, 0700), 0);
    if (kind == PIPE)
        assert_int_equal(mkfifo(path, 0600), 0);
    if (kind == LINK_TO_NOWHERE)
        assert_int_equal(symlink("/nowhere/at/all", path), 0);
    free(path);
}

static void run(const char *name, enum kind kind, enum needle_map_kind map)
{
    char *dir = tmpdir_new("side");

    for (uint32_t volume = 7; volume <= 8; volume++) {
        struct rig_volume b;

        vrig_volume_init(&b, NEEDLE_V3, 5);
        for (uint64_t key = 1; key <= N; key++)
            vrig_put_n(&b, key, 100);
        vrig_write(&b, dir, volume == 7 ? "7" : "8", true);
        vrig_volume_release(&b);
    }
    vrig_close(vrig_open_kind(dir, map));
    make(dir, name, kind);
    for (int again = 0; again < 2; again++) {
        struct store *s = vrig_open_kind(dir, map);

        for (uint64_t key = 1; key <= N; key++) {
            bool whole = vrig_holds(s, 7, key, 100);

            /* An index that is no file is left to whoever made it. */
            if (!whole && (strcmp(name, "7.idx") != 0 || kind < FOLDER))
                fail_msg("%s, damage %d: key %u is not served", name, kind, (unsigned)key);
            assert_true(vrig_holds(s, 8, key, 100));
        }
        vrig_close(s);
    }
    tmpdir_free(dir);
}

static void test_side_files(void **)
{
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        for (int kind = 0; kind < KINDS; kind++)
            for (int map = NEEDLE_MAP_MEMORY; map <= NEEDLE_MAP_LEVELDB; map++)
                run(names[i], (enum kind)kind, (enum needle_map_kind)map);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_side_files)};

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    vrig_without_flushes();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
