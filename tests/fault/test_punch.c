/* Hole punching in the data collection of journals, where it meets readers, scrub, digests, vacuum, raw copies, recovery and power
 * failures. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "needle/check.h"
#include "needle/hole.h"
#include "tests/support/simdisk.h"
#include "tests/unit/engine/unit.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/raw/index_check.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_raw.h"
#include "volume/engine/store_space.h"
#include "volume/engine/trash/trash.h"

#define CLUSTER_ID "0f8fad5b-d9cb-469f-a165-70867728950e"
#define OTHER_CLUSTER_ID "7c9e6679-7425-40de-944b-e07fc1f90ae7"
#define DATA_BYTES 40000u
#define LARGE_BYTES (3u << 20)
/* The dead records form a longer run than recovery accepts of corrupt ones. */
#define KEYS 24u
#define FIRST_DEAD 3u
#define LAST_DEAD 22u
#define DEAD (LAST_DEAD - FIRST_DEAD + 1)
#define HOLE_MIN_BYTES (DATA_BYTES - NEEDLE_HOLE_KEPT_BYTES - 2 * NEEDLE_HOLE_ALIGN)

static char data[LARGE_BYTES];
static char *root;

struct scene {
    char dir[PATH_MAX];
    const char *collection;
    struct engine e;
};

static const char *new_dir(struct scene *s, const char *collection)
{
    static unsigned serial;

    s->collection = collection;
    (void)snprintf(s->dir, sizeof s->dir, "%s/%u", root, serial++);
    return s->dir;
}

static const char *path_of(const struct scene *s, const char *suffix)
{
    static char path[2 * PATH_MAX];

    (void)snprintf(path, sizeof path, "%s/%s_%u%s", s->dir, s->collection, VOLUME, suffix);
    return path;
}

static void open_store(struct scene *s)
{
    struct store_options o;

    engine_options(&o, s->dir);
    o.durability = DURABILITY_NONE; /* punching must flush what it depends on */
    o.manages_trash = true;
    o.trash_ns = 86400000000000;
    engine_open(&s->e, &o, 1);
}

static void create_volume(struct scene *s)
{
    char why[256];

    open_store(s);
    assert_int_equal(store_join_cluster(s->e.store, &(struct cluster_mark){.id = CLUSTER_ID}, true), 0);
    store_set_gateway_collections(s->e.store, (struct gateway_collections){"log", "data", "objects", ""});
    store_maintain(s->e.store);
    assert_int_equal(store_allocate(s->e.store, VOLUME, bytes_str(s->collection), (struct replica_placement){0}, (struct ttl){0},
                                    NEEDLE_V3, 0, why),
                     0);
}

static void put_all(struct scene *s)
{
    for (uint64_t key = 1; key <= KEYS; key++)
        assert_int_equal(engine_put(&s->e, fid_of(key), data + key, DATA_BYTES), 0);
}

static void delete_some(struct scene *s)
{
    for (uint64_t key = FIRST_DEAD; key <= LAST_DEAD; key++)
        assert_int_equal(engine_delete(&s->e, fid_of(key)), 0);
}

static void set_up(struct scene *s, const char *collection)
{
    assert_int_equal(mkdir(new_dir(s, collection), 0700), 0);
    create_volume(s);
    put_all(s);
}

static struct volume_info info_of(struct scene *s)
{
    struct volume_info info;

    assert_true(store_volume_info(s->e.store, VOLUME, &info));
    return info;
}

/* Returns the punched bytes. A round may end early on a slow machine, so this repeats it until it makes no progress. */
static uint64_t punch(struct scene *s)
{
    uint64_t before;

    do {
        before = info_of(s).punched_bytes;
        assert_int_equal(store_punch_holes(s->e.store, VOLUME), 0);
    } while (info_of(s).punched_bytes != before);
    return before;
}

static void set_up_punched(struct scene *s)
{
    set_up(s, "data");
    delete_some(s);
    assert_true(punch(s) >= DEAD * HOLE_MIN_BYTES);
}

static void expect_files(struct scene *s)
{
    for (uint64_t key = 1; key <= KEYS; key++)
        assert_int_equal(engine_check(&s->e, fid_of(key), data + key, DATA_BYTES),
                         key >= FIRST_DEAD && key <= LAST_DEAD ? DFS_ENOTFOUND : 0);
    assert_int_equal(info_of(s).no_write, 0);
    assert_int_equal(info_of(s).corrupt_count, 0);
}

static double garbage_of(struct scene *s)
{
    double ratio;

    assert_int_equal(store_vacuum_check(s->e.store, VOLUME, &ratio), 0);
    return ratio;
}

static int no_pause(void *, uint64_t)
{
    return 0;
}

/* ---- space and accounting ---- */

static void holes_free_space_and_are_no_garbage(void **)
{
    struct scene s;
    struct stat st;

    set_up(&s, "data");
    delete_some(&s);
    uint64_t length = info_of(&s).dat_bytes;
    assert_true(garbage_of(&s) > 0.8);
    uint64_t punched = punch(&s);
    assert_in_range(punched, DEAD * HOLE_MIN_BYTES, DEAD * DATA_BYTES);
    assert_true(garbage_of(&s) < 0.5);
    assert_int_equal(info_of(&s).dat_bytes, length);
    expect_files(&s);
    engine_close(&s.e);
    assert_int_equal(stat(path_of(&s, ".dat"), &st), 0);
    assert_true((uint64_t)st.st_blocks * 512 < length - punched / 2);

    open_store(&s); /* without a master, so the role comes from the directory */
    assert_int_equal(punch(&s), punched);
    expect_files(&s);
    engine_close(&s.e);
}

static void only_a_disk_with_room_shortens_a_volume(void **)
{
    struct scene s;

    set_up_punched(&s);
    assert_int_equal(engine_put(&s.e, fid_of(KEYS + 1), data, LARGE_BYTES), 0);
    assert_int_equal(engine_delete(&s.e, fid_of(KEYS + 1)), 0);
    (void)punch(&s);
    assert_true(garbage_of(&s) > 0.9);
    engine_close(&s.e);

    struct store_options o;
    engine_options(&o, s.dir);
    store_options_min_free(&o, (struct min_free){.percent = 100});
    engine_open(&s.e, &o, 1);
    (void)punch(&s);
    assert_true(garbage_of(&s) < 0.6);
    engine_close(&s.e);
}

static void a_detached_directory_forgets_the_collections(void **)
{
    char path[2 * PATH_MAX];
    struct scene s;

    set_up(&s, "data");
    engine_close(&s.e);
    (void)snprintf(path, sizeof path, "%s/" LOCATION_CLUSTER_NAME, s.dir);
    assert_int_equal(unlink(path), 0);
    for (int start = 0; start < 2; start++) {
        open_store(&s);
        assert_int_equal(info_of(&s).role, COLLECTION_USER);
        assert_int_equal(store_join_cluster(s.e.store, &(struct cluster_mark){.id = CLUSTER_ID}, true), 0);
        engine_close(&s.e);
    }
}

/* The masters reject such a server, but the operator's next step is to detach the foreign directory and keep the others. */
static void a_directory_of_another_cluster_names_no_collections(void **)
{
    struct scene foreign, s;
    struct store_options o;

    set_up(&foreign, "log");
    engine_close(&foreign.e);
    assert_int_equal(mkdir(new_dir(&s, "data"), 0700), 0);
    open_store(&s);
    assert_int_equal(store_join_cluster(s.e.store, &(struct cluster_mark){.id = OTHER_CLUSTER_ID}, true), 0);
    engine_close(&s.e);

    engine_options(&o, s.dir);
    o.dirs[o.dir_count++] = foreign.dir;
    engine_open(&s.e, &o, 1);
    store_maintain(s.e.store);
    engine_close(&s.e);
    open_store(&s);
    assert_int_equal(store_collection_role(s.e.store, "data"), COLLECTION_USER);
    engine_close(&s.e);
}

static void other_collections_get_no_holes(void **)
{
    static const char *const collections[] = {"log", "dfs-data"};

    for (size_t i = 0; i < ARRAY_LEN(collections); i++) {
        struct engine_op undelete = {.kind = ENGINE_GET, .fid = fid_of(FIRST_DEAD), .read.read_deleted = true};
        struct scene s;

        set_up(&s, collections[i]);
        delete_some(&s);
        assert_int_equal(punch(&s), 0);
        assert_true(garbage_of(&s) > 0.8);
        engine_start(&s.e, 0, &undelete);
        assert_int_equal(engine_wait(&undelete), i == 0 ? DFS_ENOTFOUND : 0);
        engine_release(&undelete);
        engine_close(&s.e);
    }
}

static void vacuum_takes_over_where_holes_are_unsupported(void **)
{
    struct scene s;

    fault_install(NULL);
    set_up(&s, "data");
    delete_some(&s);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_FALLOCATE), .err = EOPNOTSUPP, .every = 1});
    assert_int_equal(punch(&s), 0);
    assert_true(garbage_of(&s) > 0.8);
    fault_clear();
    engine_close(&s.e);
    fault_remove();
}

/* ---- readers ---- */

struct held_read {
    struct needle_read read;
    struct loop_msg msg;
    sem_t done;
    int rc;
};

static void on_held_read(struct needle_read *r, int rc)
{
    struct held_read *h = CONTAINER_OF(r, struct held_read, read);

    h->rc = rc;
    sem_post(&h->done);
}

static void start_held_read(struct loop_msg *msg)
{
    struct held_read *h = CONTAINER_OF(msg, struct held_read, msg);
    int rc = needle_read_start(&h->read);

    if (rc != DFS_EAGAIN)
        on_held_read(&h->read, rc);
}

static void a_read_keeps_its_record(void **)
{
    struct scene s;
    struct held_read h = {.msg.run = start_held_read};

    set_up(&s, "data");
    assert_int_equal(engine_put(&s.e, fid_of(KEYS + 1), data, LARGE_BYTES), 0);
    h.read = (struct needle_read){.store = s.e.store, .loop = s.e.loops[0], .fid = fid_of(KEYS + 1), .done = on_held_read};
    sem_init(&h.done, 0, 0);
    loop_post(s.e.loops[0], &h.msg);
    sem_wait(&h.done);
    assert_int_equal(h.rc, 0);
    assert_false(h.read.in_memory);
    assert_int_equal(engine_delete(&s.e, fid_of(KEYS + 1)), 0);
    assert_int_equal(punch(&s), 0);
    needle_read_release(&h.read);
    assert_true(punch(&s) > LARGE_BYTES - 3 * NEEDLE_HOLE_ALIGN);
    sem_destroy(&h.done);
    engine_close(&s.e);
}

/* A backup has copied an index in which the records are live, and returns for the .dat in another call. */
static void a_raw_copy_keeps_its_records(void **)
{
    struct raw_volume *raw;
    struct scene s;

    set_up(&s, "data");
    assert_int_equal(raw_open(s.e.store, VOLUME, &raw), 0);
    delete_some(&s);
    assert_int_equal(punch(&s), 0);
    raw_close(raw);
    assert_int_equal(punch(&s), 0);
    assert_true(garbage_of(&s) > 0.8);

    struct volume *v = store_get(s.e.store, VOLUME);
    atomic_store(&v->raw_read_ms, 0); /* as if that were long ago */
    volume_unref(v);
    assert_true(punch(&s) > 0);
    engine_close(&s.e);
}

static void visit_raw(struct scene *s, bool begins_copy)
{
    struct raw_volume *raw;

    assert_int_equal(raw_open(s->e.store, VOLUME, &raw), 0);
    raw->begins_copy = begins_copy;
    raw->ends_copy = !begins_copy;
    raw_close(raw);
}

static void punching_goes_on_when_the_last_copy_has_ended(void **)
{
    struct scene s;

    set_up(&s, "data");
    visit_raw(&s, true);
    visit_raw(&s, true);
    delete_some(&s);
    visit_raw(&s, false);
    assert_int_equal(punch(&s), 0);
    visit_raw(&s, false);
    assert_true(punch(&s) > 0);
    engine_close(&s.e);
}

static int count_dead(void *count, const struct file_version *version)
{
    *(uint32_t *)count += version->kind == VERSION_DEAD;
    return 0;
}

static uint32_t restorable_count(struct scene *s)
{
    uint32_t count = 0;

    assert_int_equal(trash_each(s->e.store, &(struct trash_query){.volume_id = VOLUME}, count_dead, &count), 0);
    return count;
}

static void content_is_punched_only_when_its_space_is_needed(void **)
{
    struct scene s;

    set_up(&s, "objects");
    delete_some(&s);
    assert_int_equal(store_punch_content(s.e.store, VOLUME, false), 0);
    assert_int_equal(info_of(&s).punched_bytes, 0);
    assert_int_equal(restorable_count(&s), DEAD);
    for (uint32_t round = 0; round < DEAD; round++)
        assert_int_equal(store_punch_content(s.e.store, VOLUME, true), 0);
    uint64_t punched_bytes = info_of(&s).punched_bytes;

    assert_true(punched_bytes >= DEAD * HOLE_MIN_BYTES);
    assert_int_equal(restorable_count(&s), 0);
    double requested, automatic;

    assert_int_equal(store_vacuum_check(s.e.store, VOLUME, &requested), 0);
    assert_int_equal(store_vacuum_check_beside_holes(s.e.store, VOLUME, &automatic), 0);
    assert_true(requested == (double)info_of(&s).deleted_bytes / (double)info_of(&s).file_bytes);
    assert_true(automatic < requested);
    assert_int_equal(engine_delete(&s.e, fid_of(1)), 0);
    engine_close(&s.e);

    open_store(&s);
    assert_int_equal(store_punch_content(s.e.store, VOLUME, false), 0);
    assert_int_equal(info_of(&s).punched_bytes, punched_bytes);
    assert_int_equal(restorable_count(&s), 1);
    assert_int_equal(store_vacuum_compact(s.e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    assert_int_equal(store_vacuum_commit(s.e.store, VOLUME, 0, NULL), 0);
    assert_int_equal(restorable_count(&s), 1);
    assert_int_equal(engine_check(&s.e, fid_of(KEYS), data + KEYS, DATA_BYTES), 0);
    engine_close(&s.e);
}

/* ---- a model of file systems with large blocks ---- */

#define LARGE_BLOCK_BYTES 16384
#define ZFS_MAGIC         0x2fc12fc1

static bool has_large_blocks, is_zfs;
static atomic_uint data_seeks;

int fstatfs(int fd, struct statfs *out)
{
    int rc = (int)syscall(SYS_fstatfs, fd, out);

    if (has_large_blocks)
        out->f_bsize = LARGE_BLOCK_BYTES;
    if (is_zfs)
        out->f_type = ZFS_MAGIC;
    return rc;
}

off_t lseek(int fd, off_t pos, int whence)
{
    data_seeks += whence == SEEK_DATA;
    return syscall(SYS_lseek, fd, pos, whence);
}

/* A partial block at either end of a hole keeps its space, and is filled with zeros. */
static int punch_whole_blocks(int fd, int mode, off_t pos, off_t bytes)
{
    static const char zeros[LARGE_BLOCK_BYTES];
    int rc = disk_system_ops()->fallocate(fd, mode, pos, bytes);

    if (rc != 0 || (mode & FALLOC_FL_PUNCH_HOLE) == 0)
        return rc;
    off_t head_bytes = (LARGE_BLOCK_BYTES - pos % LARGE_BLOCK_BYTES) % LARGE_BLOCK_BYTES;
    off_t tail_bytes = (pos + bytes) % LARGE_BLOCK_BYTES;

    assert_int_equal(pwrite(fd, zeros, (size_t)head_bytes, pos), head_bytes);
    assert_int_equal(pwrite(fd, zeros, (size_t)tail_bytes, pos + bytes - tail_bytes), tail_bytes);
    return 0;
}

static void punch_content_and_restart(bool on_zfs)
{
    struct disk_ops ops = *disk_system_ops();
    struct scene s;

    ops.fallocate = punch_whole_blocks;
    disk_set_ops(&ops);
    has_large_blocks = true;
    is_zfs = on_zfs;
    set_up(&s, "objects");
    delete_some(&s);
    for (uint32_t round = 0; round < DEAD; round++)
        assert_int_equal(store_punch_content(s.e.store, VOLUME, true), 0);
    uint64_t freed_bytes = info_of(&s).freed_bytes;

    assert_true(freed_bytes >= (uint64_t)DEAD * LARGE_BLOCK_BYTES);
    assert_int_equal(engine_delete(&s.e, fid_of(1)), 0);
    engine_close(&s.e);

    open_store(&s);
    assert_int_equal(store_punch_content(s.e.store, VOLUME, false), 0);
    assert_int_equal(info_of(&s).freed_bytes, freed_bytes);
    assert_int_equal(restorable_count(&s), 1);
    engine_close(&s.e);
    has_large_blocks = is_zfs = false;
    disk_set_ops(NULL);
}

static void a_restart_finds_holes_of_large_blocks(void **)
{
    punch_content_and_restart(false);
}

/* Each such search would wait for a commit of the pool. */
static void zfs_is_not_asked_for_the_holes_of_a_changed_file(void **)
{
    data_seeks = 0;
    punch_content_and_restart(true);
    assert_int_equal(data_seeks, 0);
}

static bool never(void *)
{
    return false;
}

static void a_copy_may_have_holes_only_in_dead_records(void **)
{
    struct scene s;
    struct index_check k = {.version = NEEDLE_V3, .cancelled = never};

    set_up(&s, "data");
    for (uint64_t key = KEYS + 1; key <= KEYS + BAD_KEYS_MAX; key++)
        assert_int_equal(engine_put(&s.e, fid_of(key), data, DATA_BYTES), 0);
    for (uint64_t key = KEYS + 1; key <= KEYS + BAD_KEYS_MAX; key++)
        assert_int_equal(engine_delete(&s.e, fid_of(key)), 0);
    delete_some(&s);
    assert_true(punch(&s) >= (BAD_KEYS_MAX + DEAD) * HOLE_MIN_BYTES);
    engine_close(&s.e);
    assert_int_equal(disk_open(path_of(&s, ".dat"), O_RDONLY, &k.dat_fd), 0);
    assert_int_equal(disk_open(path_of(&s, ".idx"), O_RDONLY, &k.idx_fd), 0);
    assert_int_equal(disk_size(k.dat_fd, &k.dat_bytes), 0);
    assert_int_equal(disk_size(k.idx_fd, &k.idx_bytes), 0);
    k.width = k.idx_bytes == (KEYS + DEAD + 2 * BAD_KEYS_MAX) * idx_row_bytes(4) ? 4 : 5;
    assert_int_equal(index_check_run(&k), 0);
    k.idx_bytes -= idx_row_bytes(k.width); /* the last tombstone */
    assert_int_equal(index_check_run(&k), DFS_ECORRUPT);
    assert_int_equal(k.bad_count, 1);
    assert_int_equal(k.bad_keys[0], LAST_DEAD);
    disk_close(&k.dat_fd);
    disk_close(&k.idx_fd);
}

/* ---- scrub, digests and vacuum ---- */

struct watched_pass {
    struct scene *scene;
    unsigned calls, delete_at, faults;
};

static void count_fault(void *arg, uint64_t, bool, const char *)
{
    ((struct watched_pass *)arg)->faults++;
}

static int delete_and_punch(void *arg, uint64_t)
{
    struct watched_pass *w = arg;

    if (++w->calls == w->delete_at) {
        delete_some(w->scene);
        (void)punch(w->scene);
    }
    return 0;
}

/* Deletes the records during one read of a scrub pass, and punches them during the following ones. */
static int punch_all_along(void *arg, uint64_t bytes)
{
    struct watched_pass *w = arg;

    (void)delete_and_punch(w, bytes);
    (void)punch(w->scene);
    return 0;
}

static void scrub_finds_no_fault_in_holes(void **)
{
    for (unsigned delete_at = 1; delete_at <= 4; delete_at++) {
        struct scene s;
        struct watched_pass w = {.scene = &s, .delete_at = delete_at};
        bool differed = true;

        set_up(&s, "data");
        for (int pass = 0; pass < 2; pass++) {
            struct scrub_pass p = {.volume_id = VOLUME, .pace = punch_all_along, .found = count_fault, .arg = &w};

            assert_int_equal(store_scrub(s.e.store, &p), 0);
            assert_int_equal(w.faults, 0);
            assert_false(p.needs_all || p.needs_sum || p.meta_changed || p.irreparable);
            assert_true(info_of(&s).punched_bytes > 0);
        }
        assert_int_equal(store_replica_compute_digest(s.e.store, VOLUME, no_pause, NULL, &differed), 0);
        assert_false(differed);
        engine_close(&s.e);
    }
}

static void scrub_still_finds_a_hole_in_a_live_record(void **)
{
    struct scene s;
    struct watched_pass w = {0};
    struct scrub_pass p = {.volume_id = VOLUME, .pace = no_pause, .found = count_fault, .arg = &w};
    struct needle_hole hole = needle_hole_of(SUPERBLOCK_BYTES, DATA_BYTES);
    int fd = -1;

    set_up_punched(&s);
    assert_int_equal(disk_open(path_of(&s, ".dat"), O_RDWR, &fd), 0);
    assert_int_equal(disk_punch_hole(fd, hole.pos, hole.bytes), 0);
    disk_close(&fd);
    assert_int_equal(store_scrub(s.e.store, &p), 0);
    assert_int_equal(w.faults, 1);
    assert_int_equal(engine_check(&s.e, fid_of(1), data + 1, DATA_BYTES), DFS_ECORRUPT);
    engine_close(&s.e);
}

static uint64_t allocated_bytes(int fd)
{
    struct stat st;

    assert_int_equal(disk_fstat(fd, &st), 0);
    return (uint64_t)st.st_blocks * S_BLKSIZE;
}

static void holes_hide_no_preallocated_blocks_on_a_full_disk(void **)
{
    const uint64_t ahead_bytes = DEAD * HOLE_MIN_BYTES / 2;
    struct scene s;
    int fd = -1;

    set_up_punched(&s);
    disk_location_set_low(s.e.store->locations[0], &(struct disk_space){0}, UINT64_MAX / 2);
    store_maintain(s.e.store);
    assert_int_equal(disk_open(path_of(&s, ".dat"), O_RDWR, &fd), 0);
    uint64_t before = allocated_bytes(fd);

    assert_int_equal(disk_preallocate(fd, info_of(&s).dat_bytes, ahead_bytes), 0);
    store_maintain(s.e.store);
    assert_true(allocated_bytes(fd) < before + ahead_bytes / 2);
    disk_close(&fd);
    engine_close(&s.e);
}

static void vacuum_copies_no_hole_and_fills_no_trash(void **)
{
    struct scene s;
    struct watched_pass w = {.scene = &s, .delete_at = 1};
    struct location_info loc;

    set_up(&s, "data");
    assert_int_equal(store_vacuum_compact(s.e.store, VOLUME, 0, delete_and_punch, &w, NULL), 0);
    assert_true(w.calls >= 1);
    assert_int_equal(punch(&s), 0);
    assert_int_equal(store_vacuum_commit(s.e.store, VOLUME, 0, NULL), 0);
    /* The vacuum picks live records one time mark at a time. Slow puts span several marks, and it then skips some dead records. */
    uint64_t copied_dead = info_of(&s).dat_bytes / DATA_BYTES - (KEYS - DEAD);
    assert_in_range(punch(&s), copied_dead * HOLE_MIN_BYTES, copied_dead * DATA_BYTES);
    expect_files(&s);

    assert_int_equal(store_vacuum_compact(s.e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    assert_int_equal(store_vacuum_commit(s.e.store, VOLUME, 0, NULL), 0);
    assert_int_equal(punch(&s), 0);
    assert_true(info_of(&s).dat_bytes < (KEYS - DEAD + 1) * DATA_BYTES);
    expect_files(&s);
    store_location_info(s.e.store, 0, &loc);
    assert_int_equal(loc.trash_bytes, 0);
    engine_close(&s.e);
}

/* ---- recovery ---- */

static void the_index_is_rebuilt_across_holes(void **)
{
    static const char *const lost[][3] = {{".idx"}, {".ckp"}, {".idx", ".ckp", ".vif"}};

    for (size_t i = 0; i < ARRAY_LEN(lost); i++) {
        struct scene s;

        set_up_punched(&s);
        engine_close(&s.e);
        for (size_t k = 0; k < ARRAY_LEN(lost[i]) && lost[i][k] != NULL; k++)
            assert_int_equal(unlink(path_of(&s, lost[i][k])), 0);
        open_store(&s);
        expect_files(&s);
        assert_int_equal(info_of(&s).cut_bytes, 0);
        engine_close(&s.e);
    }
}

/* An entry with the key of a dead record and the offset of a live one must not cost the live one its data. */
static void a_corrupt_index_entry_punches_nothing_live(void **)
{
    struct scene s;
    uint8_t key[8];
    int fd = -1;

    set_up(&s, "data");
    delete_some(&s);
    be64_put(key, FIRST_DEAD);
    assert_int_equal(disk_open(path_of(&s, ".idx"), O_RDWR, &fd), 0);
    assert_int_equal(disk_write(fd, key, sizeof key, 0), 0);
    disk_close(&fd);
    assert_true(punch(&s) > 0);
    expect_files(&s);
    engine_close(&s.e);
}

/* With the key of a live record, a later entry replaces that record in the map, and a tombstone's entry deletes it. */
static void bit_rot_in_a_closed_index_punches_nothing_live(void **)
{
    static const unsigned entries[] = {KEYS - 1, KEYS};

    for (size_t i = 0; i < ARRAY_LEN(entries); i++) {
        struct scene s;
        uint64_t idx_bytes;
        uint8_t key[8];
        int fd = -1;

        set_up(&s, "data");
        delete_some(&s);
        engine_close(&s.e);
        be64_put(key, 1);
        assert_int_equal(disk_open(path_of(&s, ".idx"), O_RDWR, &fd), 0);
        assert_int_equal(disk_size(fd, &idx_bytes), 0);
        assert_int_equal(disk_write(fd, key, sizeof key, idx_bytes / (KEYS + DEAD) * entries[i]), 0);
        disk_close(&fd);
        open_store(&s);
        assert_true(punch(&s) > 0);
        expect_files(&s);
        engine_close(&s.e);
    }
}

/* The deletes are not durable when the round begins, so either state of a key is right, but a corrupt record never is. */
static void expect_whole_or_deleted(struct scene *s)
{
    open_store(s);
    assert_int_equal(info_of(s).no_write, 0);
    for (int round = 0; round < 2; round++) {
        for (uint64_t key = 1; key <= KEYS; key++) {
            int rc = engine_check(&s->e, fid_of(key), data + key, DATA_BYTES);

            if (rc != DFS_ENOTFOUND || key < FIRST_DEAD || key > LAST_DEAD)
                assert_int_equal(rc, 0);
        }
        assert_true(punch(s) >= info_of(s).delete_count * HOLE_MIN_BYTES);
    }
    engine_close(&s->e);
}

static int checkpoint(struct volume *v, void *)
{
    return volume_index_checkpoint(v);
}

/* Returns whether the power failed before the round ended. */
static bool cut_power_at(uint64_t call, bool has_checkpoint)
{
    struct scene s, after;

    assert_int_equal(mkdir(new_dir(&s, "data"), 0700), 0);
    struct simdisk *sim = simdisk_new(s.dir);
    simdisk_activate(sim);
    create_volume(&s);
    put_all(&s);
    struct volume *v = store_get(s.e.store, VOLUME);
    assert_int_equal(has_checkpoint ? volume_on_writer(v, checkpoint, NULL) : volume_gen_datasync(volume_gen_peek(v)), 0);
    volume_unref(v);
    delete_some(&s);
    simdisk_crash_after(sim, call);
    (void)store_punch_holes(s.e.store, VOLUME);
    bool failed = simdisk_dead(sim);
    simdisk_crash(sim, call, SIMDISK_RANDOM, new_dir(&after, "data"));
    engine_close(&s.e);
    simdisk_free(sim);
    expect_whole_or_deleted(&after);
    assert_int_equal(unlink(path_of(&after, ".idx")), 0);
    expect_whole_or_deleted(&after);
    return failed;
}

static void a_power_failure_leaves_no_live_record_with_a_hole(void **)
{
    for (int has_checkpoint = 0; has_checkpoint < 2; has_checkpoint++) {
        uint64_t call = 1;

        while (cut_power_at(call, has_checkpoint))
            call += call < 10 ? 1 : 3; /* the later calls only punch */
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(holes_free_space_and_are_no_garbage),
        cmocka_unit_test(only_a_disk_with_room_shortens_a_volume),
        cmocka_unit_test(a_detached_directory_forgets_the_collections),
        cmocka_unit_test(a_directory_of_another_cluster_names_no_collections),
        cmocka_unit_test(other_collections_get_no_holes),
        cmocka_unit_test(vacuum_takes_over_where_holes_are_unsupported),
        cmocka_unit_test(a_read_keeps_its_record),
        cmocka_unit_test(a_raw_copy_keeps_its_records),
        cmocka_unit_test(punching_goes_on_when_the_last_copy_has_ended),
        cmocka_unit_test(content_is_punched_only_when_its_space_is_needed),
        cmocka_unit_test(a_restart_finds_holes_of_large_blocks),
        cmocka_unit_test(zfs_is_not_asked_for_the_holes_of_a_changed_file),
        cmocka_unit_test(a_copy_may_have_holes_only_in_dead_records),
        cmocka_unit_test(scrub_finds_no_fault_in_holes),
        cmocka_unit_test(scrub_still_finds_a_hole_in_a_live_record),
        cmocka_unit_test(holes_hide_no_preallocated_blocks_on_a_full_disk),
        cmocka_unit_test(vacuum_copies_no_hole_and_fills_no_trash),
        cmocka_unit_test(the_index_is_rebuilt_across_holes),
        cmocka_unit_test(a_corrupt_index_entry_punches_nothing_live),
        cmocka_unit_test(bit_rot_in_a_closed_index_punches_nothing_live),
        cmocka_unit_test(a_power_failure_leaves_no_live_record_with_a_hole),
    };

    log_threshold = LOG_ERROR;
    engine_fill(data, sizeof data, 1);
    root = tmpdir_new("punch");
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    tmpdir_free(root);
    return failed;
}
