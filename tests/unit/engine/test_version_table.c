/* Deletes and listings take cookies from the version table, never trust a wrong one, and keep the digest right. */
#include "tests/unit/engine/unit.h"

#include <errno.h>

#include "tests/support/volume_rig.h"
#include "volume/engine/files/quarantine_files.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/files/volume_remove.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_quarantine.h"
#include "volume/engine/store_raw.h"
#include "volume/engine/store_space.h"

#define KEYS        600u
#define LARGE_BYTES ((1u << 20) + 1000u)
#define TABLE       "s3_3.ver"
/* The header twice and the trailer of one record, when the table is first used. */
#define TRUST_READS 3u

static void open_engine(struct fixture *f)
{
    engine_open(&f->e, &f->o, 1);
    store_set_gateway_collections(f->e.store, (struct gateway_collections){"log", "data", "s3", "fs"});
}

static void reopen(struct fixture *f)
{
    engine_close(&f->e);
    open_engine(f);
}

/* Sizes vary widely, so that an estimate from the offset misses. */
static size_t bytes_of_key(uint64_t key)
{
    return key < 4 ? LARGE_BYTES : key % 100 == 0 ? 70000 : 10 + key;
}

static void put_keys(struct fixture *f, uint64_t first, uint64_t last)
{
    for (uint64_t key = first; key <= last; key++)
        assert_int_equal(engine_put(&f->e, fid_of(key), f->data, bytes_of_key(key)), 0);
}

static int set_up(void **state)
{
    struct fixture *f = fixture_new("versions", LARGE_BYTES);
    char reason[256];

    f->o.durability = DURABILITY_NONE;
    open_engine(f);
    assert_int_equal(
        store_allocate(f->e.store, VOLUME, BYTES_LIT("s3"), (struct replica_placement){0}, (struct ttl){0}, NEEDLE_V3, 0, reason),
        0);
    store_save_role(f->e.store, VOLUME);
    put_keys(f, 1, KEYS);
    *state = f;
    return 0;
}

static int count_calls(enum fault_call call, const char *path_has)
{
    fault_clear();
    return fault_add(&(struct fault_rule){.calls = FAULT(call), .path_has = path_has, .every = 1});
}

static void expect_right_digest(struct fixture *f)
{
    struct replica_facts facts;
    bool differed = true;

    assert_int_equal(store_replica_facts(f->e.store, VOLUME, &facts), 0);
    assert_true(facts.summed);
    assert_int_equal(store_replica_compute_digest(f->e.store, VOLUME, NULL, NULL, &differed), 0);
    assert_false(differed);
}

static int read_cookie(struct fixture *f, struct fid fid)
{
    struct engine_op op = {.kind = ENGINE_GET, .fid = fid, .read = {.meta_only = true, .cookie_only = true}};

    engine_start(&f->e, 0, &op);
    int rc = engine_wait(&op);

    engine_release(&op);
    return rc;
}

/* Deletes every third key as the primary of a replica set does, from the last one down.  Returns the reads of the .dat, other than
 * that of its superblock before each batch. */
static uint64_t delete_third(struct fixture *f, uint64_t remainder)
{
    int reads = count_calls(FAULT_READ, ".dat");

    for (uint64_t key = KEYS; key > 0; key--) {
        if (key % 3 != remainder)
            continue;
        assert_int_equal(read_cookie(f, fid_of(key)), 0);
        assert_int_equal(engine_delete(&f->e, fid_of(key)), 0);
    }
    uint64_t count = fault_hits(reads) - KEYS / 3;

    expect_right_digest(f);
    return count;
}

static bool has_file(const struct fixture *f, const char *name)
{
    char *path = tmpdir_path(f->dir, name);
    struct stat st;
    int rc = disk_stat(path, &st);

    free(path);
    return rc == 0;
}

static void deletes_read_no_record(void **state)
{
    struct fixture *f = *state;

    assert_int_equal(delete_third(f, 0), 0);
    reopen(f);
    assert_in_range(delete_third(f, 1), 1, TRUST_READS);
    assert_int_equal(store_vacuum_compact(f->e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    assert_int_equal(engine_put(&f->e, fid_of(2), f->data, 77), 0);
    assert_int_equal(store_vacuum_commit(f->e.store, VOLUME, 0, NULL), 0);
    reopen(f);
    assert_in_range(delete_third(f, 2), 1, TRUST_READS);
    assert_int_equal(store_delete_volume(f->e.store, VOLUME, false), 0);
    assert_false(has_file(f, TABLE));
}

static void a_wrong_cookie_deletes_nothing(void **state)
{
    struct fixture *f = *state;

    for (uint64_t key = 1; key <= KEYS; key += KEYS - 1) { /* in the file, and pending */
        struct fid guess = {VOLUME, COOKIE + 1, key};

        assert_int_equal(read_cookie(f, guess), DFS_ECOOKIE);
        assert_int_equal(engine_delete(&f->e, guess), DFS_ECOOKIE);
        assert_int_equal(engine_check(&f->e, fid_of(key), f->data, bytes_of_key(key)), 0);
    }
}

static void a_listing_reads_no_record(void **state)
{
    struct fixture *f = *state;
    struct raw_volume *raw;

    assert_int_equal(raw_open(f->e.store, VOLUME, &raw), 0);
    int reads = count_calls(FAULT_READ, "s3_3.");

    for (uint64_t key = 1; key <= KEYS; key++) {
        uint32_t cookie = 0;

        assert_true(raw_find_cookie(raw, key, &cookie));
        assert_int_equal(cookie, COOKIE);
    }
    assert_in_range(fault_hits(reads), 1, 3 * KEYS / VERSION_PAGE_ENTRIES);
    raw_close(raw);
}

/* The key is written again with another cookie, at the same offset and with the same size, by a release without tables. */
static void the_table_of_another_history_is_not_trusted(void **state)
{
    struct fixture *f = *state;
    struct fid old = fid_of(KEYS + 1), reused = {VOLUME, COOKIE + 1, KEYS + 1};
    char *backup = tmpdir_new("versions");
    size_t n;

    engine_close(&f->e);
    vrig_copy_folder(f->dir, backup);
    open_engine(f);
    assert_int_equal(engine_put(&f->e, old, f->data, 100), 0);
    engine_close(&f->e);
    char *table = vrig_read_file(f->dir, TABLE, &n);

    vrig_copy_folder(backup, f->dir);
    open_engine(f);
    assert_int_equal(engine_put(&f->e, reused, f->data, 100), 0);
    for (int writes = 0; writes < 2; writes++) { /* a reader or the writer meets the table first */
        engine_close(&f->e);
        vrig_write_file(f->dir, TABLE, table, n);
        open_engine(f);
        if (writes == 1) {
            put_keys(f, KEYS + 2, KEYS + 3);
            reopen(f);
        }
        assert_int_equal(engine_delete(&f->e, old), DFS_ECOOKIE);
        assert_int_equal(engine_check(&f->e, reused, f->data, 100), 0);
    }
    free(table);
    tmpdir_free(backup);
}

static int write_during_scrub(void *fixture, uint64_t)
{
    put_keys(fixture, KEYS - 1, KEYS - 1);
    return engine_put(&((struct fixture *)fixture)->e, fid_of(KEYS - 1), "changed", 7);
}

static void scrub_rebuilds_a_damaged_table(void **state)
{
    struct fixture *f = *state;
    struct scrub_pass pass = {.volume_id = VOLUME, .pace = write_during_scrub, .arg = f};
    size_t n;

    engine_close(&f->e);
    char *table = vrig_read_file(f->dir, TABLE, &n);

    for (size_t at = 0; at + VERSION_TABLE_ENTRY_BYTES < n; at += 37)
        table[at] ^= 0x10;
    vrig_write_file(f->dir, TABLE, table, n);
    free(table);
    open_engine(f);
    assert_true(delete_third(f, 0) > KEYS / 3);
    assert_int_equal(store_scrub(f->e.store, &pass), 0);
    assert_int_equal(delete_third(f, (KEYS - 1) % 3), 0);
}

static void a_table_that_fails_fails_nothing_else(void **state)
{
    struct fixture *f = *state;

    (void)fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE), .path_has = ".ver", .every = 1, .err = ENOSPC});
    (void)fault_add(&(struct fault_rule){.calls = FAULT(FAULT_READ), .path_has = ".ver", .every = 1, .err = EIO});
    put_keys(f, KEYS + 1, KEYS + VERSION_PAGE_ENTRIES);
    assert_int_equal(engine_delete(&f->e, fid_of(3)), 0);
    assert_int_equal(store_vacuum_compact(f->e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    assert_int_equal(store_vacuum_commit(f->e.store, VOLUME, 0, NULL), 0);
    assert_false(has_file(f, TABLE) || has_file(f, TABLE "-1"));
    reopen(f);
    assert_true(delete_third(f, 1) > KEYS / 3);
}

static void a_quarantine_removes_the_table(void **state)
{
    struct fixture *f = *state;

    assert_true(has_file(f, TABLE));
    assert_int_equal(store_quarantine(f->e.store, VOLUME), 0);
    assert_false(has_file(f, TABLE));
}

static void the_quarantine_of_leftovers_removes_the_table(void **state)
{
    struct fixture *f = *state;
    struct volume *v = store_get(f->e.store, VOLUME);
    char *dat = tmpdir_path(f->dir, "s3_3.dat");

    assert_true(has_file(f, TABLE));
    assert_int_equal(disk_unlink(dat), 0);
    assert_int_equal(volume_quarantine_files(v), 0);
    assert_false(has_file(f, TABLE));
    volume_unref(v);
    free(dat);
}

/* Only the loader may read a volume's inodes, because the server serves nothing before its directories are listed. */
static void a_start_examines_no_volume_and_removes_unused_tables(void **state)
{
    struct fixture *f = *state;
    struct store *store;

    engine_close(&f->e);
    vrig_write_file(f->dir, TABLE "-1", "x", 1);
    vrig_write_file(f->dir, "s3_4.ver", "x", 1);
    int stats = count_calls(FAULT_STAT, "s3_3.dat");

    assert_int_equal(store_open(&f->o, &store), 0);
    assert_int_equal(fault_hits(stats), 0);
    store_stop(store);
    store_free(store);
    assert_true(has_file(f, TABLE) && !has_file(f, TABLE "-1") && !has_file(f, "s3_4.ver"));
    open_engine(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(deletes_read_no_record, set_up, fixture_free),
        cmocka_unit_test_setup_teardown(a_wrong_cookie_deletes_nothing, set_up, fixture_free),
        cmocka_unit_test_setup_teardown(a_quarantine_removes_the_table, set_up, fixture_free),
        cmocka_unit_test_setup_teardown(the_quarantine_of_leftovers_removes_the_table, set_up, fixture_free),
        cmocka_unit_test_setup_teardown(a_listing_reads_no_record, set_up, fixture_free),
        cmocka_unit_test_setup_teardown(the_table_of_another_history_is_not_trusted, set_up, fixture_free),
        cmocka_unit_test_setup_teardown(scrub_rebuilds_a_damaged_table, set_up, fixture_free),
        cmocka_unit_test_setup_teardown(a_table_that_fails_fails_nothing_else, set_up, fixture_free),
        cmocka_unit_test_setup_teardown(a_start_examines_no_volume_and_removes_unused_tables, set_up, fixture_free),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
