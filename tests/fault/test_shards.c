/* A holder serves a shard only if it is whole and its own, whichever file call fails or is the last before a power cut. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "tests/support/engine.h"
#include "tests/support/fault.h"
#include "tests/support/simdisk.h"
#include "tests/support/tmpdir.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_shards.h"
#include "volume/engine/trash/trash.h"

#define CLUSTER       "0b6c1d8e-5f0a-4c39-9d27-3e1f6a7b8c90"
#define OTHER_CLUSTER "1b6c1d8e-5f0a-4c39-9d27-3e1f6a7b8c90"
#define SET           0x4d2u
#define VOLUME        7u
#define BLOCKS        2u
#define SHARD_BYTES   (BLOCKS * SHARD_BLOCK_BYTES)
#define FILE_BYTES    (SHARD_BYTES + 3 * BLOCKS * 4 + SHARD_FOOTER_BYTES)
#define NAME          SHARD_DIRECTORY "/00000000000004d2.01"

static const struct shard_place place = {SET, 1, 0};
static char *root;
static char good[FILE_BYTES];
/* Only the simulated disk can tell whether a flush was made, so the real one is spared them, and the ballast too. */
static struct disk_ops quick_ops;

struct rig {
    struct engine e;
    char dir[PATH_MAX];
};

static int skip_flush(int)
{
    return 0;
}

static int reject_fallocate(int, int, off_t, off_t)
{
    errno = EOPNOTSUPP;
    return -1;
}

static void make_file(char *out, const char *cluster_id, uint64_t set_id, unsigned shard)
{
    struct shard_manifest m = {.set_id = set_id, .volume_id = VOLUME, .collection = "cold"};

    (void)snprintf(m.cluster_id, sizeof m.cluster_id, "%s", cluster_id);
    assert_int_equal(shard_geometry_make((struct erasure_code){2, 1}, 200000, 1, &m.geometry), 0);
    assert_int_equal(shard_file_bytes(&m.geometry), FILE_BYTES);
    assert_int_equal(shard_manifest_alloc_table(&m), 0);
    engine_fill(out, SHARD_BYTES, set_id + shard);
    for (size_t block = 0; block < BLOCKS; block++)
        shard_manifest_set_block_crc(&m, shard, block, crc32c(0, out + block * SHARD_BLOCK_BYTES, SHARD_BLOCK_BYTES));
    shard_manifest_seal(&m);
    shard_manifest_encode(&m, shard, (uint8_t *)out + SHARD_BYTES);
    shard_manifest_release(&m);
}

static int set_up(void **)
{
    quick_ops = *disk_system_ops();
    quick_ops.fsync = quick_ops.fdatasync = skip_flush;
    quick_ops.fallocate = reject_fallocate;
    fault_install(&quick_ops);
    make_file(good, CLUSTER, SET, 1);
    return 0;
}

static void name_dir(struct rig *r)
{
    static unsigned serial;

    (void)snprintf(r->dir, sizeof r->dir, "%s/%u", root, serial++);
}

static void open_store(struct rig *r)
{
    struct store_options o;

    engine_options(&o, r->dir);
    o.manages_trash = true;
    o.trash_ns = 86400000000000;
    engine_open(&r->e, &o, 1);
}

static void new_store(struct rig *r)
{
    name_dir(r);
    open_store(r);
    assert_int_equal(store_join_cluster(r->e.store, &(struct cluster_mark){.id = CLUSTER}, true), 0);
}

/* The second half is sent first. */
static int send_file(struct rig *r, const char *file, uint32_t tolerated)
{
    size_t half = FILE_BYTES / 2;
    int rc = store_shard_write(r->e.store, place, half, bytes_of(file + half, FILE_BYTES - half), 0);

    if (rc == 0)
        rc = store_shard_write(r->e.store, place, 0, bytes_of(file, half), 0);
    return rc != 0 ? rc : store_shard_commit(r->e.store, place, FILE_BYTES, tolerated, (struct shard_pace){0});
}

static int read_shard(struct rig *r)
{
    static char got[SHARD_BYTES];
    struct stored_shard *f;
    int rc = store_shard_get(r->e.store, place, &f);

    if (rc != 0)
        return rc;
    rc = stored_shard_read(f, 0, got, sizeof got, true);
    stored_shard_unref(f);
    if (rc == 0)
        assert_memory_equal(got, good, sizeof got);
    return rc;
}

static int confirm(struct rig *r)
{
    struct stored_shard *f;
    int rc = store_shard_get(r->e.store, place, &f);

    if (rc == 0) {
        rc = stored_shard_confirm(f);
        stored_shard_unref(f);
    }
    return rc;
}

static struct shard_file_info scrub(struct rig *r)
{
    struct shard_file_info info;
    struct stored_shard *f;

    assert_int_equal(store_shard_get(r->e.store, place, &f), 0);
    assert_int_equal(stored_shard_scrub(f, (struct shard_pace){0}), 0);
    stored_shard_unref(f);
    assert_true(store_shard_info(r->e.store, place, &info));
    return info;
}

static bool exists(const struct rig *r, const char *name)
{
    char *path = tmpdir_path(r->dir, name);
    struct stat st;
    bool found = disk_stat(path, &st) == 0;

    free(path);
    return found;
}

static void replace_file(const struct rig *r, const char *file, size_t n)
{
    char *path = tmpdir_path(r->dir, NAME);

    assert_int_equal(disk_replace_file(path, file, n), 0);
    free(path);
}

static void overwrite_file(const struct rig *r, const char *file)
{
    char *path = tmpdir_path(r->dir, NAME);
    int fd = -1;

    assert_int_equal(disk_open(path, O_WRONLY, &fd), 0);
    assert_int_equal(disk_write(fd, file, FILE_BYTES, 0), 0);
    disk_close(&fd);
    free(path);
}

static const char *with_flipped_bit(size_t offset)
{
    static char file[FILE_BYTES];

    memcpy(file, good, sizeof file);
    file[offset] ^= 1;
    return file;
}

static void test_only_an_intact_own_shard_is_committed(void **)
{
    static const size_t offsets[] = {0, SHARD_BYTES - 1, SHARD_BYTES, FILE_BYTES - SHARD_FOOTER_BYTES - 1, FILE_BYTES - 1};
    static char other[FILE_BYTES];
    struct rig r;

    new_store(&r);
    for (size_t i = 0; i < sizeof offsets / sizeof offsets[0]; i++)
        assert_int_equal(send_file(&r, with_flipped_bit(offsets[i]), 0), DFS_ECORRUPT);
    make_file(other, CLUSTER, SET, 2);
    assert_int_equal(send_file(&r, other, 0), DFS_ECORRUPT);
    make_file(other, CLUSTER, SET + 1, 1);
    assert_int_equal(send_file(&r, other, 0), DFS_ECORRUPT);
    make_file(other, OTHER_CLUSTER, SET, 1);
    assert_int_equal(send_file(&r, other, 0), DFS_EDENIED);
    assert_int_equal(store_shard_write(r.e.store, place, UINT64_MAX, BYTES_LIT("x"), 0), DFS_ETOOBIG);
    assert_int_equal(store_shard_commit(r.e.store, place, FILE_BYTES, 0, (struct shard_pace){0}), DFS_ENOTFOUND);
    assert_false(exists(&r, NAME) || exists(&r, NAME ".tmp"));

    assert_int_equal(send_file(&r, good, 0), 0);
    assert_int_equal(store_shard_commit(r.e.store, place, FILE_BYTES, 0, (struct shard_pace){0}), 0);
    assert_int_equal(send_file(&r, with_flipped_bit(0), 0), DFS_ECORRUPT);
    assert_int_equal(read_shard(&r), 0);
    assert_int_equal(confirm(&r), 0);
    engine_close(&r.e);
}

static uint64_t reserve_bytes(struct rig *r)
{
    struct location_info info;

    store_location_info(r->e.store, 0, &info);
    return info.min_free.coded_bytes;
}

static void test_a_journal_directory_takes_no_shard(void **)
{
    const struct shard_place anywhere = {.set_id = SET, .index = 1, .dir_index = SHARD_ANY_DIR};
    struct store_options o;
    struct rig r;

    name_dir(&r);
    engine_options(&o, r.dir);
    disk_type_name(BYTES_LIT(DISK_TYPE_JOURNAL_NAME), o.disk_types[0]);
    engine_open(&r.e, &o, 1);
    assert_int_equal(store_shard_write(r.e.store, place, 0, bytes_of(good, FILE_BYTES), 0), DFS_EUNAVAILABLE);
    assert_int_equal(store_shard_retire(r.e.store, anywhere, SHARD_REMOVE), 0);
    engine_close(&r.e);
}

static void test_a_reencode_is_not_reserved_for_twice(void **)
{
    static char file[FILE_BYTES];
    const struct shard_place next = {SET + 1, 1, 0};
    struct rig r;

    new_store(&r);
    make_file(file, CLUSTER, next.set_id, 1);
    assert_int_equal(send_file(&r, good, 0), 0);
    assert_int_equal(store_shard_write(r.e.store, next, 0, bytes_of(file, 1000), VOLUME + 1), 0);
    assert_int_equal(reserve_bytes(&r), FILE_BYTES);
    assert_int_equal(store_shard_abandon(r.e.store, next), 0);

    assert_int_equal(store_shard_write(r.e.store, next, 0, bytes_of(file, 1000), VOLUME), 0);
    assert_int_equal(reserve_bytes(&r), FILE_BYTES - 1000);
    assert_int_equal(store_shard_abandon(r.e.store, next), 0);
    assert_int_equal(reserve_bytes(&r), FILE_BYTES);

    for (int keeps_new = 0; keeps_new < 2; keeps_new++) {
        assert_int_equal(store_shard_write(r.e.store, next, 0, bytes_of(file, FILE_BYTES), VOLUME), 0);
        assert_int_equal(store_shard_commit(r.e.store, next, FILE_BYTES, 0, (struct shard_pace){0}), 0);
        assert_int_equal(reserve_bytes(&r), 0);
        assert_int_equal(store_shard_retire(r.e.store, keeps_new ? place : next, SHARD_TO_TRASH), 0);
        assert_int_equal(reserve_bytes(&r), FILE_BYTES);
    }
    engine_close(&r.e);
}

static int report_one_gib_free(const char *, struct statvfs *out)
{
    *out = (struct statvfs){.f_bsize = 4096, .f_frsize = 4096, .f_blocks = 1u << 20, .f_bfree = 1u << 18, .f_bavail = 1u << 18};
    return 0;
}

static void test_a_full_directory_recovers_during_a_reencode(void **)
{
    struct rig r;

    quick_ops.statvfs = report_one_gib_free;
    new_store(&r);
    assert_int_equal(send_file(&r, good, 0), 0);
    disk_location_set_low(r.e.store->locations[0], &(struct disk_space){0}, (1u << 30) + 1000);
    store_maintain(r.e.store);
    assert_true(store_directory_is_low(r.e.store, 0));
    assert_int_equal(store_shard_write(r.e.store, (struct shard_place){SET + 1, 1, 0}, 0, bytes_of(good, 2000), VOLUME), 0);
    store_maintain(r.e.store);
    assert_false(store_directory_is_low(r.e.store, 0));
    engine_close(&r.e);
    quick_ops.statvfs = disk_system_ops()->statvfs;
}

static void test_a_bad_block_is_found_and_repaired(void **)
{
    static char block_data[SHARD_BLOCK_BYTES];
    struct stored_shard *f;
    uint64_t block = 0;
    struct rig r;

    new_store(&r);
    assert_int_equal(send_file(&r, with_flipped_bit(SHARD_BYTES - 1), 1), 0);
    assert_int_equal(confirm(&r), DFS_ECORRUPT);
    engine_close(&r.e);
    open_store(&r);
    assert_int_equal(read_shard(&r), DFS_ECORRUPT);
    assert_int_equal(store_shard_get(r.e.store, place, &f), 0);
    assert_int_equal(stored_shard_read(f, 0, block_data, sizeof block_data, true), 0);
    assert_true(stored_shard_next_bad(f, &block));
    assert_int_equal(block, 1);
    assert_int_equal(stored_shard_repair(f, 1, good), DFS_ECORRUPT);
    assert_int_equal(stored_shard_repair(f, 1, good + SHARD_BLOCK_BYTES), 0);
    assert_false(stored_shard_next_bad(f, &block));
    stored_shard_unref(f);
    assert_int_equal(confirm(&r), 0);
    assert_int_equal(read_shard(&r), 0);
    engine_close(&r.e);
}

static void test_a_changed_file_is_not_trusted(void **)
{
    static char other[FILE_BYTES];
    struct rig r;

    new_store(&r);
    assert_int_equal(send_file(&r, good, 0), 0);
    make_file(other, CLUSTER, SET + 1, 1);
    overwrite_file(&r, other);
    assert_int_equal(read_shard(&r), DFS_ECORRUPT);
    replace_file(&r, with_flipped_bit(5), FILE_BYTES);
    assert_int_not_equal(confirm(&r), 0);
    assert_int_not_equal(confirm(&r), 0);
    assert_int_equal(scrub(&r).bad_blocks, 1);

    replace_file(&r, with_flipped_bit(SHARD_BYTES), FILE_BYTES); /* the CRC of another shard's block */
    store_maintain(r.e.store);
    assert_int_equal(scrub(&r).state, SHARD_FILE_DAMAGED);
    replace_file(&r, good + 1, FILE_BYTES - 1);
    store_maintain(r.e.store);
    assert_int_equal(read_shard(&r), DFS_ECORRUPT);
    replace_file(&r, good, 3);
    store_maintain(r.e.store);
    assert_int_equal(read_shard(&r), DFS_ECORRUPT);
    make_file(other, CLUSTER, SET + 1, 0);
    replace_file(&r, other, FILE_BYTES);
    store_maintain(r.e.store);
    assert_int_equal(read_shard(&r), DFS_ECORRUPT);

    assert_int_equal(send_file(&r, good, 0), 0);
    assert_int_equal(read_shard(&r), 0);
    assert_int_equal(store_shards_restore(r.e.store, SET + 1), 0); /* the misnamed file was kept */
    make_file(other, OTHER_CLUSTER, SET, 1);
    replace_file(&r, other, FILE_BYTES);
    assert_int_equal(send_file(&r, good, 0), DFS_EEXIST);
    assert_int_equal(read_shard(&r), DFS_ECORRUPT);
    engine_close(&r.e);
}

static int count_volume(void *count, const struct trash_volume *v)
{
    assert_int_equal(v->id, VOLUME);
    assert_string_equal(v->collection, "cold");
    ++*(int *)count;
    return 0;
}

static void test_a_retired_shard_is_served_until_it_is_purged(void **)
{
    struct shard_file_info info;
    struct rig r;
    int trashed = 0;

    new_store(&r);
    assert_int_equal(send_file(&r, good, 0), 0);
    assert_int_equal(store_shard_retire(r.e.store, place, SHARD_TO_TRASH), 0);
    store_maintain(r.e.store);
    assert_false(store_shard_info(r.e.store, place, &info) || exists(&r, NAME));
    assert_int_equal(read_shard(&r), 0);
    assert_int_equal(confirm(&r), DFS_ENOTFOUND);
    assert_int_equal(trash_each_volume(r.e.store, count_volume, &trashed), 0);
    assert_int_equal(trashed, 1);

    assert_int_equal(store_shards_restore(r.e.store, SET), 0);
    assert_int_equal(scrub(&r).bad_blocks, 0);
    assert_int_equal(confirm(&r), 0);
    assert_int_equal(store_shard_retire(r.e.store, place, SHARD_TO_TRASH), 0);
    assert_int_equal(trash_purge(r.e.store, VOLUME, NULL), 0);
    assert_int_equal(read_shard(&r), DFS_ENOTFOUND);
    assert_int_equal(store_shards_restore(r.e.store, SET), DFS_ENOTFOUND);

    assert_int_equal(send_file(&r, good, 0), 0);
    assert_int_equal(store_shard_retire(r.e.store, place, SHARD_TO_TRASH), 0);
    assert_int_equal(store_shard_retire(r.e.store, place, SHARD_PURGE), 0);
    assert_int_equal(read_shard(&r), DFS_ENOTFOUND);
    assert_int_equal(store_shards_restore(r.e.store, SET), DFS_ENOTFOUND);
    engine_close(&r.e);
}

static void test_each_call_fails(void **)
{
    struct rig r;
    bool struck = true;

    new_store(&r);
    for (uint64_t n = 1; struck; n++) {
        int rule = fault_add(&(struct fault_rule){.calls = FAULT_ANY, .path_has = SHARD_DIRECTORY, .first = n, .err = EIO});
        int rc = send_file(&r, good, 0);

        struck = fault_hits(rule) > 0;
        fault_clear();
        store_maintain(r.e.store);
        assert_true(struck || rc == 0);
        assert_false(exists(&r, NAME ".tmp"));
        int read_rc = read_shard(&r);
        assert_true(read_rc == 0 || (rc != 0 && read_rc == DFS_ENOTFOUND));
        assert_int_equal(store_shard_retire(r.e.store, place, SHARD_REMOVE), 0);
    }
    engine_close(&r.e);
}

/* After the commit has returned, the shard is in place or in the trash. */
static void test_a_power_cut_at_each_step(void **)
{
    bool cut = true;

    for (uint64_t step = 1; cut; step++) {
        struct rig r, after[2];

        new_store(&r);
        engine_close(&r.e);
        struct simdisk *sim = simdisk_new(r.dir);
        simdisk_activate(sim);
        open_store(&r);
        simdisk_crash_after(sim, step);
        bool committed = send_file(&r, good, 0) == 0;
        if (committed)
            (void)store_shard_retire(r.e.store, place, SHARD_TO_TRASH);
        cut = simdisk_dead(sim);
        assert_true(cut || committed);
        for (uint64_t i = 0; i < 2; i++) {
            name_dir(&after[i]);
            simdisk_crash(sim, 2 * step + i, i == 0 ? SIMDISK_DROP_ALL : SIMDISK_RANDOM, after[i].dir);
        }
        engine_close(&r.e);
        simdisk_free(sim);
        disk_set_ops(&quick_ops);
        for (uint64_t i = 0; i < 2; i++) {
            open_store(&after[i]);
            assert_false(exists(&after[i], NAME ".tmp"));
            int rc = store_shards_restore(after[i].e.store, SET);
            assert_true(rc == 0 || (!committed && rc == DFS_ENOTFOUND));
            assert_int_equal(read_shard(&after[i]), rc);
            engine_close(&after[i].e);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_an_intact_own_shard_is_committed),
        cmocka_unit_test(test_a_journal_directory_takes_no_shard),
        cmocka_unit_test(test_a_reencode_is_not_reserved_for_twice),
        cmocka_unit_test(test_a_full_directory_recovers_during_a_reencode),
        cmocka_unit_test(test_a_bad_block_is_found_and_repaired),
        cmocka_unit_test(test_a_changed_file_is_not_trusted),
        cmocka_unit_test(test_a_retired_shard_is_served_until_it_is_purged),
        cmocka_unit_test(test_each_call_fails),
        cmocka_unit_test(test_a_power_cut_at_each_step), /* last, because it replaces the table of faults */
    };

    root = tmpdir_new("shards");
    int failed = cmocka_run_group_tests(tests, set_up, NULL);
    fault_remove();
    tmpdir_free(root);
    return failed;
}
