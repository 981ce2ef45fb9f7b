/* The in-place vacuum, on a disk that is too full for a copy: readers, writers, failing calls, kills and power failures. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "net/sys/clock.h"
#include "tests/support/simdisk.h"
#include "tests/unit/engine/unit.h"
#include "volume/engine/core/deferred.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/trash_dir.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_raw.h"
#include "volume/engine/trash/trash.h"

#define KEYS        200u
#define LARGE_BYTES (3u << 19) /* is read and copied in pieces */
#define FREE_BYTES  (3u << 20)
#define DISK_BYTES  (200u << 20)

static char data[LARGE_BYTES + KEYS + 1];
static char *root;
static uint64_t stride = 3; /* between the calls that fail; 1 with DFS_TEST_WHOLE */
static struct disk_ops full_disk;
static const struct disk_ops *under;
static _Atomic uint64_t free_bytes;
static bool keeps_trash;

struct scene {
    char dir[PATH_MAX];
    struct engine e;
};

static int tell_little_space(const char *path, struct statvfs *out)
{
    int rc = under->statvfs(path, out);

    if (rc != 0)
        return rc;
    out->f_blocks = DISK_BYTES / out->f_frsize;
    out->f_bavail = free_bytes / out->f_frsize;
    return rc;
}

static void fill_disk(const struct disk_ops *ops)
{
    free_bytes = FREE_BYTES;
    under = ops;
    full_disk = *ops;
    full_disk.statvfs = tell_little_space;
    fault_install(&full_disk);
}

static size_t bytes_of_key(uint64_t key)
{
    return key % 100 == 7 ? LARGE_BYTES : key * 7919 % 40000 + 1;
}

static bool is_live(uint64_t key)
{
    return key % 4 != 0;
}

static const char *new_dir(struct scene *s)
{
    static unsigned serial;

    (void)snprintf(s->dir, sizeof s->dir, "%s/%u", root, serial++);
    return s->dir;
}

static const char *path_of(const struct scene *s, const char *suffix)
{
    static char path[2 * PATH_MAX];

    (void)snprintf(path, sizeof path, "%s/%u%s", s->dir, VOLUME, suffix);
    return path;
}

static bool exists(const struct scene *s, const char *suffix)
{
    return access(path_of(s, suffix), F_OK) == 0;
}

static void open_store(struct scene *s)
{
    struct store_options o;

    engine_options(&o, s->dir);
    o.durability = DURABILITY_NONE;
    o.manages_trash = keeps_trash;
    o.trash_ns = keeps_trash ? 3600 * NS_PER_S : 0;
    engine_open(&s->e, &o, 1);
}

/* Margins are shares of what dfs stores plus what is free. */
static void pretend_that_volumes_fill_the_disk(struct scene *s)
{
    struct space_share *share = &s->e.store->locations[0]->share;

    share->stored_bytes = DISK_BYTES;
    share->capacity_bytes = DISK_BYTES;
}

static struct volume_info info_of(struct scene *s)
{
    struct volume_info info;

    assert_true(store_volume_info(s->e.store, VOLUME, &info));
    return info;
}

/* Leaves the store closed, with everything flushed. */
static void write_volume(struct scene *s)
{
    assert_int_equal(mkdir(new_dir(s), 0700), 0);
    open_store(s);
    assert_int_equal(engine_allocate(&s->e, VOLUME), 0);
    for (uint64_t key = 1; key <= KEYS; key++)
        assert_int_equal(engine_put(&s->e, fid_of(key), data + key, bytes_of_key(key)), 0);
    for (uint64_t key = 4; key <= KEYS; key += 4)
        assert_int_equal(engine_delete(&s->e, fid_of(key)), 0);
    engine_close(&s->e);
}

static void expect_files(struct scene *s)
{
    for (uint64_t key = 1; key <= KEYS; key++)
        assert_int_equal(engine_check(&s->e, fid_of(key), data + key, bytes_of_key(key)), is_live(key) ? 0 : DFS_ENOTFOUND);
    assert_int_equal(info_of(s).corrupt_count, 0);
}

/* Opens the directory, which must give an ordinary volume, and removes it. */
static void expect_recovery(struct scene *s)
{
    open_store(s);
    expect_files(s);
    store_vacuum_resume(s->e.store, 0);
    expect_files(s);
    assert_int_equal(info_of(s).no_write, 0);
    assert_false(exists(s, ".cpo") || exists(s, ".cpm") || exists(s, ".cpd") || exists(s, ".cpc"));
    engine_close(&s->e);
    assert_int_equal(unlink(path_of(s, ".dat")), 0);
}

static int vacuum(struct scene *s)
{
    int rc = store_vacuum_compact(s->e.store, VOLUME, 0, NULL, NULL, NULL);

    return rc == 0 ? store_vacuum_commit(s->e.store, VOLUME, 0, NULL) : rc;
}

/* Leaves the store open, with a vacuum that has stopped after its first step. */
static void stop_halfway(struct scene *s)
{
    write_volume(s);
    open_store(s);
    fill_disk(disk_system_ops());
    pretend_that_volumes_fill_the_disk(s);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FTRUNCATE), .first = 2, .every = 1, .err = EIO});
    assert_int_equal(vacuum(s), DFS_EIO);
    fault_remove();
    assert_true(exists(s, ".cpo"));
}

static char *read_dat(const struct scene *s, size_t *n)
{
    char *bytes;

    assert_int_equal(disk_read_file(path_of(s, ".dat"), 1u << 30, &bytes, n), 0);
    return bytes;
}

/* ---- while the volume is served ---- */

static void the_result_is_that_of_a_whole_copy(void **)
{
    struct scene s, whole;
    char command[3 * PATH_MAX];
    size_t n, whole_n;

    write_volume(&s);
    (void)snprintf(command, sizeof command, "cp -r '%s' '%s'", s.dir, new_dir(&whole));
    assert_int_equal(system(command), 0);
    open_store(&whole);
    assert_int_equal(vacuum(&whole), 0);
    engine_close(&whole.e);
    open_store(&s);
    fill_disk(disk_system_ops());
    assert_int_equal(vacuum(&s), 0);
    assert_true(fault_count(FAULT_FTRUNCATE) > 2);
    fault_remove();
    assert_false(exists(&s, ".cpo") || exists(&s, ".cpm"));
    expect_files(&s);
    engine_close(&s.e);

    char *a = read_dat(&s, &n), *b = read_dat(&whole, &whole_n);
    assert_int_equal(n, whole_n);
    assert_memory_equal(a, b, n);
    free(a);
    free(b);
}

/* A whole copy, or a single step, would fit in half of the free space, but the directory would then reject writes. */
static void it_leaves_the_room_that_writes_need(void **)
{
    const uint64_t reserve_bytes = DISK_BYTES / 4;
    struct store_options o;
    struct scene s;
    struct stat st;

    write_volume(&s);
    engine_options(&o, s.dir);
    store_options_min_free(&o, (struct min_free){.bytes = reserve_bytes});
    engine_open(&s.e, &o, 1);
    fill_disk(disk_system_ops());
    free_bytes += reserve_bytes;
    assert_int_equal(store_vacuum_compact(s.e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FTRUNCATE), .first = 1, .every = 1, .err = EIO});
    assert_int_equal(store_vacuum_commit(s.e.store, VOLUME, 0, NULL), DFS_EIO);
    fault_remove();
    assert_true(exists(&s, ".cpo"));
    assert_int_equal(stat(path_of(&s, ".dat"), &st), 0);
    assert_in_range(st.st_blocks * S_BLKSIZE, 1, FREE_BYTES);
    engine_close(&s.e);
    expect_recovery(&s);
}

struct collected {
    char *bytes;
    size_t n;
};

static int collect(void *arg, struct bytes piece, uint64_t)
{
    struct collected *c = arg;

    c->bytes = realloc(c->bytes, c->n + piece.n + 1);
    memcpy(c->bytes + c->n, piece.p, piece.n);
    c->n += piece.n;
    return 0;
}

static int no_pause(void *, uint64_t)
{
    return 0;
}

static void an_unfinished_one_serves_everything_and_goes_on(void **)
{
    struct scrub_pass pass = {.volume_id = VOLUME, .pace = no_pause};
    struct collected copy = {0};
    struct superblock sb;
    struct raw_volume *raw;
    struct scene s;
    size_t n;

    stop_halfway(&s);
    char *dat = read_dat(&s, &n);
    assert_int_equal(superblock_decode(bytes_of(dat, n), &sb), DFS_EVERSION); /* for earlier releases and SeaweedFS */
    free(dat);
    for (int round = 0; round < 2; round++) /* the second one finds the zeros of the hole in the page cache */
        expect_files(&s);
    store_maintain(s.e.store);
    assert_int_equal(engine_put(&s.e, fid_of(KEYS + 1), data, 5000), 0);
    assert_int_equal(store_scrub(s.e.store, &pass), DFS_EBUSY);
    assert_int_equal(raw_open(s.e.store, VOLUME, &raw), 0);
    assert_int_equal(raw_each_piece(raw, ".dat", 0, UINT64_MAX, collect, &copy), 0);
    raw_close(raw);

    store_vacuum_resume(s.e.store, 0);
    assert_false(exists(&s, ".cpo") || exists(&s, ".cpm"));
    assert_int_equal(engine_check(&s.e, fid_of(KEYS + 1), data, 5000), 0);
    expect_files(&s);
    engine_close(&s.e);
    dat = read_dat(&s, &n);
    assert_int_equal(n, copy.n);
    assert_memory_equal(dat, copy.bytes, n);
    free(dat);
    free(copy.bytes);
}

static void *run_vacuum(void *s)
{
    return vacuum(s) == 0 ? s : NULL;
}

/* A read of the old file is held until that part of it has been truncated. */
static void a_read_that_is_overtaken_is_repeated(void **)
{
    struct engine_op op = {.kind = ENGINE_GET, .fid = fid_of(1)};
    struct scene s;

    stop_halfway(&s);
    fault_install(NULL);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_READ), .delay_ms = FAULT_UNTIL_RELEASED});
    engine_start(&s.e, 0, &op);
    while (fault_held() == 0)
        usleep(1000);
    store_vacuum_resume(s.e.store, 0);
    assert_false(exists(&s, ".cpo"));
    fault_release();
    assert_int_equal(engine_wait(&op), 0);
    assert_memory_equal(op.got, data + 1, bytes_of_key(1));
    engine_release(&op);
    fault_remove();
    engine_close(&s.e);
}

static void a_reader_of_the_old_file_keeps_it_whole(void **)
{
    struct scene s;
    struct stat st;
    pthread_t thread;
    void *result;

    write_volume(&s);
    open_store(&s);
    struct volume *v = store_get(s.e.store, VOLUME);
    struct volume_gen *old = volume_gen_ref(v);

    fill_disk(disk_system_ops());
    assert_int_equal(pthread_create(&thread, NULL, run_vacuum, &s), 0);
    while (volume_gen_peek(v) == old)
        usleep(1000);
    expect_files(&s);
    assert_int_equal(fstat(old->fd, &st), 0);
    assert_int_equal(st.st_size, old->end);
    volume_gen_unref(old);
    assert_int_equal(pthread_join(thread, &result), 0);
    assert_int_equal(result != NULL ? 0 : vacuum(&s), 0); /* on a slow machine it has given up waiting */
    fault_remove();
    volume_unref(v);
    engine_close(&s.e);
    expect_recovery(&s);
}

static void a_file_with_another_link_is_not_truncated(void **)
{
    char backup[2 * PATH_MAX];
    struct scene s;

    write_volume(&s);
    (void)snprintf(backup, sizeof backup, "%s/backup", s.dir);
    open_store(&s);
    fill_disk(disk_system_ops());
    assert_int_equal(store_vacuum_compact(s.e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    assert_int_equal(link(path_of(&s, ".dat"), backup), 0);
    assert_int_equal(store_vacuum_commit(s.e.store, VOLUME, 0, NULL), DFS_ESTALE);
    assert_false(exists(&s, ".cpo") || exists(&s, ".cpm"));
    fault_remove();
    engine_close(&s.e);
    expect_recovery(&s);
}

static bool allow_steps(const void *count)
{
    return fault_count(FAULT_FTRUNCATE) < *(const uint64_t *)count;
}

static void a_stop_does_not_wait_for_the_copy(void **)
{
    uint64_t steps = 1;
    struct scene s;

    write_volume(&s);
    open_store(&s);
    store_on_vacuum_step(s.e.store, allow_steps, &steps);
    fill_disk(disk_system_ops());
    assert_int_equal(vacuum(&s), DFS_ECANCELLED);
    store_vacuum_resume(s.e.store, 0);
    assert_int_equal(fault_count(FAULT_FTRUNCATE), 1);
    fault_remove();
    engine_close(&s.e);
    expect_recovery(&s);
}

/* ---- the trash ---- */

static int forget_trash(void **)
{
    keeps_trash = false;
    return 0;
}

static void undo_is_endangered_only_before_writes_need_the_space(void **)
{
    const uint64_t evicting_below = DISK_BYTES / 20;
    struct scene s;

    keeps_trash = true;
    write_volume(&s);
    open_store(&s);
    fill_disk(disk_system_ops());
    pretend_that_volumes_fill_the_disk(&s);
    assert_false(store_vacuum_endangers_undo(s.e.store, VOLUME));
    free_bytes = evicting_below + info_of(&s).deleted_bytes / 2;
    assert_true(store_vacuum_endangers_undo(s.e.store, VOLUME));
    free_bytes = evicting_below + info_of(&s).deleted_bytes * 2;
    assert_false(store_vacuum_endangers_undo(s.e.store, VOLUME));
    assert_int_equal(store_vacuum_compact(s.e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    assert_true(exists(&s, ".cpm")); /* a whole copy would take the space of the trash */
    fault_remove();
    engine_close(&s.e);
}

static void deletes_leave_the_ballast_to_an_unfinished_copy(void **)
{
    struct scene s;

    stop_halfway(&s);
    fill_disk(disk_system_ops());
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FTRUNCATE), .first = 1, .every = 1, .err = ENOSPC});
    store_vacuum_resume(s.e.store, 0);
    assert_int_equal(engine_delete(&s.e, fid_of(1)), DFS_ENOSPC);
    fault_remove();
    fill_disk(disk_system_ops());
    store_vacuum_resume(s.e.store, 0);
    expect_files(&s);
    assert_int_equal(engine_delete(&s.e, fid_of(1)), 0);
    fault_remove();
    engine_close(&s.e);
}

static int note_dropped(void *dropped_ns, const struct trash_volume *v)
{
    *(uint64_t *)dropped_ns |= v->dropped_ns;
    return 0;
}

/* Makes the disk roomy as soon as the trash has lost that many files. */
static uint64_t evictions;

static int tell_room_after_evictions(const char *path, struct statvfs *out)
{
    free_bytes = fault_count(FAULT_UNLINK) < evictions ? 0 : DISK_BYTES;
    return tell_little_space(path, out);
}

static void a_dropped_volume_is_whole_or_gone(void **)
{
    keeps_trash = true;
    for (evictions = 0; evictions < 3; evictions++) {
        uint64_t dropped_ns = 0;
        struct scene s;

        stop_halfway(&s);
        assert_int_equal(store_drop_volume(s.e.store, VOLUME), 0);
        fill_disk(disk_system_ops());
        full_disk.statvfs = tell_room_after_evictions;
        fault_install(&full_disk);
        (void)trash_dir_make_room(s.e.store->locations[0], 1);
        fault_remove();
        assert_int_equal(trash_each_volume(s.e.store, note_dropped, &dropped_ns), 0);
        assert_int_equal(dropped_ns != 0, evictions < 2); /* the checkpoint goes first */
        if (dropped_ns != 0)
            assert_int_equal(trash_restore_volume(s.e.store, VOLUME, dropped_ns), 0);
        engine_close(&s.e);
        if (dropped_ns != 0)
            expect_recovery(&s);
    }
}

/* ---- recovery ---- */

static void a_start_serves_it_while_the_copy_cannot_go_on(void **)
{
    enum { FULL, FULL_WITHOUT_INDEX, PROTECTED, CASES };

    for (int i = 0; i < CASES; i++) {
        struct scene s;

        stop_halfway(&s);
        engine_close(&s.e);
        fill_disk(disk_system_ops());
        if (i == PROTECTED)
            assert_int_equal(chmod(path_of(&s, ".dat"), 0400), 0);
        else
            fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE), .path_has = "/3.", .every = 1, .err = ENOSPC});
        if (i == FULL_WITHOUT_INDEX)
            assert_int_equal(unlink(path_of(&s, ".idx")), 0);
        open_store(&s);
        store_vacuum_resume(s.e.store, 0);
        assert_true(exists(&s, ".cpo"));
        expect_files(&s);
        fault_clear();
        free_bytes = 100000; /* less than a usual step */
        store_vacuum_resume(s.e.store, 0);
        assert_int_equal(exists(&s, ".cpo"), i == PROTECTED);
        expect_files(&s);
        engine_close(&s.e);
        fault_remove();
        assert_int_equal(chmod(path_of(&s, ".dat"), 0600), 0);
        expect_recovery(&s);
    }
}

static void maintain(struct scene *s)
{
    store_maintain(s->e.store);
    store_load_wait(s->e.store);
}

static void a_repair_that_lacked_space_is_repeated_when_there_is_more(void **)
{
    struct scene s;

    write_volume(&s);
    assert_int_equal(unlink(path_of(&s, ".idx")), 0);
    fill_disk(disk_system_ops());
    int id = fault_add(&(struct fault_rule){.calls = FAULT(FAULT_OPEN), .path_has = ".idx.new", .every = 1, .err = ENOSPC});

    open_store(&s);
    for (int i = 0; i < 10; i++)
        maintain(&s);
    uint64_t attempts = fault_hits(id);

    assert_true(attempts > 1);
    maintain(&s);
    assert_int_equal(fault_hits(id), attempts);
    assert_int_equal(vacuum(&s), DFS_EREADONLY);
    fault_clear();
    free_bytes = DISK_BYTES;
    maintain(&s);
    assert_int_equal(info_of(&s).no_write, 0);
    assert_int_equal(vacuum(&s), 0);
    fault_remove();
    engine_close(&s.e);
    expect_recovery(&s);
}

/* The last tombstones have filled the disk, and their entries were never written. */
static void missing_entries_need_no_room_for_a_second_index(void **)
{
    struct scene s;

    write_volume(&s);
    fill_disk(disk_system_ops());
    open_store(&s);
    assert_int_equal(engine_put(&s.e, fid_of(KEYS + 1), data, 100), 0);
    fault_add(&(struct fault_rule){
        .calls = FAULT(FAULT_WRITE), .path_has = ".idx", .every = 1, .err = ENOSPC, .tear = true, .tear_bytes = 5});
    assert_int_equal(engine_delete(&s.e, fid_of(KEYS + 1)), 0);
    engine_close(&s.e);
    fault_clear();
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_OPEN), .path_has = ".idx.new", .every = 1, .err = ENOSPC});
    free_bytes = 4096;
    for (int start = 0; start < 2; start++) {
        struct scrub_pass pass = {.volume_id = VOLUME, .pace = no_pause};

        open_store(&s);
        assert_int_equal(info_of(&s).no_write & VOLUME_DAMAGED, 0);
        assert_int_equal(engine_check(&s.e, fid_of(KEYS + 1), data, 100), DFS_ENOTFOUND);
        assert_int_equal(store_scrub(s.e.store, &pass), 0);
        assert_false(pass.irreparable);
        engine_close(&s.e);
    }
    fault_remove();
    expect_recovery(&s);
}

static void a_torn_tail_that_cannot_be_saved_does_not_prevent_a_vacuum(void **)
{
    struct scene s;

    write_volume(&s);
    int fd = open(path_of(&s, ".dat"), O_WRONLY | O_APPEND);

    assert_int_equal(write(fd, data, 1000), 1000);
    close(fd);
    fill_disk(disk_system_ops());
    int id = fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE), .path_has = ".cut-", .every = 1, .err = ENOSPC});

    open_store(&s);
    assert_int_equal(fault_hits(id), 1);
    assert_int_equal(vacuum(&s), 0);
    fault_remove();
    engine_close(&s.e);
    expect_recovery(&s);
}

static void a_damaged_map_changes_nothing(void **)
{
    struct scene s;
    uint8_t byte;

    stop_halfway(&s);
    engine_close(&s.e);
    int fd = open(path_of(&s, ".cpm"), O_RDWR);

    for (off_t at = 0; at < 64; at += 7) {
        assert_int_equal(pread(fd, &byte, 1, at), 1);
        assert_int_equal(pwrite(fd, &(uint8_t){byte ^ 1}, 1, at), 1);
        open_store(&s);
        assert_true((info_of(&s).no_write & VOLUME_BROKEN) != 0);
        engine_close(&s.e);
        assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    }
    close(fd);
    expect_recovery(&s);
}

static void a_torn_version_byte_is_restored(void **)
{
    static const uint8_t torn[] = {0, NEEDLE_V2, NEEDLE_V2 | DEFERRED_FLAG, 0xff};

    for (size_t i = 0; i < sizeof torn; i++) {
        struct scene s;

        write_volume(&s);
        open_store(&s);
        fill_disk(disk_system_ops());
        fault_add(&(struct fault_rule){.calls = FAULT(FAULT_UNLINK), .path_has = ".cpo", .first = 1, .every = 1, .err = EIO});
        assert_int_equal(vacuum(&s), 0);
        fault_remove();
        engine_close(&s.e);
        int fd = open(path_of(&s, ".dat"), O_WRONLY);

        assert_int_equal(pwrite(fd, &torn[i], 1, 0), 1);
        assert_int_equal(close(fd), 0);
        expect_recovery(&s);
    }
}

static void any_failing_call_leaves_a_right_volume(void **)
{
    bool failed = true;

    for (uint64_t call = 1; failed; call += stride) {
        struct scene s;

        write_volume(&s);
        open_store(&s);
        fill_disk(disk_system_ops());
        int id = fault_add(&(struct fault_rule){.calls = FAULT_MUTATING, .first = call, .err = call % 2 == 0 ? EIO : ENOSPC});

        (void)vacuum(&s);
        failed = fault_hits(id) > 0;
        fault_remove();
        expect_files(&s);
        engine_close(&s.e);
        expect_recovery(&s);
    }
}

/* Returns whether the call was reached. After a kill, the power fails during the recovery. */
static bool interrupt_at(uint64_t call, bool kills)
{
    struct scene s, after;

    write_volume(&s);
    struct simdisk *sim = simdisk_new(s.dir);
    simdisk_activate(sim);
    open_store(&s);
    fill_disk(simdisk_ops());
    uint64_t before = simdisk_mutations(sim);

    (kills ? simdisk_kill_after : simdisk_crash_after)(sim, call);
    bool reached = vacuum(&s) != 0 || simdisk_mutations(sim) >= before + call;

    if (kills) {
        struct store_options o;

        engine_close(&s.e);
        simdisk_restart(sim);
        simdisk_crash_after(sim, 1 + call * 5 % 40);
        engine_options(&o, s.dir);
        if (engine_try_open(&s.e, &o, 1) != 0)
            s.e.store = NULL;
        else
            store_vacuum_resume(s.e.store, 0);
    }
    simdisk_crash(sim, call, SIMDISK_RANDOM, new_dir(&after));
    if (s.e.store != NULL)
        engine_close(&s.e);
    fault_remove();
    simdisk_free(sim);
    assert_int_equal(unlink(path_of(&s, ".dat")), 0);
    expect_recovery(&after);
    return reached;
}

static void a_power_failure_or_a_kill_at_any_call_loses_nothing(void **)
{
    for (int kills = 0; kills < 2; kills++) {
        uint64_t call = 1 + kills % stride;

        while (interrupt_at(call, kills))
            call += stride;
        assert_true(call > 30);
    }
}

/* ---- without room for the new index ---- */

static int tell_no_space(const char *path, struct statvfs *out)
{
    int rc = under->statvfs(path, out);

    out->f_bavail = 0;
    return rc;
}

/* The first write of the new index fails, so the old one is truncated. */
static void exhaust_disk(const struct disk_ops *ops)
{
    fill_disk(ops);
    full_disk.statvfs = tell_no_space;
    fault_install(&full_disk);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE), .path_has = ".cpx", .err = ENOSPC});
}

static void the_old_index_is_restored_if_its_space_does_not_suffice(void **)
{
    struct scrub_pass pass = {.volume_id = VOLUME, .pace = no_pause};
    struct scene s;

    write_volume(&s);
    open_store(&s);
    exhaust_disk(disk_system_ops());
    int truncation = fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FTRUNCATE), .path_has = ".idx"});

    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE), .path_has = ".cpm", .err = ENOSPC});
    assert_int_equal(vacuum(&s), DFS_ENOSPC);
    assert_int_equal(fault_hits(truncation), 1);
    fault_remove();
    assert_int_equal(store_scrub(s.e.store, &pass), 0);
    assert_false(pass.irreparable);
    exhaust_disk(disk_system_ops());
    assert_int_equal(vacuum(&s), 0);
    fault_remove();
    assert_int_equal(info_of(&s).deleted_bytes, 0);
    engine_close(&s.e);
    expect_recovery(&s);
}

static void an_old_index_that_cannot_be_restored_is_rebuilt(void **)
{
    struct scene s;

    write_volume(&s);
    exhaust_disk(disk_system_ops());
    open_store(&s);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE), .path_has = ".cpm", .err = ENOSPC});
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_WRITE), .path_has = ".idx", .err = ENOSPC});
    assert_int_equal(vacuum(&s), DFS_ENOSPC);
    assert_int_equal(vacuum(&s), DFS_EREADONLY);
    maintain(&s);
    assert_int_equal(vacuum(&s), 0);
    fault_remove();
    engine_close(&s.e);
    expect_recovery(&s);
}

static void a_power_failure_without_the_old_index_loses_nothing(void **)
{
    bool has_swapped = false;

    for (uint64_t call = 1; !has_swapped; call += (stride + 1) / 2) {
        struct scene s, after;

        assert_true(call < 200);
        write_volume(&s);
        struct simdisk *sim = simdisk_new(s.dir);
        simdisk_activate(sim);
        open_store(&s);
        exhaust_disk(simdisk_ops());
        assert_int_equal(store_vacuum_compact(s.e.store, VOLUME, 0, NULL, NULL, NULL), 0);
        simdisk_crash_after(sim, call);
        (void)store_vacuum_commit(s.e.store, VOLUME, 0, NULL);
        has_swapped = info_of(&s).compact_revision != 0;
        simdisk_crash(sim, call, SIMDISK_RANDOM, new_dir(&after));
        engine_close(&s.e);
        fault_remove();
        simdisk_free(sim);
        assert_int_equal(unlink(path_of(&s, ".dat")), 0);
        expect_recovery(&after);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_result_is_that_of_a_whole_copy),
        cmocka_unit_test(it_leaves_the_room_that_writes_need),
        cmocka_unit_test(an_unfinished_one_serves_everything_and_goes_on),
        cmocka_unit_test(a_read_that_is_overtaken_is_repeated),
        cmocka_unit_test(a_reader_of_the_old_file_keeps_it_whole),
        cmocka_unit_test(a_file_with_another_link_is_not_truncated),
        cmocka_unit_test(a_stop_does_not_wait_for_the_copy),
        cmocka_unit_test(deletes_leave_the_ballast_to_an_unfinished_copy),
        cmocka_unit_test_teardown(undo_is_endangered_only_before_writes_need_the_space, forget_trash),
        cmocka_unit_test_teardown(a_dropped_volume_is_whole_or_gone, forget_trash),
        cmocka_unit_test(a_start_serves_it_while_the_copy_cannot_go_on),
        cmocka_unit_test(a_repair_that_lacked_space_is_repeated_when_there_is_more),
        cmocka_unit_test(missing_entries_need_no_room_for_a_second_index),
        cmocka_unit_test(a_torn_tail_that_cannot_be_saved_does_not_prevent_a_vacuum),
        cmocka_unit_test(a_damaged_map_changes_nothing),
        cmocka_unit_test(a_torn_version_byte_is_restored),
        cmocka_unit_test(any_failing_call_leaves_a_right_volume),
        cmocka_unit_test(a_power_failure_or_a_kill_at_any_call_loses_nothing),
        cmocka_unit_test(the_old_index_is_restored_if_its_space_does_not_suffice),
        cmocka_unit_test(an_old_index_that_cannot_be_restored_is_rebuilt),
        cmocka_unit_test(a_power_failure_without_the_old_index_loses_nothing),
    };

    log_threshold = LOG_ERROR;
    if (getenv("DFS_TEST_WHOLE") != NULL)
        stride = 1;
    engine_fill(data, sizeof data, 1);
    root = tmpdir_new("in_place");
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    tmpdir_free(root);
    return failed;
}
