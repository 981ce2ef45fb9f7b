/* Data folders: who may open them, what they are called, what is found in them, when they are gone. */
#include "volume/engine/core/disk_location.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "tests/support/fault.h"
#include "tests/support/tmpdir.h"
#include "tests/support/volume_rig.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/location_names.h"

static char *dir;

static int setup(void **)
{
    log_threshold = LOG_ERROR + 1;
    assert_int_equal(rand_init(), 0);
    dir = tmpdir_new("location");
    return 0;
}

static int teardown(void **)
{
    tmpdir_free(dir);
    return 0;
}

static int open_dirs(const char *const *dirs, uint32_t count, struct store **out)
{
    struct store_options o;

    store_options_init(&o);
    for (uint32_t i = 0; i < count; i++)
        o.dirs[i] = dirs[i];
    o.dir_count = count;
    o.pool_bytes = 8 << 20;
    store_options_min_free(&o, (struct min_free){0});
    return store_open(&o, out);
}

/* ---- names ---- */

static void test_base_names(void **)
{
    static const struct {
        const char *text, *collection;
        uint32_t id;
    } good[] = {
        {"7", "", 7}, {"photos_7", "photos", 7}, {"a_b_4294967295", "a_b", 4294967295u}, {"__1", "_", 1}, {"a.b-c_10", "a.b-c", 10},
        {"7_8", "7", 8}, {"my photos_7", "my photos", 7}, {"ann@example.com_7", "ann@example.com", 7}, {"a=b+c_7", "a=b+c", 7},
        {"\xd1\x84_7", "\xd1\x84", 7}, {"\xff_7", "\xff", 7}, {".._7", "..", 7}, {"._7", ".", 7},
    };
    static const char *const bad[] = {"", "0", "007", "x", "_7", "photos_", "photos_07", "a/b_7", "..", "._x", "-1", "+1",
                                      "4294967296", "7 ", "a_7x"};
    struct bytes collection;
    uint32_t id;

    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        assert_int_equal(volume_base_parse(bytes_str(good[i].text), &collection, &id), 0);
        assert_true(bytes_eq(collection, bytes_str(good[i].collection)));
        assert_int_equal(id, good[i].id);
    }
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        if (volume_base_parse(bytes_str(bad[i]), &collection, &id) != DFS_EINVAL)
            fail_msg("'%s' was taken", bad[i]);
}

static void test_ids_in_names(void **)
{
    static const struct {
        const char *name, *suffix;
        uint32_t id;
    } names[] = {
        {"3.dat", ".dat", 3},           {"3.ec00", ".ec00", 3},         {"3.ecx", ".ecx", 3},
        {"my photos_3.vif", ".vif", 3},
        {"003.dat", ".dat", 3},         {"_3.idx", ".idx", 3},          {"3.cut-128", ".cut-128", 3},
        {"3.dat.incomplete", ".dat.incomplete", 3},
        {"3.jpg", NULL, 0},             {"3", NULL, 0},                 {"3dat", NULL, 0},            {"x.dat", NULL, 0},
        {"dfs.lock", NULL, 0},          {"4294967296.dat", NULL, 0},    {"3.ec", NULL, 0},            {"3.", NULL, 0},
        {"backup-3.tar", NULL, 0},      {"0.dat", NULL, 0},
    };

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        struct bytes suffix = BYTES_NONE;

        if (volume_name_id(bytes_str(names[i].name), &suffix) != names[i].id)
            fail_msg("'%s'", names[i].name);
        if (names[i].id != 0)
            assert_true(bytes_eq(suffix, bytes_str(names[i].suffix)));
    }
}

/* ---- opening ---- */

static void test_folder_is_made(void **)
{
    char *path = tmpdir_path(dir, "data");
    const char *dirs[] = {path};
    struct store *s;
    struct stat st;
    size_t n;
    char *uuid;

    umask(0);
    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 07777, 0750);
    uuid = vrig_read_file(path, "vol_dir.uuid", &n);
    assert_int_equal(n, 36);
    vrig_close(s);
    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    assert_string_equal(s->locations[0]->uuid, uuid);
    vrig_close(s);
    free(uuid);
    free(path);
}

static void test_uuid_is_kept(void **)
{
    static const char uuid[] = "0f1e2d3c-4b5a-6978-8796-a5b4c3d2e1f0\n";
    const char *dirs[] = {dir};
    struct store *s;

    vrig_write_file(dir, "vol_dir.uuid", uuid, sizeof uuid - 1);
    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    assert_int_equal(memcmp(s->locations[0]->uuid, uuid, 36), 0);
    vrig_close(s);
    vrig_write_file(dir, "vol_dir.uuid", "what?", 5);
    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    assert_int_equal(strlen(s->locations[0]->uuid), 36);
    vrig_close(s);
}

/* The lock belongs to the open file: another opening of it is as foreign as another process's. */
static void test_second_process_is_refused(void **)
{
    const char *dirs[] = {dir};
    struct store *s, *other;

    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    assert_int_equal(open_dirs(dirs, 1, &other), DFS_EBUSY);
    vrig_close(s);
    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    vrig_close(s);
}

static void write_volume(const char *folder, const char *base, uint64_t key)
{
    struct rig_volume b;

    vrig_volume_init(&b, NEEDLE_V3, 5);
    vrig_put_n(&b, key, 100);
    vrig_write(&b, folder, base, true);
    vrig_volume_release(&b);
}

/* No lock can be made: what is there is read, nothing new is placed, and who writes there already is not disturbed. */
static void test_read_only_folder(void **)
{
    static const int errs[] = {EROFS, EACCES, EPERM};
    const char *dirs[] = {dir};
    struct store *s, *second;

    write_volume(dir, "7", 1);
    for (size_t i = 0; i < sizeof errs / sizeof errs[0]; i++) {
        fault_install(NULL);
        fault_add(&(struct fault_rule){.calls = FAULT(FAULT_OPEN), .path_has = LOCATION_LOCK_NAME, .first = 1, .err = errs[i]});
        if (errs[i] == EPERM) /* tried once more without O_NOATIME */
            fault_add(&(struct fault_rule){.calls = FAULT(FAULT_OPEN), .path_has = LOCATION_LOCK_NAME, .first = 2, .err = EPERM});
        assert_int_equal(open_dirs(dirs, 1, &s), 0);
        assert_true(s->locations[0]->read_only);
        assert_int_equal(disk_location_free_slots(s->locations[0]), 0);
        assert_false(vrig_exists(dir, LOCATION_BALLAST_NAME));
        vrig_close(s);
        fault_remove();
    }
    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    assert_false(s->locations[0]->read_only);
    fault_install(NULL);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_OPEN), .path_has = LOCATION_LOCK_NAME, .first = 1, .err = EROFS});
    assert_int_equal(open_dirs(dirs, 1, &second), DFS_EBUSY);
    fault_remove();
    vrig_close(s);
}

static void test_one_folder_twice(void **)
{
    char *link_path = tmpdir_path(dir, "link"), *real_path = tmpdir_path(dir, "real");
    const char *dirs[] = {real_path, link_path};
    struct store *s;

    assert_int_equal(mkdir(real_path, 0700), 0);
    assert_int_equal(symlink(real_path, link_path), 0);
    assert_int_equal(open_dirs(dirs, 2, &s), DFS_EEXIST);
    dirs[1] = real_path;
    assert_int_equal(open_dirs(dirs, 2, &s), DFS_EEXIST);
    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    vrig_close(s);
    free(link_path);
    free(real_path);
}

static void test_no_folder_can_be_made(void **)
{
    char *path = tmpdir_path(dir, "file/below");
    const char *dirs[] = {path};
    struct store *s;

    vrig_write_file(dir, "file", "x", 1);
    assert_int_not_equal(open_dirs(dirs, 1, &s), 0);
    free(path);
}

/* A disk that is full must not keep the daemon from starting: the folder has been used before. */
static void test_full_disk_starts(void **)
{
    const char *dirs[] = {dir};
    struct store *s;

    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    vrig_close(s);
    char *uuid = tmpdir_path(dir, "vol_dir.uuid");
    assert_int_equal(unlink(uuid), 0);
    free(uuid);
    fault_install(NULL);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE) | FAULT(FAULT_FALLOCATE), .every = 1, .err = ENOSPC});
    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    assert_int_equal(strlen(s->locations[0]->uuid), 36);
    vrig_close(s);
    fault_remove();
}

/* ---- what is in it ---- */

static void test_what_is_served(void **)
{
    struct store *s;

    write_volume(dir, "7", 1);
    write_volume(dir, "photos_8", 1);
    write_volume(dir, "any name_9", 1);
    vrig_write_file(dir, "10.vif", "{}", 2);
    vrig_write_file(dir, "11.ecx", "", 0);
    vrig_write_file(dir, "11.ec00", "shard", 5);
    s = vrig_open(dir);
    assert_true(vrig_holds(s, 7, 1, 100));
    assert_true(vrig_holds(s, 8, 1, 100));
    assert_true(vrig_holds(s, 9, 1, 100));
    for (uint32_t id = 10; id <= 11; id++)
        assert_int_equal(vrig_get(s, id, 1, 0, NULL, NULL), DFS_ENOVOLUME);
    assert_int_equal(atomic_load(&s->locations[0]->volume_count), 3);
    vrig_close(s);
    assert_true(vrig_exists(dir, "11.ecx"));
    assert_int_equal(vrig_file_bytes(dir, "11.ec00"), 5);
}

static void test_same_id_twice(void **)
{
    char *a = tmpdir_path(dir, "a"), *b = tmpdir_path(dir, "b");
    const char *dirs[] = {a, b};
    unsigned char before[32], after[32];
    struct store *s;

    assert_int_equal(mkdir(a, 0700) | mkdir(b, 0700), 0);
    write_volume(a, "7", 1);
    write_volume(b, "x_7", 2);
    vrig_hash(b, "x_7.dat", before);
    assert_int_equal(open_dirs(dirs, 2, &s), 0);
    assert_int_equal(store_load_start(s), 0);
    store_load_wait(s);
    assert_true(vrig_holds(s, 7, 1, 100));
    assert_int_not_equal(vrig_get(s, 7, 2, RIG_COOKIE, NULL, NULL), 0);
    assert_int_equal(s->taken_count, 1);
    assert_int_equal(s->taken[0].id, 7);
    vrig_close(s);
    vrig_hash(b, "x_7.dat", after);
    assert_memory_equal(before, after, 32);
    free(a);
    free(b);
}

/* A volume that was copied to another disk, which went on with it: whatever the order of the folders, what was overwritten and
 * deleted since does not come back.  A vacuum may have taken the newest records away. */
static void test_newer_of_two_copies(void **)
{
    char *a = tmpdir_path(dir, "a"), *b = tmpdir_path(dir, "b");
    struct store *s;

    assert_int_equal(mkdir(a, 0700) | mkdir(b, 0700), 0);
    for (int i = 0; i < 8; i++) {
        const char *dirs[] = {i % 2 == 0 ? a : b, i % 2 == 0 ? b : a};
        uint8_t version = i / 2 % 2 == 0 ? NEEDLE_V3 : NEEDLE_V2;
        bool vacuumed = i >= 4;
        struct rig_volume v;

        vrig_volume_init(&v, version, version == NEEDLE_V3 ? 5 : 4);
        for (uint64_t key = 1; key <= 5; key++)
            vrig_put_n(&v, key, 100);
        vrig_write(&v, a, "x_7", version == NEEDLE_V3);
        if (vacuumed) { /* key 5 was deleted */
            v.dat_bytes = (size_t)needle_offset_bytes(v.rows[--v.count].offset);
            v.dat[5] = 1;
        } else {
            vrig_delete(&v, 5, RIG_COOKIE, 77);
            vrig_put_n(&v, 1, 200);
        }
        vrig_write(&v, b, "x_7", version == NEEDLE_V3);
        vrig_volume_release(&v);
        assert_int_equal(open_dirs(dirs, 2, &s), 0);
        assert_int_equal(store_load_start(s), 0);
        store_load_wait(s);
        for (int mounted = 0; mounted < 2; mounted++) {
            assert_int_equal(vrig_get(s, 7, 5, RIG_COOKIE, NULL, NULL), DFS_ENOTFOUND);
            assert_true(vrig_holds(s, 7, 1, vacuumed ? 100 : 200));
            assert_int_equal(s->taken_count, 1);
            if (mounted == 0)
                assert_int_equal(store_unmount(s, 7) | store_mount(s, 7), 0);
        }
        if (i == 7) { /* deleted, it does not come back as what it was */
            assert_int_equal(store_delete_volume(s, 7, false), 0);
            vrig_close(s);
            assert_int_equal(open_dirs(dirs, 2, &s), 0);
            assert_int_equal(store_load_start(s), 0);
            store_load_wait(s);
            assert_int_equal(vrig_get(s, 7, 1, RIG_COOKIE, NULL, NULL), DFS_ENOVOLUME);
            assert_true(vrig_exists(a, "x_7.dat.incomplete"));
        }
        vrig_close(s);
        for (size_t k = 0; k < 2; k++) { /* of this opening */
            char *ckp = tmpdir_path(k == 0 ? a : b, "x_7.ckp");
            (void)unlink(ckp);
            free(ckp);
        }
    }
    free(a);
    free(b);
}

static bool serves(const char *first, const char *second, uint64_t key, size_t n)
{
    const char *dirs[] = {first, second};
    struct store *s;
    bool holds;

    assert_int_equal(open_dirs(dirs, 2, &s), 0);
    assert_int_equal(store_load_start(s), 0);
    store_load_wait(s);
    holds = vrig_holds(s, 7, key, n);
    vrig_close(s);
    return holds;
}

/* A replica was rebuilt in `b` while `a` was missing, and has been written since.  Only the old one has ever been vacuumed. */
static void test_rebuilt_replica_beats_a_vacuumed_one(void **)
{
    char *a = tmpdir_path(dir, "a"), *b = tmpdir_path(dir, "b"), *old_dat = tmpdir_path(a, "x_7.dat");

    assert_int_equal(mkdir(a, 0700) | mkdir(b, 0700), 0);
    for (int i = 0; i < 2; i++) {
        struct rig_volume v;

        vrig_volume_init(&v, NEEDLE_V3, 5);
        vrig_put_n(&v, 1, 100);
        v.dat[5] = 1; /* the revision */
        vrig_write(&v, a, "x_7", true);
        const struct timespec left = {.tv_sec = (time_t)(v.next_ns / NS_PER_S)};
        assert_int_equal(utimensat(AT_FDCWD, old_dat, (struct timespec[]){left, left}, 0), 0);

        v.dat[5] = 0;
        v.next_ns += 10 * NS_PER_S;
        vrig_put_n(&v, 1, 200);
        vrig_write(&v, b, "x_7", true);
        vrig_volume_release(&v);
        assert_true(i == 0 ? serves(a, b, 1, 200) : serves(b, a, 1, 200));
    }
    free(old_dat);
    free(a);
    free(b);
}

/* The newer one is not given up because its disk was slow to answer, or its index is to be built anew. */
static void test_what_cannot_be_told_is_not_older(void **)
{
    char *a = tmpdir_path(dir, "a"), *b = tmpdir_path(dir, "b"), *idx = tmpdir_path(a, "7.idx"), *ckp = tmpdir_path(a, "7.ckp");
    struct rig_volume v;

    assert_int_equal(mkdir(a, 0700) | mkdir(b, 0700), 0);
    vrig_volume_init(&v, NEEDLE_V3, 5);
    vrig_put_n(&v, 1, 100);
    vrig_write(&v, b, "7", true);
    vrig_put_n(&v, 1, 200);
    vrig_write(&v, a, "7", true);
    vrig_volume_release(&v);
    fault_install(NULL);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_READ), .path_has = "a/7.dat", .first = 1, .err = EIO});
    assert_true(serves(a, b, 1, 200));
    fault_remove();
    assert_int_equal(unlink(idx) | unlink(ckp), 0);
    assert_true(serves(a, b, 1, 200));
    free(a);
    free(b);
    free(idx);
    free(ckp);
}

/* A folder of another system is taken over beside ours, and has volumes under numbers that are in use: ours are served as before,
 * whatever was written or vacuumed there. */
static void test_another_volume_of_that_number(void **)
{
    char *a = tmpdir_path(dir, "a"), *b = tmpdir_path(dir, "b");
    struct rig_volume v;

    assert_int_equal(mkdir(a, 0700) | mkdir(b, 0700), 0);
    write_volume(a, "7", 1);
    assert_true(serves(a, b, 1, 100));
    vrig_volume_init(&v, NEEDLE_V3, 5);
    v.dat[5] = 3;
    for (uint64_t key = 2; key < 9; key++)
        vrig_put_n(&v, key, 100);
    vrig_write(&v, b, "7", true);
    vrig_volume_release(&v);
    assert_true(serves(a, b, 1, 100));
    assert_true(serves(b, a, 1, 100));
    free(a);
    free(b);
}

static void test_unfinished_copy_is_set_aside(void **)
{
    struct store *s;
    unsigned char before[32], after[32];

    write_volume(dir, "7", 1);
    write_volume(dir, "c_8", 1);
    vrig_hash(dir, "c_8.dat", before);
    vrig_write_file(dir, "c_8.note", "copying", 7);
    s = vrig_open(dir);
    assert_int_equal(vrig_get(s, 8, 1, RIG_COOKIE, NULL, NULL), DFS_ENOVOLUME);
    assert_true(vrig_holds(s, 7, 1, 100));
    vrig_close(s);
    assert_false(vrig_exists(dir, "c_8.note"));
    assert_false(vrig_exists(dir, "c_8.dat"));
    vrig_hash(dir, "c_8.dat.incomplete", after);
    assert_memory_equal(before, after, 32);
    /* A second one keeps the first. */
    write_volume(dir, "c_8", 2);
    vrig_write_file(dir, "c_8.note", "copying", 7);
    s = vrig_open(dir);
    vrig_close(s);
    assert_true(vrig_exists(dir, "c_8.dat.incomplete"));
    assert_true(vrig_exists(dir, "c_8.dat.incomplete.1"));
}

/* A note whose files cannot be set aside: the volume is not opened. */
static void test_note_that_stays(void **)
{
    struct store *s;
    struct volume_info info;

    write_volume(dir, "7", 1);
    vrig_write_file(dir, "7.note", "", 0);
    fault_install(NULL);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_RENAME), .every = 1, .path_has = "7.dat", .err = EIO});
    s = vrig_open(dir);
    vrig_info(s, 7, &info);
    assert_true((info.no_write & VOLUME_BROKEN) != 0);
    assert_int_equal(vrig_get(s, 7, 1, RIG_COOKIE, NULL, NULL), DFS_EUNAVAILABLE);
    vrig_close(s);
    fault_remove();
    assert_true(vrig_exists(dir, "7.dat"));
}

/* ---- when it goes ---- */

static void test_folder_is_replaced(void **)
{
    char *data = tmpdir_path(dir, "data"), *away = tmpdir_path(dir, "away");
    struct volume_info info;
    struct store *s;
    char reason[256];

    assert_int_equal(mkdir(data, 0700), 0);
    write_volume(data, "7", 1);
    s = vrig_open(data);
    assert_int_equal(rename(data, away), 0);
    assert_int_equal(mkdir(data, 0700), 0); /* the bare mount point */
    store_maintain(s);
    vrig_info(s, 7, &info);
    assert_true((info.no_write & VOLUME_OFFLINE) != 0);
    assert_int_equal(disk_location_free_slots(s->locations[0]), 0);
    assert_int_equal(store_allocate(s, 9, BYTES_NONE, (struct replica_placement){0}, (struct ttl){0}, 3, 0, reason), DFS_ENOSPC);
    assert_non_null(strstr(reason, "missing"));
    assert_false(vrig_exists(data, "9.dat"));
    assert_int_equal(rmdir(data), 0); /* nothing was made in it */
    store_maintain(s);
    assert_int_equal(rename(away, data), 0);
    store_maintain(s);
    vrig_info(s, 7, &info);
    assert_int_equal(info.no_write, 0);
    assert_true(vrig_holds(s, 7, 1, 100));
    vrig_close(s);
    free(data);
    free(away);
}

static void test_dat_is_taken_away(void **)
{
    char *dat = tmpdir_path(dir, "7.dat"), *away = tmpdir_path(dir, "away");
    struct volume_info info;
    struct store *s;

    write_volume(dir, "7", 1);
    write_volume(dir, "8", 1);
    s = vrig_open(dir);
    assert_int_equal(rename(dat, away), 0);
    store_maintain(s);
    vrig_info(s, 7, &info);
    assert_true((info.no_write & VOLUME_OFFLINE) != 0);
    vrig_info(s, 8, &info);
    assert_int_equal(info.no_write, 0);
    assert_int_equal(rename(away, dat), 0);
    store_maintain(s);
    vrig_info(s, 7, &info);
    assert_int_equal(info.no_write, 0);
    vrig_close(s);
    free(dat);
    free(away);
}

/* ---- space ---- */

static uint64_t fake_free_bytes;

static int fake_statvfs(const char *, struct statvfs *out)
{
    memset(out, 0, sizeof *out);
    out->f_bsize = out->f_frsize = 4096;
    out->f_blocks = (fsblkcnt_t)((100ull << 30) / 4096);
    out->f_bfree = out->f_bavail = (fsblkcnt_t)(fake_free_bytes / 4096);
    out->f_files = 1000000;
    out->f_ffree = out->f_favail = 900000;
    return 0;
}

static void test_low_space_comes_and_goes(void **)
{
    struct disk_ops ops = *disk_system_ops();
    struct store_options o;
    struct store *s;
    struct volume_info info;

    ops.statvfs = fake_statvfs;
    disk_set_ops(&ops);
    write_volume(dir, "7", 1);
    store_options_init(&o);
    o.dirs[0] = dir;
    o.dir_count = 1;
    o.pool_bytes = 8 << 20;
    store_options_min_free(&o, (struct min_free){.percent = 10});
    fake_free_bytes = 50ull << 30;
    assert_int_equal(store_open(&o, &s), 0);
    assert_int_equal(store_load_start(s), 0);
    store_load_wait(s);
    assert_true(disk_location_free_slots(s->locations[0]) >= 7);
    fake_free_bytes = 9ull << 30;
    store_maintain(s);
    vrig_info(s, 7, &info);
    assert_int_equal(info.no_write, VOLUME_DISK_LOW);
    assert_int_equal(disk_location_free_slots(s->locations[0]), 0);
    fake_free_bytes = 11ull << 30; /* above the mark, and not enough above it */
    store_maintain(s);
    vrig_info(s, 7, &info);
    assert_int_equal(info.no_write, VOLUME_DISK_LOW);
    fake_free_bytes = 13ull << 30;
    store_maintain(s);
    vrig_info(s, 7, &info);
    assert_int_equal(info.no_write, 0);
    assert_true(disk_location_free_slots(s->locations[0]) > 0);
    /* The mark follows the reported figures without a round of maintenance. */
    for (uint64_t gib = 9; gib <= 13; gib += 4) {
        struct location_info l;

        fake_free_bytes = gib << 30;
        s->locations[0]->space_at_ms = 0;
        store_review_space(s, 0);
        store_location_info(s, 0, &l);
        assert_true(l.free_bytes == fake_free_bytes && l.low_space == (gib == 9));
    }
    vrig_close(s);
    disk_set_ops(NULL);
}

/* Checkpoints take turns to write a segment of their copies, and one that has finished frees its tail. Together they need many
 * times the reserve, of which other writes have taken as much as they may. */
static void test_concurrent_checkpoints_all_finish(void **)
{
    const uint64_t segment_bytes = 1u << 20, tail_bytes = 64u << 20;
    struct disk_ops ops = *disk_system_ops();
    const char *dirs[] = {dir};
    uint64_t remaining[40];
    size_t finished = 0;
    struct store *s;

    ops.statvfs = fake_statvfs;
    disk_set_ops(&ops);
    fake_free_bytes = 1u << 30;
    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    struct disk_location *loc = s->locations[0];
    struct reserve_claim claim = {CLAIM_PLAIN, 0};

    while (location_reserve_admit(loc, COLLECTION_JOURNAL_DATA, segment_bytes, 0, claim) == 0)
        fake_free_bytes -= segment_bytes;
    for (size_t i = 0; i < ARRAY_LEN(remaining); i++)
        remaining[i] = tail_bytes;
    while (finished < ARRAY_LEN(remaining)) {
        bool has_progress = false;

        for (uint64_t *r = remaining; r < remaining + ARRAY_LEN(remaining); r++) {
            claim = (struct reserve_claim){CLAIM_CHECKPOINT, *r};
            if (*r == 0 || location_reserve_admit(loc, COLLECTION_JOURNAL_DATA, segment_bytes, 0, claim) != 0)
                continue;
            has_progress = true;
            *r -= segment_bytes;
            fake_free_bytes = fake_free_bytes - segment_bytes + (*r == 0 ? tail_bytes : 0);
            finished += *r == 0;
        }
        assert_true(has_progress);
    }

    /* Only a write that completes a checkpoint gets the last part, and only in a volume of a journal. */
    fake_free_bytes = 100u << 20;
    for (uint64_t bytes = 0; bytes <= 1; bytes++) {
        claim = (struct reserve_claim){CLAIM_CHECKPOINT, bytes};
        assert_int_equal(location_reserve_admit(loc, COLLECTION_JOURNAL_DATA, segment_bytes, 0, claim) == 0, bytes == 0);
        assert_int_equal(location_reserve_admit(loc, COLLECTION_S3, 4 * segment_bytes, 0, claim), DFS_ENOSPC);
    }
    vrig_close(s);
    disk_set_ops(NULL);
}

static void test_slots(void **)
{
    struct disk_ops ops = *disk_system_ops();
    const char *dirs[] = {dir};
    struct store *s;

    ops.statvfs = fake_statvfs;
    disk_set_ops(&ops);
    fake_free_bytes = 90ull << 30;
    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    store_set_size_limit(s, 1ull << 30);
    assert_int_equal(disk_location_max_volumes(s->locations[0]), 90);
    store_set_size_limit(s, 60000ull << 20);
    assert_int_equal(disk_location_max_volumes(s->locations[0]), LOCATION_SLOTS_MIN);
    /* Volumes that are there do not use up what is kept for others, as long as the disk has something for each. */
    atomic_store(&s->locations[0]->volume_count, 20);
    assert_int_equal(disk_location_free_slots(s->locations[0]), LOCATION_SLOTS_MIN);
    atomic_store(&s->locations[0]->volume_count, 85);
    assert_int_equal(disk_location_free_slots(s->locations[0]), 5);
    atomic_store(&s->locations[0]->volume_count, 200);
    assert_int_equal(disk_location_free_slots(s->locations[0]), 1); /* a whole one fits */
    atomic_store(&s->locations[0]->volume_count, 0);
    vrig_close(s);
    disk_set_ops(NULL);
}

static void test_ballast(void **)
{
    const char *dirs[] = {dir};
    struct store *s;

    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    if (location_ballast_bytes(s->locations[0]) == 0) { /* no room here, or a file system without fallocate */
        assert_false(location_ballast_release(s->locations[0]));
        vrig_close(s);
        return;
    }
    assert_true(vrig_exists(dir, LOCATION_BALLAST_NAME));
    assert_int_equal(vrig_file_bytes(dir, LOCATION_BALLAST_NAME), 0);
    assert_true(location_ballast_release(s->locations[0]));
    assert_false(vrig_exists(dir, LOCATION_BALLAST_NAME));
    assert_false(location_ballast_release(s->locations[0]));
    store_maintain(s);
    assert_true(vrig_exists(dir, LOCATION_BALLAST_NAME));
    vrig_close(s);
}

static void test_deletes_leave_ballast_for_vacuum(void **)
{
    const char *dirs[] = {dir};
    struct store *s;

    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    struct disk_location *loc = s->locations[0];

    if (location_ballast_bytes(loc) >= LOCATION_BALLAST_BYTES) {
        for (int i = 0; i < 2; i++)
            location_ballast_release_for_deletes(loc);
        loc->ballast.is_for_vacuum = false;
        location_ballast_adopt(loc);
        location_ballast_release_for_deletes(loc);
        assert_in_range(location_ballast_bytes(loc), LOCATION_BALLAST_VACUUM_BYTES, LOCATION_BALLAST_BYTES / 2);
        assert_true(location_ballast_lend(loc, 1));
        location_ballast_review(loc);
        assert_false(vrig_exists(dir, LOCATION_BALLAST_NAME));
        location_ballast_take_back(loc);
        assert_int_equal(location_ballast_bytes(loc), LOCATION_BALLAST_VACUUM_BYTES);
        store_maintain(s);
        assert_int_equal(location_ballast_bytes(loc), LOCATION_BALLAST_BYTES);
        assert_int_equal(vrig_file_bytes(dir, LOCATION_BALLAST_NAME), 0);
    }
    vrig_close(s);
}

/* A start on a full disk finds the reserve of the process before it, and deletes get it. */
static void test_ballast_is_adopted(void **)
{
    const char *dirs[] = {dir};
    struct store *s;
    uint64_t bytes;

    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    bytes = location_ballast_bytes(s->locations[0]);
    vrig_close(s);
    if (bytes == 0)
        return;
    fault_install(NULL);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_STATVFS) | FAULT(FAULT_FALLOCATE), .every = 1, .err = ENOSPC});
    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    assert_int_equal(location_ballast_bytes(s->locations[0]), bytes);
    assert_true(location_ballast_release(s->locations[0]));
    assert_false(vrig_exists(dir, LOCATION_BALLAST_NAME));
    vrig_close(s);
    fault_remove();
}

/* Not more than an eighth of what is free, none where that is next to nothing. */
static void test_ballast_of_small_disks(void **)
{
    static const struct {
        uint64_t free_bytes, want_bytes;
    } cases[] = {{0, 0}, {2 << 20, 256 << 10}, {(2 << 20) - 1, 0}, {30 << 20, 3932160}, {64 << 20, 8 << 20}, {1ull << 40, 8 << 20}};
    const char *dirs[] = {dir};
    struct store *s;

    assert_int_equal(open_dirs(dirs, 1, &s), 0);
    if (!location_ballast_release(s->locations[0])) {
        vrig_close(s);
        return;
    }
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        location_ballast_setup(s->locations[0], cases[i].free_bytes);
        assert_int_equal(location_ballast_bytes(s->locations[0]), cases[i].want_bytes);
        assert_int_equal(vrig_exists(dir, LOCATION_BALLAST_NAME), cases[i].want_bytes != 0);
        assert_int_equal(location_ballast_release(s->locations[0]), cases[i].want_bytes != 0);
    }
    vrig_close(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
        T(test_base_names),
        T(test_ids_in_names),
        T(test_folder_is_made),
        T(test_uuid_is_kept),
        T(test_second_process_is_refused),
        T(test_read_only_folder),
        T(test_one_folder_twice),
        T(test_no_folder_can_be_made),
        T(test_full_disk_starts),
        T(test_what_is_served),
        T(test_same_id_twice),
        T(test_newer_of_two_copies),
        T(test_rebuilt_replica_beats_a_vacuumed_one),
        T(test_what_cannot_be_told_is_not_older),
        T(test_another_volume_of_that_number),
        T(test_unfinished_copy_is_set_aside),
        T(test_note_that_stays),
        T(test_folder_is_replaced),
        T(test_dat_is_taken_away),
        T(test_low_space_comes_and_goes),
        T(test_slots),
        T(test_concurrent_checkpoints_all_finish),
        T(test_ballast),
        T(test_deletes_leave_ballast_for_vacuum),
        T(test_ballast_is_adopted),
        T(test_ballast_of_small_disks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
