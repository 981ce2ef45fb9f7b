/* What the tests of coded replicas share: a replica in a new directory for each test, and ways to damage its files. */
#ifndef DFS_TESTS_UNIT_CODED_UNIT_H
#define DFS_TESTS_UNIT_CODED_UNIT_H

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "needle/err.h"
#include "tests/support/coded_rig.h"
#include "tests/support/tmpdir.h"
#include "volume/engine/records/stub_table.h"

#define CODED_TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

/* Keys 1 to FILES have records that are encoded, and TINY has one that is too short for that. */
enum { FILES = 6, TINY, FREE_KEY };

static struct crig c;
static char *dir;

static inline int set_up(void **)
{
    c = (struct crig){0};
    dir = tmpdir_new("coded");
    crig_open(&c, dir);
    assert_int_equal(crig_put(&c, TINY, 10), 0);
    for (uint32_t key = FILES; key >= 1; key--)
        assert_int_equal(crig_put(&c, key, 1000 + key), 0);
    return 0;
}

static inline int tear_down(void **)
{
    crig_close(&c);
    crig_free_sets(&c);
    tmpdir_free(dir);
    return 0;
}

static inline void encode_and_convert(uint64_t shard_set)
{
    crig_encode(&c, shard_set);
    assert_int_equal(crig_convert(&c, shard_set), 0);
}

static inline void expect_model(void)
{
    assert_int_equal(crig_wrong_key(&c), 0);
    assert_true(crig_digest_is_right(&c));
}

static inline void reopen(void)
{
    crig_close(&c);
    crig_open(&c, dir);
}

static inline void flip_bits(const char *name, uint64_t pos, uint8_t bits)
{
    char *path = tmpdir_path(dir, name);
    uint8_t byte;
    int fd = -1;

    assert_int_equal(disk_open(path, O_RDWR, &fd), 0);
    assert_int_equal(disk_read(fd, &byte, 1, pos, NULL), 0);
    byte ^= bits;
    assert_int_equal(disk_write(fd, &byte, 1, pos), 0);
    disk_close(&fd);
    free(path);
}

static inline bool file_exists(const char *name)
{
    char *path = tmpdir_path(dir, name);
    struct stat st;
    bool exists = disk_stat(path, &st) == 0;

    free(path);
    return exists;
}

#endif
