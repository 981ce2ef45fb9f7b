/* A power failure at any step of a vacuum, a purge, a drop or an undelete loses no past version. */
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

#include "needle/err.h"
#include "tests/support/engine.h"
#include "tests/support/fault.h"
#include "tests/support/simdisk.h"
#include "tests/support/tmpdir.h"
#include "volume/engine/base/epoch.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/trash/trash.h"

#define VOLUME 7
#define CRASHES 2
#define MANY 200u

enum { OVERWRITTEN = 1, DELETED, PURGED };

static char *root;

static struct fid fid_of(uint64_t key)
{
    return (struct fid){VOLUME, 0xc00c1e, key};
}

static const char *new_path(char out[PATH_MAX])
{
    static unsigned serial;

    (void)snprintf(out, PATH_MAX, "%s/%u", root, serial++);
    return out;
}

static void open_with_trash(struct engine *e, const char *dir, uint32_t loops)
{
    struct store_options o;

    engine_options(&o, dir);
    o.manages_trash = true;
    o.trash_ns = 86400000000000;
    engine_open(e, &o, loops);
}

static void write_history(struct engine *e, const char *dir, uint64_t keys)
{
    open_with_trash(e, dir, 1);
    assert_int_equal(engine_allocate(e, VOLUME), 0);
    for (uint64_t key = 1; key <= keys; key++) {
        assert_int_equal(engine_put(e, fid_of(key), (const char *)&key, sizeof key), 0);
        assert_int_equal(key == OVERWRITTEN ? engine_put(e, fid_of(key), "new", 3) : engine_delete(e, fid_of(key)), 0);
    }
}

static int vacuum(struct store *s)
{
    int rc = store_vacuum_compact(s, VOLUME, 0, NULL, NULL, NULL);

    return rc == 0 ? store_vacuum_commit(s, VOLUME, 0, NULL) : rc;
}

static int purge(struct store *s)
{
    struct file_version file = {.key = PURGED, .cookie = fid_of(PURGED).cookie};

    return trash_purge(s, VOLUME, &(struct version_list){.v = &file, .count = 1});
}

static int bring_back(void *s, const struct trash_volume *v)
{
    int rc = v->dropped_ns != 0 ? trash_restore_volume(s, v->id, v->dropped_ns) : 0;

    return rc == 0 && v->dropped_ns != 0 ? store_mount(s, v->id) : rc;
}

/* How often the first version of that key is kept, and whole. */
static unsigned times_kept(struct store *s, uint64_t key)
{
    struct version_list all = {0}, keys = {.v = &(struct file_version){.key = key}, .count = 1};
    unsigned count = 0;

    assert_int_equal(trash_each(s, &(struct trash_query){.volume_id = VOLUME, .keys = &keys}, version_list_add, &all), 0);
    for (size_t i = 0; i < all.count; i++) {
        struct trash_span span = {&all.v[i], 1, needle_data_offset(NEEDLE_V3), sizeof key};
        uint64_t data;

        count += all.v[i].kind == VERSION_DEAD && trash_read(s, VOLUME, &span, (char *)&data) == 0 && data == key;
    }
    free(all.v);
    return count;
}

static void expect_history(const char *dir, bool purged)
{
    struct engine e;

    open_with_trash(&e, dir, 1);
    assert_int_equal(trash_each_volume(e.store, bring_back, e.store), 0);
    assert_int_equal(engine_check(&e, fid_of(OVERWRITTEN), "new", 3), 0);
    assert_int_equal(engine_check(&e, fid_of(DELETED), "", 0), DFS_ENOTFOUND);
    assert_int_equal(vacuum(e.store), 0);
    assert_int_equal(purged ? 0 : purge(e.store), 0);
    for (uint64_t key = 1; key <= PURGED; key++)
        assert_int_equal(times_kept(e.store, key), key != PURGED);
    engine_close(&e);
    tmpdir_remove(dir);
}

static void test_a_power_cut_at_each_step(void **)
{
    char dir[PATH_MAX], into[CRASHES][PATH_MAX];
    uint64_t step = 0;

    for (bool cut = true; cut;) {
        struct engine e;

        assert_int_equal(disk_mkdir(new_path(dir)), 0);
        struct simdisk *sim = simdisk_new(dir);
        simdisk_activate(sim);
        write_history(&e, dir, PURGED);
        simdisk_crash_after(sim, ++step);
        bool purged = vacuum(e.store) == 0 && purge(e.store) == 0;
        bool done = purged && store_drop_volume(e.store, VOLUME) == 0 && trash_each_volume(e.store, bring_back, e.store) == 0;
        cut = simdisk_dead(sim);
        assert_true(cut || done);
        for (uint64_t i = 0; i < CRASHES; i++)
            simdisk_crash(sim, step * CRASHES + i, i == 0 ? SIMDISK_DROP_ALL : SIMDISK_RANDOM, new_path(into[i]));
        engine_close(&e);
        simdisk_free(sim);
        for (int i = 0; i < CRASHES; i++)
            expect_history(into[i], purged);
    }
    print_message("%u steps\n", (unsigned)step);
}

static int spoil_middle_row(const char *name, void *trash)
{
    char *path = tmpdir_path(trash, name);
    int fd = -1;

    assert_int_equal(disk_open(path, O_WRONLY, &fd), 0);
    assert_int_equal(disk_write(fd, "x", 1, 16 + MANY / 2 * VERSION_ENTRY_BYTES), 0);
    disk_close(&fd);
    free(path);
    return 0;
}

static void test_a_damaged_row_costs_one_version(void **)
{
    char dir[PATH_MAX], *trash = tmpdir_path(new_path(dir), "dfs.attic");
    struct engine e;

    write_history(&e, dir, MANY);
    assert_int_equal(vacuum(e.store), 0);
    for (uint64_t key = 1; key <= MANY; key++)
        assert_int_equal(times_kept(e.store, key), 1);
    assert_int_equal(disk_list(trash, spoil_middle_row, trash), 0);
    for (uint64_t key = 1; key <= MANY; key++)
        assert_int_equal(times_kept(e.store, key), key != MANY / 2 + 1);
    engine_close(&e);
    free(trash);
}

static void test_a_read_error_fails_a_purge_and_costs_nothing(void **)
{
    char dir[PATH_MAX];
    struct engine e;
    uint64_t nth = 0;

    fault_install(NULL);
    write_history(&e, new_path(dir), MANY);
    assert_int_equal(vacuum(e.store), 0);
    for (bool failed = true; failed;) {
        int id = fault_add(&(struct fault_rule){.calls = FAULT(FAULT_READ), .path_has = ".box", .first = ++nth, .err = EIO});

        failed = purge(e.store) != 0;
        assert_int_equal(failed, fault_hits(id));
        fault_clear();
    }
    assert_true(nth > 2);
    for (uint64_t key = 1; key <= MANY; key++)
        assert_int_equal(times_kept(e.store, key), key != PURGED);
    engine_close(&e);
    fault_remove();
}

static atomic_bool room_is_taken;

static int statvfs_as_taken(const char *path, struct statvfs *out)
{
    int rc = disk_system_ops()->statvfs(path, out);

    out->f_bavail = atomic_load(&room_is_taken) ? 0 : out->f_blocks;
    return rc;
}

static void give_room(void *)
{
    atomic_store(&room_is_taken, false);
}

/* As the old .dat of a vacuum does, when a loop was slow to let go of it. */
static void test_what_is_retired_makes_room_first(void **)
{
    struct disk_ops ops = *disk_system_ops();
    struct epoch_slot *reader;
    char dir[PATH_MAX];
    struct engine e;

    ops.statvfs = statvfs_as_taken;
    disk_set_ops(&ops);
    write_history(&e, new_path(dir), DELETED);
    assert_int_equal(vacuum(e.store), 0);
    engine_close(&e);
    open_with_trash(&e, dir, 0); /* so that there is no other reader */
    struct epoch *epoch = e.store->shared.epoch;
    assert_int_equal(epoch_register(epoch, &reader), 0);
    atomic_store(&room_is_taken, true);
    epoch_retire(epoch, NULL, give_room);
    epoch_unregister(epoch, reader);
    store_maintain(e.store);
    assert_int_equal(times_kept(e.store, DELETED), 1);
    engine_close(&e);
    disk_set_ops(NULL);
}

static void test_a_small_write_evicts_trash_without_a_free_byte(void **)
{
    struct disk_ops ops = *disk_system_ops();
    char dir[PATH_MAX];
    struct engine e;

    ops.statvfs = statvfs_as_taken;
    disk_set_ops(&ops);
    write_history(&e, new_path(dir), DELETED);
    assert_int_equal(vacuum(e.store), 0);
    atomic_store(&room_is_taken, true);
    assert_int_equal(
        location_reserve_admit(e.store->locations[0], COLLECTION_JOURNAL_LOG, 1, 0, (struct reserve_claim){CLAIM_PLAIN, 0}), 0);
    give_room(NULL);
    assert_int_equal(times_kept(e.store, DELETED), 0);
    engine_close(&e);
    disk_set_ops(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_power_cut_at_each_step),
        cmocka_unit_test(test_a_damaged_row_costs_one_version),
        cmocka_unit_test(test_a_read_error_fails_a_purge_and_costs_nothing),
        cmocka_unit_test(test_what_is_retired_makes_room_first),
        cmocka_unit_test(test_a_small_write_evicts_trash_without_a_free_byte),
    };

    root = tmpdir_new("attic");
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    tmpdir_free(root);
    return failed;
}
