/* A move between two data directories loses nothing and leaves one current replica, whichever call fails or is the last before a
 * power cut, and whichever directory is missing afterwards. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/memory.h"
#include "tests/support/engine.h"
#include "tests/support/fault.h"
#include "tests/support/simdisk.h"
#include "tests/support/tmpdir.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/move/store_move.h"
#include "volume/engine/store_quarantine.h"
#include "volume/engine/trash/trash.h"

#define VOLUME 7
#define GENERATION 5
#define LARGE_BYTES 20000u
#define WRITERS 3u
#define MOVES_UNDER_LOAD 6u

enum { SOURCE, TARGET };
enum dirs { ONLY_SOURCE = 1, ONLY_TARGET = 2, BOTH = 3 };
/* The first version of IN_TRASH is in a trash segment, and that of DEAD is in the .dat. */
enum { KEPT = 1, IN_TRASH, DEAD, DURING, AFTER };

static char *root;
/* Only the simulated disk can tell whether a flush was made, so the real one is spared them, and the ballast too. */
static struct disk_ops quick_ops;

static int skip_flush(int)
{
    return 0;
}

static int reject_fallocate(int, int, off_t, off_t)
{
    errno = EOPNOTSUPP;
    return -1;
}

static int use_quick_disk(void **)
{
    quick_ops = *disk_system_ops();
    quick_ops.fsync = quick_ops.fdatasync = skip_flush;
    quick_ops.fallocate = reject_fallocate;
    fault_install(&quick_ops);
    return 0;
}

struct rig {
    struct engine e;
    char top[PATH_MAX], dirs[2][PATH_MAX + 16];
    enum needle_map_kind index_kind;
    struct store_move move;
    bool writes_during, has_during, has_after;
    unsigned cancel_at;
};

static struct fid fid_of(uint64_t key)
{
    return (struct fid){VOLUME, 0xc00c1e, key};
}

static int put(struct rig *r, uint64_t key)
{
    return engine_put(&r->e, fid_of(key), (const char *)&key, sizeof key);
}

static int check(struct rig *r, uint64_t key)
{
    return engine_check(&r->e, fid_of(key), (const char *)&key, sizeof key);
}

static void name_dirs(struct rig *r)
{
    static unsigned serial;

    (void)snprintf(r->top, sizeof r->top, "%s/%u", root, serial++);
    (void)snprintf(r->dirs[SOURCE], sizeof r->dirs[SOURCE], "%s/source", r->top);
    (void)snprintf(r->dirs[TARGET], sizeof r->dirs[TARGET], "%s/target", r->top);
}

static void open_dirs(struct rig *r, enum dirs dirs)
{
    struct store_options o;

    engine_options(&o, r->dirs[dirs == ONLY_TARGET ? TARGET : SOURCE]);
    o.dirs[1] = r->dirs[TARGET];
    o.max_volumes[1] = o.max_volumes[0];
    o.dir_count = dirs == BOTH ? 2 : 1;
    o.index_kind = r->index_kind;
    o.manages_trash = true;
    o.trash_ns = 86400000000000;
    engine_open(&r->e, &o, 1);
}

/* Leaves the store closed, with the volume in the source directory. */
static void write_template(struct rig *r)
{
    name_dirs(r);
    assert_int_equal(disk_mkdir(r->top), 0);
    open_dirs(r, ONLY_SOURCE);
    assert_int_equal(engine_allocate(&r->e, VOLUME), 0);
    for (uint64_t key = KEPT; key <= DEAD; key++)
        assert_int_equal(put(r, key), 0);
    assert_int_equal(engine_delete(&r->e, fid_of(IN_TRASH)), 0);
    assert_int_equal(store_vacuum_compact(r->e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    assert_int_equal(store_vacuum_commit(r->e.store, VOLUME, 0, NULL), 0);
    assert_int_equal(engine_delete(&r->e, fid_of(DEAD)), 0);
    engine_close(&r->e);
    open_dirs(r, BOTH);
    engine_close(&r->e);
}

struct tree_copy {
    const char *from, *to;
};

static int copy_entry(const char *name, void *arg)
{
    const struct tree_copy *t = arg;
    char *from = tmpdir_path(t->from, name), *to = tmpdir_path(t->to, name), *data = NULL;
    struct stat st;
    size_t n;
    int fd = -1;

    assert_int_equal(disk_stat(from, &st), 0);
    if (S_ISDIR(st.st_mode)) {
        assert_int_equal(disk_mkdir(to), 0);
        assert_int_equal(disk_list(from, copy_entry, &(struct tree_copy){from, to}), 0);
    } else if (strcmp(name, LOCATION_BALLAST_NAME) != 0) {
        assert_int_equal(disk_read_file(from, LARGE_BYTES, &data, &n), 0);
        assert_int_equal(disk_open(to, O_WRONLY | O_CREAT, &fd), 0);
        assert_int_equal(disk_write(fd, data, n, 0), 0);
    }
    disk_close(&fd);
    free(data);
    free(from);
    free(to);
    return 0;
}

static void write_history(struct rig *r)
{
    static struct rig template;

    if (template.top[0] == '\0')
        write_template(&template);
    name_dirs(r);
    assert_int_equal(disk_mkdir(r->top), 0);
    assert_int_equal(disk_list(template.top, copy_entry, &(struct tree_copy){template.top, r->top}), 0);
}

static int pace(void *arg, uint32_t, uint64_t bytes)
{
    struct rig *r = arg;

    if (bytes > 0 && r->writes_during) {
        r->writes_during = false;
        r->has_during = put(r, DURING) == 0;
    }
    return r->cancel_at != 0 && --r->cancel_at == 0 ? DFS_ECANCELLED : 0;
}

static uint32_t generation(void *)
{
    return GENERATION;
}

static int move_to(struct rig *r, uint32_t dir)
{
    r->move = (struct store_move){VOLUME, dir, true, pace, generation, .arg = r};
    return store_move(r->e.store, &r->move);
}

/* A write follows, which the volume accepts or not. */
static int move_between_writes(struct rig *r)
{
    r->writes_during = true;
    int rc = move_to(r, TARGET);

    r->has_after = put(r, AFTER) == 0;
    return rc;
}

static struct volume_info info_of(struct rig *r)
{
    struct volume_info info;

    assert_true(store_volume_info(r->e.store, VOLUME, &info));
    return info;
}

/* Those that were added to the target's map while writes were held. */
static uint64_t entries_replayed(struct rig *r)
{
    struct volume *v = store_get(r->e.store, VOLUME);
    uint64_t count = atomic_load(&v->idx_rows_replayed);

    volume_unref(v);
    return count;
}

static unsigned dead_versions(struct rig *r, uint64_t key)
{
    struct version_list all = {0}, keys = {.v = &(struct file_version){.key = key}, .count = 1};
    unsigned count = 0;

    assert_int_equal(trash_each(r->e.store, &(struct trash_query){.volume_id = VOLUME, .keys = &keys}, version_list_add, &all), 0);
    for (size_t i = 0; i < all.count; i++) {
        struct trash_span span = {&all.v[i], 1, needle_data_offset(NEEDLE_V3), sizeof key};
        uint64_t data;

        count += all.v[i].kind == VERSION_DEAD && trash_read(r->e.store, VOLUME, &span, (char *)&data) == 0 && data == key;
    }
    free(all.v);
    return count;
}

static void expect_content(struct rig *r)
{
    assert_int_equal(check(r, KEPT), 0);
    assert_int_equal(r->has_during ? check(r, DURING) : 0, 0);
    assert_int_equal(r->has_after ? check(r, AFTER) : 0, 0);
    for (uint64_t key = IN_TRASH; key <= DEAD; key++) {
        assert_int_equal(check(r, key), DFS_ENOTFOUND);
        assert_int_equal(dead_versions(r, key), 1);
    }
}

static int reject_file_of_volume(const char *name, void *dir)
{
    if ((strncmp(name, "7.", 2) == 0 || strstr(name, "-7.") != NULL) && strstr(name, ".aside-") == NULL)
        fail_msg("'%s/%s' is left over", (const char *)dir, name);
    return 0;
}

/* Quarantined files do not count, because they are removed after -asideHours. */
static void expect_no_leftovers(struct rig *r)
{
    char *other = r->dirs[!info_of(r).location_index], *trash = tmpdir_path(other, "dfs.attic");
    char *mark = tmpdir_path(r->dirs[info_of(r).location_index], "7.move");
    struct stat st;

    store_move_confirm(r->e.store, VOLUME);
    store_maintain(r->e.store);
    assert_int_equal(disk_list(other, reject_file_of_volume, other), 0);
    (void)disk_list(trash, reject_file_of_volume, trash);
    assert_int_equal(disk_stat(mark, &st), DFS_ENOTFOUND);
    free(mark);
    free(trash);
}

static void expect_one_replica(struct rig *r)
{
    struct pending_move pending;

    open_dirs(r, BOTH);
    expect_content(r);
    assert_int_equal(store_move_pending(r->e.store, VOLUME, &pending), info_of(r).location_index == TARGET);
    assert_true(info_of(r).location_index == SOURCE || (pending.vouched && pending.generation == GENERATION));
    expect_no_leftovers(r);
    assert_int_equal(put(r, AFTER + 1), 0);
    engine_close(&r->e);
}

/* What one directory serves alone is complete. It accepts writes only if the other one has nothing to serve, or is a target that
 * cannot vouch for itself. Returns whether it accepted one. */
static bool serve_alone(struct rig *r, enum dirs dirs)
{
    struct pending_move pending;
    bool wrote = false;

    open_dirs(r, dirs);
    if (store_volume_info(r->e.store, VOLUME, &(struct volume_info){0})) {
        expect_content(r);
        wrote = put(r, AFTER) == 0;
        assert_int_equal(store_move_pending(r->e.store, VOLUME, &pending), dirs == ONLY_TARGET);
        assert_int_equal(wrote, dirs == ONLY_SOURCE || pending.source_removed);
        r->has_after |= wrote;
    }
    engine_close(&r->e);
    return wrote;
}

static void test_a_power_cut_at_each_step(void **)
{
    enum { CRASHES = 2 };
    uint64_t step = 0;

    for (bool cut = true; cut;) {
        struct rig r = {0}, after[CRASHES];

        write_history(&r);
        struct simdisk *sim = simdisk_new(r.top);
        simdisk_activate(sim);
        open_dirs(&r, BOTH);
        simdisk_crash_after(sim, ++step);
        int rc = move_between_writes(&r);
        cut = simdisk_dead(sim);
        assert_true(cut || (rc == 0 && r.has_during && r.has_after));
        for (uint64_t i = 0; i < CRASHES; i++) {
            after[i] = (struct rig){.has_during = r.has_during, .has_after = r.has_after};
            name_dirs(&after[i]);
            simdisk_crash(sim, step * CRASHES + i, i == 0 ? SIMDISK_DROP_ALL : SIMDISK_RANDOM, after[i].top);
        }
        engine_close(&r.e);
        simdisk_free(sim);
        disk_set_ops(&quick_ops);
        struct rig *split = &after[step % CRASHES];
        bool target_wrote = serve_alone(split, ONLY_TARGET);
        assert_false(serve_alone(split, ONLY_SOURCE) && target_wrote);
        for (int i = 0; i < CRASHES; i++) {
            expect_one_replica(&after[i]);
            tmpdir_remove(after[i].top);
        }
        tmpdir_remove(r.top);
    }
    print_message("%u steps\n", (unsigned)step);
}

static void test_each_call_fails(void **)
{
    uint64_t nth = 0;

    for (bool hit = true; hit;) {
        struct rig r = {0};

        write_history(&r);
        open_dirs(&r, BOTH);
        int id = fault_add(&(struct fault_rule){
            .calls = FAULT_MUTATING | FAULT(FAULT_OPEN) | FAULT(FAULT_READ) | FAULT(FAULT_LIST), .first = ++nth, .err = EIO});
        int rc = move_to(&r, TARGET);
        hit = fault_hits(id) > 0;
        fault_clear();
        assert_true(rc == 0 || (hit && r.move.why[0] != '\0'));
        assert_int_equal(info_of(&r).location_index, rc == 0 ? TARGET : SOURCE);
        assert_int_equal(check(&r, KEPT), 0);
        r.has_after = put(&r, AFTER) == 0;
        engine_close(&r.e);
        expect_one_replica(&r);
        tmpdir_remove(r.top);
    }
    print_message("%u calls\n", (unsigned)nth);
}

static void test_a_cancelled_move_leaves_nothing(void **)
{
    struct rig r = {0};
    int rc = DFS_ECANCELLED;

    write_history(&r);
    open_dirs(&r, BOTH);
    for (unsigned at = 1; rc == DFS_ECANCELLED; at++) {
        r.cancel_at = at;
        rc = move_to(&r, TARGET);
        expect_content(&r);
        expect_no_leftovers(&r);
        assert_int_equal(atomic_load(&r.e.store->locations[TARGET]->volume_count), rc == 0);
    }
    assert_int_equal(rc, 0);
    engine_close(&r.e);
}

static void test_a_source_that_cannot_be_removed(void **)
{
    struct rig r = {0};

    write_history(&r);
    open_dirs(&r, BOTH);
    fault_add(&(struct fault_rule){.calls = FAULT_MUTATING, .path_has = "/source/7.", .every = 1, .err = EROFS});
    assert_int_equal(move_to(&r, TARGET), 0);
    assert_int_equal(put(&r, AFTER), DFS_EUNAVAILABLE);
    engine_close(&r.e);
    open_dirs(&r, BOTH); /* the two are equal, and the source is listed first */
    assert_int_equal(info_of(&r).location_index, TARGET);
    assert_int_equal(put(&r, AFTER), DFS_EUNAVAILABLE);
    store_move_confirm(r.e.store, VOLUME);
    assert_int_equal(put(&r, AFTER), 0);
    r.has_after = true;
    store_maintain(r.e.store);
    engine_close(&r.e);
    fault_clear();
    expect_one_replica(&r);
}

static void change_byte(const char *dir, const char *name, uint64_t pos)
{
    char *path = tmpdir_path(dir, name);
    int fd = -1;

    assert_int_equal(disk_open(path, O_WRONLY, &fd), 0);
    assert_int_equal(disk_write(fd, "x", 1, pos), 0);
    disk_close(&fd);
    free(path);
}

static void test_a_corrupt_record_stays_corrupt(void **)
{
    struct rig r = {0};

    write_history(&r);
    change_byte(r.dirs[SOURCE], "7.dat", SUPERBLOCK_BYTES + needle_data_offset(NEEDLE_V3));
    open_dirs(&r, BOTH);
    assert_int_equal(move_to(&r, TARGET), 0);
    assert_int_equal(check(&r, KEPT), DFS_ECORRUPT);
    assert_int_equal(entries_replayed(&r), 0);
    engine_close(&r.e);
}

static int spoil_copy(void *arg, uint32_t dir_index, uint64_t bytes)
{
    struct rig *r = arg;

    if (dir_index == SOURCE && bytes > 0)
        change_byte(r->dirs[TARGET], "7.arriving-dat", SUPERBLOCK_BYTES + needle_data_offset(NEEDLE_V3));
    return 0;
}

static void test_a_target_that_changes_bytes_is_rejected(void **)
{
    struct rig r = {0};

    write_history(&r);
    open_dirs(&r, BOTH);
    r.move = (struct store_move){VOLUME, TARGET, true, spoil_copy, generation, .arg = &r};
    assert_int_equal(store_move(r.e.store, &r.move), DFS_ECORRUPT);
    expect_content(&r);
    expect_no_leftovers(&r);
    engine_close(&r.e);
}

/* The first read of the source covers the whole .dat, and the next ones a page each. The third page has only the large record. */
static int move_with_a_bad_page(struct rig *r)
{
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_READ), .path_has = "/source/7.dat", .first = 1, .err = EIO});
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_READ), .path_has = "/source/7.dat", .first = 4, .err = EIO});
    int rc = move_to(r, TARGET);

    fault_clear();
    return rc;
}

static void test_an_unreadable_page_matters_only_in_a_live_record(void **)
{
    static char large[LARGE_BYTES];
    struct rig r = {0};

    if (memory_page_bytes() * 4 > LARGE_BYTES)
        skip();
    write_history(&r);
    open_dirs(&r, BOTH);
    assert_int_equal(engine_put(&r.e, fid_of(DURING), large, sizeof large), 0);
    assert_int_equal(move_with_a_bad_page(&r), DFS_EIO);
    assert_true(r.move.unreadable);
    assert_int_equal(engine_check(&r.e, fid_of(DURING), large, sizeof large), 0);
    assert_int_equal(engine_delete(&r.e, fid_of(DURING)), 0);
    assert_int_equal(move_with_a_bad_page(&r), 0);
    expect_content(&r);
    engine_close(&r.e);
}

static void test_the_state_moves_with_the_volume(void **)
{
    struct rig r = {.index_kind = NEEDLE_MAP_LEVELDB};
    struct replica_facts before, after;

    write_history(&r);
    open_dirs(&r, BOTH);
    assert_int_equal(store_replica_agree(r.e.store, VOLUME, 0, 12345), 0);
    assert_int_equal(store_mark(r.e.store, VOLUME, VOLUME_MARK_DELETES_ONLY, true), 0);
    assert_int_equal(store_replica_facts(r.e.store, VOLUME, &before), 0);
    assert_int_equal(move_to(&r, TARGET), 0);
    assert_int_equal(store_replica_facts(r.e.store, VOLUME, &after), 0);
    assert_true(after.summed && after.digest == before.digest && after.agreed_ns == 12345);
    assert_int_equal(entries_replayed(&r), 0);
    expect_no_leftovers(&r);
    engine_close(&r.e);
    open_dirs(&r, BOTH);
    expect_content(&r);
    assert_int_equal(info_of(&r).no_write, VOLUME_MARKED_PUTS);
    engine_close(&r.e);
}

static void *move_main(void *rig)
{
    return move_to(rig, TARGET) == 0 ? rig : NULL;
}

/* A slow reader delays the removal of the source's files, and a backfill creates the volume there again. */
static void test_a_new_replica_in_the_source_directory_is_kept(void **)
{
    struct rig r = {0};
    pthread_t mover;
    char reason[256];
    void *moved;

    write_history(&r);
    open_dirs(&r, BOTH);
    struct volume *source = store_get(r.e.store, VOLUME);
    struct volume_gen *reader = volume_gen_ref(source);
    struct superblock sb = source->sb;
    volume_unref(source);
    assert_int_equal(pthread_create(&mover, NULL, move_main, &r), 0);
    while (volume_gen_peek(source) != NULL)
        clock_sleep_ms(1);
    assert_int_equal(store_quarantine(r.e.store, VOLUME), 0);
    assert_int_equal(store_allocate_in(r.e.store, SOURCE, VOLUME, BYTES_LIT(""), sb.placement, sb.ttl, sb.version, reason), 0);
    assert_int_equal(put(&r, AFTER), 0);
    volume_gen_unref(reader);
    assert_int_equal(pthread_join(mover, &moved), 0);
    assert_non_null(moved);
    engine_close(&r.e);
    open_dirs(&r, BOTH);
    assert_int_equal(check(&r, AFTER), 0);
    engine_close(&r.e);
}

struct writer {
    struct rig *rig;
    pthread_t thread;
    uint64_t first_key;
    _Atomic uint64_t count;
    atomic_bool stop;
    _Atomic int rc;
};

/* Every other file is deleted again. */
static void *write_files(void *arg)
{
    struct writer *w = arg;

    while (!w->stop && w->rc == 0) {
        uint64_t key = w->first_key + w->count;
        int rc = put(w->rig, key);

        if (rc == 0)
            rc = check(w->rig, key);
        w->rc = rc == 0 && key % 2 == 1 ? engine_delete(&w->rig->e, fid_of(key)) : rc;
        w->count++;
    }
    return NULL;
}

static void test_no_request_fails_during_moves(void **)
{
    struct writer writers[WRITERS];
    struct rig r = {0};

    write_history(&r);
    open_dirs(&r, BOTH);
    for (uint64_t i = 0; i < WRITERS; i++) {
        writers[i] = (struct writer){.rig = &r, .first_key = (i + 1) << 32};
        assert_int_equal(pthread_create(&writers[i].thread, NULL, write_files, &writers[i]), 0);
    }
    for (uint32_t i = 0; i < MOVES_UNDER_LOAD; i++) {
        for (uint64_t count = writers[0].count; writers[0].count == count && writers[0].rc == 0;)
            clock_sleep_ms(1);
        assert_int_equal(move_to(&r, i % 2 == 0 ? TARGET : SOURCE), 0);
    }
    for (struct writer *w = writers; w < writers + WRITERS; w++) {
        w->stop = true;
        assert_int_equal(pthread_join(w->thread, NULL), 0);
        assert_int_equal(w->rc, 0);
    }
    engine_close(&r.e);
    open_dirs(&r, BOTH);
    for (struct writer *w = writers; w < writers + WRITERS; w++)
        for (uint64_t key = w->first_key; key < w->first_key + w->count; key++)
            assert_int_equal(check(&r, key), key % 2 == 1 ? DFS_ENOTFOUND : 0);
    expect_no_leftovers(&r);
    engine_close(&r.e);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_state_moves_with_the_volume),
        cmocka_unit_test(test_no_request_fails_during_moves),
        cmocka_unit_test(test_a_cancelled_move_leaves_nothing),
        cmocka_unit_test(test_a_new_replica_in_the_source_directory_is_kept),
        cmocka_unit_test(test_a_corrupt_record_stays_corrupt),
        cmocka_unit_test(test_a_target_that_changes_bytes_is_rejected),
        cmocka_unit_test(test_an_unreadable_page_matters_only_in_a_live_record),
        cmocka_unit_test(test_a_source_that_cannot_be_removed),
        cmocka_unit_test(test_each_call_fails),
        cmocka_unit_test(test_a_power_cut_at_each_step), /* last, because it replaces the table of faults */
    };

    root = tmpdir_new("move");
    int failed = cmocka_run_group_tests(tests, use_quick_disk, NULL);
    fault_remove();
    tmpdir_free(root);
    return failed;
}
