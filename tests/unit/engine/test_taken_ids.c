/* Any file that is named like a volume reserves that volume id and is left unchanged. */
#include "volume/engine/files/taken_ids.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "tests/support/tmpdir.h"
#include "tests/support/volume_rig.h"

static char *dir;

static int setup(void **)
{
    dir = tmpdir_new("taken");
    return 0;
}

static int teardown(void **)
{
    tmpdir_free(dir);
    return 0;
}

static int allocate(struct store *s, uint32_t id, char reason[256])
{
    return store_allocate(s, id, BYTES_NONE, (struct replica_placement){0}, (struct ttl){0}, 0, 0, reason);
}

/* What /status says of that id, or NULL. */
static const char *what_is(struct store *s, uint32_t id)
{
    const char *what = NULL;
    struct taken_id *taken;
    uint32_t count;

    assert_int_equal(store_taken_ids(s, &taken, &count), 0);
    for (uint32_t i = 0; i < count; i++)
        if (taken[i].id == id)
            what = taken[i].what;
    free(taken);
    return what;
}

static void a_file_alone_keeps_its_id(void **)
{
    static const char tier[] = "{\"files\":[{\"backendType\":\"s3\",\"key\":\"k\"}],\"version\":3,\"datFileSize\":\"73400328\"}";
    static const struct {
        const char *front, *suffix, *content, *what;
    } files[] = {
        {"", ".ec00", "shard", "erasure-coded"},
        {"", ".ecx", "index", "erasure-coded"},
        {"my photos_", ".ec13", "shard", "erasure-coded"},
        {"", ".vif", tier, "remote tier"},
        {"", ".vif", "{\"version\":3}", "is missing"},
        {"", ".idx", "0123456789abcdefg", "is missing"},
        {"", ".cpd", "all that is left", "is missing"},
        {"", ".cpx", "0123456789abcdefg", "is missing"},
        {"00", ".dat", "zeros in front", "canonical form"},
        {"", ".cut-128", "cut off", "is missing"},
    };
    const uint32_t n = ARRAY_LEN(files);
    char reason[256], name[64];
    struct store *s;

    for (uint32_t i = 0; i < n; i++) {
        snprintf(name, sizeof name, "%s%u%s", files[i].front, 10 + i, files[i].suffix);
        vrig_write_file(dir, name, files[i].content, strlen(files[i].content));
    }
    s = vrig_open(dir);
    assert_int_equal(store_max_volume_id(s), 10 + n - 1);
    for (uint32_t i = 0; i < n; i++) {
        char *content;
        size_t bytes;

        snprintf(name, sizeof name, "%s%u%s", files[i].front, 10 + i, files[i].suffix);
        assert_non_null(what_is(s, 10 + i));
        assert_non_null(strstr(what_is(s, 10 + i), files[i].what));
        assert_int_equal(allocate(s, 10 + i, reason), DFS_EEXIST);
        assert_non_null(strstr(reason, name));
        content = vrig_read_file(dir, name, &bytes);
        assert_int_equal(bytes, strlen(files[i].content));
        assert_memory_equal(content, files[i].content, bytes);
        free(content);
        snprintf(name, sizeof name, "%u.dat", 10 + i);
        assert_false(vrig_exists(dir, name));
    }
    vrig_close(s);
}

/* Files that appeared or disappeared while the directory was in use. */
static void the_directory_is_scanned_again(void **)
{
    char reason[256], *path = tmpdir_path(dir, "5.ec00");
    struct store *s = vrig_open(dir);

    vrig_write_file(dir, "5.ec00", "shard", 5);
    assert_int_equal(allocate(s, 5, reason), DFS_EEXIST);
    assert_non_null(what_is(s, 5));
    assert_int_equal(remove(path), 0);
    assert_int_equal(allocate(s, 5, reason), 0);
    assert_null(what_is(s, 5));

    assert_int_equal(store_unmount(s, 5), 0);
    assert_int_equal(store_max_volume_id(s), 5);
    assert_int_equal(allocate(s, 5, reason), DFS_EEXIST);
    assert_int_equal(store_mount(s, 5), 0);
    assert_null(what_is(s, 5));
    vrig_close(s);
    free(path);
}

static void write_volume(const char *base)
{
    struct rig_volume b;

    vrig_volume_init(&b, NEEDLE_V3, 5);
    vrig_put_n(&b, 1, 100);
    vrig_write(&b, dir, base, true);
    vrig_volume_release(&b);
}

static void any_collection_is_served(void **)
{
    static const char *const names[][2] = {
        {"my photos", "my photos"}, {"ann@example.com", "ann@example.com"}, {"a=b+c", "a=b+c"}, {"\xd1\x84", "\xd1\x84"},
        {"caf\xe9", "caf%E9"},      {"a\nb", "a%0Ab"},                      {"..", ".."},       {"100%", "100%"},
    };
    uint32_t deleted;
    char base[64], reason[256];
    struct store *s;

    for (uint32_t i = 0; i < ARRAY_LEN(names); i++) {
        snprintf(base, sizeof base, "%s_%u", names[i][0], i + 1);
        write_volume(base);
    }
    s = vrig_open(dir);
    for (uint32_t i = 0; i < ARRAY_LEN(names); i++) {
        struct volume_info info;

        vrig_info(s, i + 1, &info);
        assert_string_equal(info.collection, names[i][1]);
        assert_int_equal(info.no_write, 0);
        assert_true(vrig_holds(s, i + 1, 1, 100));
        assert_int_equal(store_vacuum_compact(s, i + 1, 0, NULL, NULL, NULL), 0);
        assert_int_equal(store_vacuum_commit(s, i + 1, 0, NULL), 0);
        assert_int_equal(store_allocate(s, 100 + i, bytes_str(names[i][0]), (struct replica_placement){0}, (struct ttl){0}, 0, 0,
                                        reason), 0);
    }
    vrig_close(s);
    s = vrig_open(dir);
    for (uint32_t i = 0; i < ARRAY_LEN(names); i++) {
        assert_true(vrig_holds(s, i + 1, 1, 100));
        assert_int_equal(store_delete_collection(s, bytes_str(names[i][i % 2]), &deleted), 0);
        assert_int_equal(deleted, 2);
    }
    vrig_close(s);
}

/* SeaweedFS would serve the shards: what is written to the .dat would be lost there, what was deleted from them would be back. */
static void a_dat_beside_its_shards_is_only_read(void **)
{
    struct volume_info info;
    struct store *s;

    write_volume("7");
    write_volume("8");
    vrig_write_file(dir, "7.ecx", "index", 5);
    vrig_write_file(dir, "7.ecj", "", 0);
    vrig_write_file(dir, "8.ecx", "index", 5);
    vrig_write_file(dir, "8.ecj", "01234567", 8);
    s = vrig_open(dir);
    vrig_info(s, 7, &info);
    assert_int_equal(info.no_write, VOLUME_DAMAGED);
    assert_true(vrig_holds(s, 7, 1, 100));
    vrig_info(s, 8, &info);
    assert_true((info.no_write & VOLUME_BROKEN) != 0);
    assert_int_equal(store_max_volume_id(s), 8);
    vrig_close(s);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_file_alone_keeps_its_id),
        TEST(the_directory_is_scanned_again),
        TEST(any_collection_is_served),
        TEST(a_dat_beside_its_shards_is_only_read),
    };

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    vrig_without_flushes();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
