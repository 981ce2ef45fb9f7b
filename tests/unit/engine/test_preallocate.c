/* Blocks ahead of large appends: where there are any, how many, and that no close, mark, limit or failure leaves them behind. */
#include <errno.h>
#include <sys/vfs.h>

#include "net/sys/rand.h"
#include "tests/unit/engine/unit.h"
#include "volume/engine/core/volume.h"
#include "volume/engine/location/preallocate.h"

#define LARGE_BYTES 300000u
#define SMALL_BYTES 1000u
/* What a file system may add to a file's own blocks: the last one's rest and those that list the others. */
#define SLACK_BYTES (64u * 1024u)
#define EXT4_MAGIC 0xef53

static bool ext4; /* others give blocks of their own accord, or none at all: nothing is said about them */

static bool is_roomy_ext4(const char *dir)
{
    struct statfs fs;

    assert_int_equal(statfs(dir, &fs), 0);
    return fs.f_type == EXT4_MAGIC && (uint64_t)fs.f_bavail * (uint64_t)fs.f_bsize > 100 * VOLUME_ROOM_MAX;
}

static int setup(void **state)
{
    struct fixture *f = fixture_new("ahead", LARGE_BYTES);

    ext4 = is_roomy_ext4(f->dir);
    f->o.zero_ahead_bytes = 0;
    fixture_open(f, 1);
    *state = f;
    return 0;
}

static void put(struct fixture *f, uint64_t key, size_t n)
{
    f->data[0] = (char)key;
    assert_int_equal(engine_put(&f->e, fid_of(key), f->data, n), 0);
}

static void check(struct fixture *f, uint64_t key, size_t n)
{
    f->data[0] = (char)key;
    assert_int_equal(engine_check(&f->e, fid_of(key), f->data, n), 0);
}

static struct stat stat_of(const struct fixture *f)
{
    char *path = tmpdir_path(f->dir, "3.dat");
    struct stat st;

    assert_int_equal(disk_stat(path, &st), 0);
    free(path);
    return st;
}

/* Bytes of blocks past the end of the file. */
static uint64_t ahead(const struct fixture *f)
{
    struct stat st = stat_of(f);
    uint64_t blocks = (uint64_t)st.st_blocks * 512, need = (uint64_t)st.st_size + SLACK_BYTES;

    return ext4 && blocks > need ? blocks - need : 0;
}

static void large_writes_have_some_that_grow_to_a_bound(void **state)
{
    struct fixture *f = *state;
    uint64_t most = 0, size;

    put(f, 1, SMALL_BYTES);
    assert_int_equal(ahead(f), 0);
    put(f, 2, LARGE_BYTES);
    if (!ext4)
        skip();
    assert_true(ahead(f) > 0 && ahead(f) < VOLUME_ROOM_MAX / 2);
    size = (uint64_t)stat_of(f).st_size;
    assert_true(size < 2 * LARGE_BYTES); /* the length is that of the data */
    for (uint64_t key = 3; key < 100; key++) {
        put(f, key, LARGE_BYTES);
        most = ahead(f) > most ? ahead(f) : most;
        assert_true(ahead(f) <= VOLUME_ROOM_MAX);
    }
    assert_true(most > VOLUME_ROOM_MAX / 8);
    check(f, 2, LARGE_BYTES);
    check(f, 99, LARGE_BYTES);
    engine_close(&f->e);
    assert_int_equal(ahead(f), 0);
    engine_open(&f->e, &f->o, 1);
    check(f, 1, SMALL_BYTES);
    check(f, 99, LARGE_BYTES);
}

static void a_mark_gives_it_back(void **state)
{
    struct fixture *f = *state;

    put(f, 1, LARGE_BYTES);
    assert_int_equal(store_mark(f->e.store, VOLUME, VOLUME_MARK_READONLY, true), 0);
    assert_int_equal(ahead(f), 0);
    assert_int_equal(store_mark(f->e.store, VOLUME, VOLUME_MARK_NONE, true), 0);
    put(f, 2, LARGE_BYTES);
    assert_true(!ext4 || ahead(f) > 0);
    check(f, 1, LARGE_BYTES);
    check(f, 2, LARGE_BYTES);
}

static void never_past_the_limit(void **state)
{
    struct fixture *f = *state;
    int rc = 0;

    engine_close(&f->e);
    f->o.size_limit_bytes = 6u << 20;
    engine_open(&f->e, &f->o, 1);
    for (uint64_t key = 1; rc == 0 && key < 100; key++) {
        rc = engine_put(&f->e, fid_of(key), f->data, LARGE_BYTES);
        assert_true((uint64_t)stat_of(f).st_size + ahead(f) <= f->o.size_limit_bytes + LARGE_BYTES + SLACK_BYTES);
    }
    assert_int_equal(rc, DFS_EFULL);
    assert_int_equal(ahead(f), 0);
}

static void without_it_the_file_grows_with_its_data(void **state)
{
    static const int errs[] = {EOPNOTSUPP, ENOSPC, EIO};
    struct fixture *f = *state;

    for (size_t i = 0; i < sizeof errs / sizeof errs[0]; i++) {
        fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FALLOCATE), .path_has = ".dat", .first = 1, .every = 1, .err = errs[i]});
        put(f, 1 + i, LARGE_BYTES);
        assert_int_equal(ahead(f), 0);
        fault_clear();
        /* what has been asked for once is asked for again when the file has been cut */
        assert_int_equal(store_mark(f->e.store, VOLUME, VOLUME_MARK_READONLY, true), 0);
        assert_int_equal(store_mark(f->e.store, VOLUME, VOLUME_MARK_NONE, true), 0);
        check(f, 1 + i, LARGE_BYTES);
    }
}

static void a_failed_batch_gives_it_back(void **state)
{
    struct fixture *f = *state;

    put(f, 1, SMALL_BYTES);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE), .path_has = ".dat", .first = 1, .err = EIO, .tear = true,
                                   .tear_bytes = 5000});
    assert_int_equal(engine_put(&f->e, fid_of(2), f->data, LARGE_BYTES), DFS_EIO);
    fault_clear();
    assert_int_equal(ahead(f), 0);
    put(f, 3, LARGE_BYTES);
    check(f, 1, SMALL_BYTES);
    check(f, 3, LARGE_BYTES);
}

static void a_vacuum_leaves_none(void **state)
{
    struct fixture *f = *state;

    for (uint64_t key = 1; key < 10; key++)
        put(f, key, LARGE_BYTES);
    for (uint64_t key = 1; key < 8; key++)
        assert_int_equal(engine_delete(&f->e, fid_of(key)), 0);
    assert_int_equal(store_vacuum_compact(f->e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    assert_int_equal(store_vacuum_commit(f->e.store, VOLUME, 0, NULL), 0);
    assert_int_equal(ahead(f), 0);
    put(f, 20, LARGE_BYTES);
    assert_true(!ext4 || ahead(f) > 0);
    check(f, 9, LARGE_BYTES);
    check(f, 20, LARGE_BYTES);
}

static int trim(struct volume *v, void *)
{
    (void)volume_trim(v);
    return 0;
}

static void a_trim_says_nothing_about_the_file_after_a_vacuum(void **state)
{
    struct fixture *f = *state;

    if (!ext4)
        skip();
    struct volume *v = store_get(f->e.store, VOLUME);

    put(f, 1, LARGE_BYTES);
    assert_int_equal(volume_on_writer(v, trim, NULL), 0);
    off_t trimmed_bytes = stat_of(f).st_size;

    assert_int_equal(engine_delete(&f->e, fid_of(1)), 0);
    assert_int_equal(store_vacuum_compact(f->e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    assert_int_equal(store_vacuum_commit(f->e.store, VOLUME, 0, NULL), 0);
    put(f, 2, LARGE_BYTES);
    uint64_t unused_bytes = volume_unused_bytes(v);

    volume_unref(v);
    assert_int_equal(stat_of(f).st_size, trimmed_bytes);
    assert_true(unused_bytes > 0);
}

/* What a volume at its limit will not use again belongs to others; one that a vacuum has made writable gets it anew. */
static void a_full_one_gives_back_what_was_reserved(void **state)
{
    struct fixture *f = *state;
    const uint64_t limit = 8u << 20;
    char reason[256];
    uint64_t key = 0;

    store_set_size_limit(f->e.store, limit);
    store_set_preallocates(f->e.store, true);
    assert_int_equal(store_delete_volume(f->e.store, VOLUME, false), 0);
    assert_int_equal(store_allocate(f->e.store, VOLUME, BYTES_NONE, (struct replica_placement){0}, (struct ttl){0}, 3,
                                    (uint64_t)1 << 50, reason), 0);
    assert_true(!ext4 || (ahead(f) > limit / 2 && ahead(f) <= limit));
    while (engine_put(&f->e, fid_of(++key), f->data, LARGE_BYTES) == 0)
        f->data[0] = (char)key;
    assert_int_equal(ahead(f), 0);
    for (uint64_t k = 1; k < key - 1; k++)
        assert_int_equal(engine_delete(&f->e, fid_of(k)), 0);
    assert_int_equal(store_vacuum_compact(f->e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    assert_int_equal(store_vacuum_commit(f->e.store, VOLUME, 0, NULL), 0);
    assert_true(!ext4 || (ahead(f) > limit / 2 && ahead(f) <= limit));
}

static _Atomic uint64_t said_free_bytes;

static int statvfs_as_said(const char *, struct statvfs *out)
{
    *out = (struct statvfs){.f_frsize = 1, .f_blocks = 1u << 30, .f_bavail = said_free_bytes};
    return 0;
}

static void what_was_reserved_goes_to_one_that_will_need_it(void **state)
{
    static struct disk_ops disk;
    struct fixture *f = *state;
    char reason[256];

    if (!ext4)
        skip();
    assert_int_equal(store_delete_volume(f->e.store, VOLUME, false), 0);
    engine_close(&f->e);
    disk = *disk_system_ops();
    disk.statvfs = statvfs_as_said;
    disk_set_ops(&disk);
    said_free_bytes = 1u << 30;
    store_options_min_free(&f->o, (struct min_free){.bytes = 100u << 20});
    engine_open(&f->e, &f->o, 1);
    assert_int_equal(engine_allocate(&f->e, VOLUME + 1), 0);
    assert_int_equal(store_allocate(f->e.store, VOLUME, BYTES_NONE, (struct replica_placement){0}, (struct ttl){0}, 3, 8u << 20,
                                    reason), 0);
    said_free_bytes = (100u << 20) + 2 * LARGE_BYTES;
    put(f, 1, LARGE_BYTES);
    store_maintain(f->e.store);
    assert_true(ahead(f) > 0); /* its own writes take nothing of what is free */
    assert_int_equal(engine_put(&f->e, (struct fid){VOLUME + 1, COOKIE, 1}, f->data, LARGE_BYTES), 0);
    store_maintain(f->e.store);
    assert_int_equal(ahead(f), 0);
    put(f, 2, SMALL_BYTES);
    check(f, 1, LARGE_BYTES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(large_writes_have_some_that_grow_to_a_bound, setup, fixture_free),
        cmocka_unit_test_setup_teardown(a_mark_gives_it_back, setup, fixture_free),
        cmocka_unit_test_setup_teardown(never_past_the_limit, setup, fixture_free),
        cmocka_unit_test_setup_teardown(without_it_the_file_grows_with_its_data, setup, fixture_free),
        cmocka_unit_test_setup_teardown(a_failed_batch_gives_it_back, setup, fixture_free),
        cmocka_unit_test_setup_teardown(a_vacuum_leaves_none, setup, fixture_free),
        cmocka_unit_test_setup_teardown(a_trim_says_nothing_about_the_file_after_a_vacuum, setup, fixture_free),
        cmocka_unit_test_setup_teardown(a_full_one_gives_back_what_was_reserved, setup, fixture_free),
        cmocka_unit_test_setup_teardown(what_was_reserved_goes_to_one_that_will_need_it, setup, fixture_free),
    };

    log_threshold = LOG_ERROR + 1;
    if (rand_init() != 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
