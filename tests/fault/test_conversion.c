/* A power failure or an I/O error at any file call of a conversion leaves one whole form of the replica, and only a shard set that
 * the replica reported as used. */
#include <errno.h>
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include <cmocka.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "tests/support/coded_rig.h"
#include "tests/support/fault.h"
#include "tests/support/simdisk.h"
#include "tests/support/tmpdir.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/store_raw.h"

#define LATE_BYTES   (1u << 20)
#define FREE_BYTES   (5u << 19)
#define LARGE_STRIDE 3u /* between the power cuts of a replica with such files */

struct direction {
    uint64_t from, to;
    bool seeds;
    bool in_place; /* three files of LATE_BYTES are written after the encode, and only FREE_BYTES are free */
};

static const struct direction directions[] = {
    {.to = 1}, {.from = 1, .to = 2}, {.from = 1}, {.to = 1, .seeds = true}, {.from = 1, .to = 2, .in_place = true},
};
static const enum simdisk_mode modes[] = {SIMDISK_DROP_ALL, SIMDISK_KEEP_ALL, SIMDISK_RANDOM};

#define DIRECTIONS (sizeof directions / sizeof *directions)
#define MODES      (sizeof modes / sizeof *modes)

static char *root;
static uint64_t seed, free_bytes;
static const struct disk_ops *real_disk;

static const char *new_path(char out[PATH_MAX])
{
    static unsigned serial;

    (void)snprintf(out, PATH_MAX, "%s/%u", root, serial++);
    return out;
}

static bool has_file(const char *dir, const char *name)
{
    char *path = tmpdir_path(dir, name);
    struct stat st;
    bool exists = disk_stat(path, &st) == 0;

    free(path);
    return exists;
}

static int report_free_bytes(const char *path, struct statvfs *out)
{
    int rc = real_disk->statvfs(path, out);

    if (rc != 0)
        return rc;
    out->f_bavail = free_bytes / out->f_frsize;
    return rc;
}

/* Lasts until fault_remove(). */
static void leave_free(const struct disk_ops *under, uint64_t bytes)
{
    static struct disk_ops ops;

    real_disk = under;
    free_bytes = bytes;
    ops = *under;
    ops.statvfs = report_free_bytes;
    fault_install(&ops);
}

/* The target lacks one live version, and has one that is dead. */
static void make_history(struct crig *c, const char *dir, struct direction d)
{
    *c = (struct crig){0};
    crig_open(c, dir);
    for (uint32_t key = 1; key <= 5; key++)
        assert_int_equal(crig_put(c, key, key == 5 ? 0 : 600 * key), 0);
    crig_encode(c, 1);
    assert_int_equal(d.from != 0 ? crig_convert(c, d.from) : 0, 0);
    crig_encode(c, 2);
    assert_int_equal(crig_delete(c, 1), 0);
    assert_int_equal(crig_put(c, 2, 900), 0);
    for (uint32_t key = 6; d.in_place && key < 9; key++)
        assert_int_equal(crig_put(c, key, LATE_BYTES), 0);
}

static int offer_catalog(void *arg, struct stub_page *page)
{
    const struct crig *c = arg;
    const struct crig_set *set = &c->sets[page->shard_set];

    page->count = (uint32_t)set->stub_count;
    memcpy(page->stubs, set->content + set->records_bytes, set->stub_count * STUB_BYTES);
    return 0;
}

static int convert(struct crig *c, struct direction d)
{
    struct conversion conversion = crig_conversion(c, d.to);
    struct vacuum_outcome out;

    if (d.seeds) {
        rrig_guard(&c->r, (struct replica_guard){.generation = 1, .backfilling = true});
        conversion.seed = offer_catalog;
        conversion.generation = 1;
    }
    return store_convert(c->r.e.store, &conversion, &out);
}

/* Opens the directory, and returns the shard set that it uses. A conversion that was stopped in its swap is then repeated. */
static uint64_t expect_whole(struct crig *c, const char *dir, struct direction d)
{
    bool was_swapping = has_file(dir, "3.cpc");

    crig_open(c, dir);
    struct volume_info info = crig_info(c);

    assert_int_equal(info.no_write, 0);
    assert_true(info.shard_set == d.from || info.shard_set == d.to);
    assert_false(has_file(dir, "3.cpd") || has_file(dir, "3.cpx") || has_file(dir, "3.cpc"));
    assert_int_equal(crig_wrong_key(c), 0);
    assert_true(crig_digest_is_right(c));
    if (d.in_place) {
        store_vacuum_resume(c->r.e.store, 0);
        assert_false(has_file(dir, "3.cpo") || has_file(dir, "3.cpm"));
        assert_int_equal(crig_wrong_key(c), 0);
    }
    if (was_swapping && info.shard_set != d.to) {
        assert_int_equal(convert(c, d), 0);
        assert_int_equal(crig_wrong_key(c), 0);
    }
    crig_close(c);
    tmpdir_remove(dir);
    return info.shard_set;
}

/* Returns whether the power was cut before the conversion had ended. */
static bool cut_power_at(struct direction d, uint64_t step, unsigned *marked)
{
    char dir[PATH_MAX], into[MODES][PATH_MAX];
    struct shard_set_uses uses;
    struct crig c;

    assert_int_equal(disk_mkdir(new_path(dir)), 0);
    struct simdisk *sim = simdisk_new(dir);
    simdisk_activate(sim);
    make_history(&c, dir, d);
    if (d.in_place)
        leave_free(simdisk_ops(), FREE_BYTES);
    simdisk_crash_after(sim, step);
    int rc = convert(&c, d);
    bool cut = simdisk_dead(sim);

    assert_true(cut || rc == 0);
    assert_int_equal(store_shard_set_uses(c.r.e.store, RRIG_VOLUME, &uses), 0);
    for (size_t i = 0; i < MODES; i++)
        simdisk_crash(sim, (seed << 16) + step, modes[i], new_path(into[i]));
    crig_close(&c);
    if (d.in_place)
        fault_remove();
    simdisk_free(sim);
    for (size_t i = 0; i < MODES; i++) {
        bool has_old_dat = has_file(into[i], "3.cpd");

        *marked += has_old_dat && has_file(into[i], "3.cpc");
        uint64_t found = expect_whole(&c, into[i], d);

        assert_true(rc != 0 || found == d.to);
        assert_true(!has_old_dat || found == d.from);
        assert_true(found == 0 || found == uses.by_superblock || found == uses.by_conversion);
    }
    crig_free_sets(&c);
    tmpdir_remove(dir);
    return cut;
}

static void test_a_power_cut_at_each_call(void **)
{
    for (size_t i = 0; i < DIRECTIONS; i++) {
        unsigned marked = 0;

        for (uint64_t step = 1; cut_power_at(directions[i], step, &marked);)
            step += directions[i].in_place && getenv("DFS_TEST_WHOLE") == NULL ? LARGE_STRIDE : 1;
        assert_true(marked > 0);
    }
}

/* Returns whether the conversion has made that many calls. */
static bool fail_call(struct direction d, uint64_t nth)
{
    char dir[PATH_MAX];
    struct crig c;
    int err = nth % 2 == 0 ? EIO : ENOSPC;

    assert_int_equal(disk_mkdir(new_path(dir)), 0);
    make_history(&c, dir, d);
    int rule = fault_add(&(struct fault_rule){
        .calls = FAULT_MUTATING | FAULT(FAULT_OPEN) | FAULT(FAULT_READ), .path_has = dir, .first = nth, .err = err});
    int rc = convert(&c, d);
    bool failed = fault_hits(rule) > 0;

    fault_clear();
    assert_true(failed || rc == 0);
    assert_int_equal(crig_wrong_key(&c), 0);
    uint64_t served = crig_info(&c).shard_set;

    assert_true(rc != 0 || served == d.to);
    (void)crig_put(&c, 3, 800); /* if this is acknowledged, it must last */
    crig_close(&c);
    assert_int_equal(expect_whole(&c, dir, d), served);
    crig_free_sets(&c);
    return failed;
}

static void test_an_error_at_each_call(void **)
{
    fault_install(NULL);
    for (uint64_t nth = 1; fail_call(directions[1], nth);)
        nth++;
    fault_remove();
}

static int add_to_crc(void *crc, struct bytes piece, uint64_t)
{
    *(uint32_t *)crc = crc32c(*(uint32_t *)crc, piece.p, piece.n);
    return 0;
}

/* Of the .dat that a backup gets. */
static uint32_t exported_crc(struct crig *c)
{
    struct raw_volume *raw;
    uint32_t crc = 0;

    assert_int_equal(raw_open(c->r.e.store, RRIG_VOLUME, &raw), 0);
    assert_int_equal(raw_expand(raw), 0);
    assert_int_equal(raw_each_piece(raw, ".dat", 0, UINT64_MAX, add_to_crc, &crc), 0);
    raw_close(raw);
    return crc;
}

/* The copy stops after its first step, and the replica is served in that state. */
static void test_late_records_need_no_room_of_their_own(void **)
{
    for (const struct direction *whole = directions; !whole->seeds; whole++) {
        struct direction d = {whole->from, whole->to, .in_place = true};
        char dir[PATH_MAX];
        struct crig c;

        assert_int_equal(disk_mkdir(new_path(dir)), 0);
        make_history(&c, dir, d);
        leave_free(disk_system_ops(), FREE_BYTES);
        fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FTRUNCATE), .path_has = "3.dat", .every = 1, .err = EIO});
        assert_int_equal(convert(&c, d), 0);
        fault_remove();
        assert_true(has_file(dir, "3.cpo"));
        assert_int_equal(crig_wrong_key(&c), 0);
        assert_int_equal(crig_is_stub(&c, 3), d.to != 0);
        uint32_t crc = exported_crc(&c);

        store_vacuum_resume(c.r.e.store, 0);
        assert_false(has_file(dir, "3.cpo"));
        assert_int_equal(exported_crc(&c), crc);
        crig_close(&c);
        assert_int_equal(expect_whole(&c, dir, d), d.to);
        crig_free_sets(&c);
    }
}

/* The call that creates the new .dat fails, which shows what had been done before. */
static void test_a_full_disk_gives_its_reserve_before_the_table_is_written(void **)
{
    char dir[PATH_MAX];
    struct crig c;

    assert_int_equal(disk_mkdir(new_path(dir)), 0);
    make_history(&c, dir, directions[0]);
    struct disk_location *loc = c.r.e.store->locations[0];

    leave_free(disk_system_ops(), 0);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_OPEN), .path_has = "3.cpd", .err = ENOSPC});
    assert_int_equal(convert(&c, directions[0]), DFS_ENOSPC);
    assert_true(location_ballast_bytes(loc) <= LOCATION_BALLAST_VACUUM_BYTES);
    crig_close(&c);
    fault_remove();
    assert_int_equal(expect_whole(&c, dir, directions[0]), 0);
    crig_free_sets(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_late_records_need_no_room_of_their_own),
        cmocka_unit_test(test_a_power_cut_at_each_call),
        cmocka_unit_test(test_an_error_at_each_call),
        cmocka_unit_test(test_a_full_disk_gives_its_reserve_before_the_table_is_written),
    };

    seed = rrig_init();
    root = tmpdir_new("conversion");
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    tmpdir_free(root);
    return failed;
}
