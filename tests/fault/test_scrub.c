/* Tests scrub against every flipped byte, unreadable sectors, and a power failure at each of its disk calls. The peer replica is
 * a snapshot of the .dat from before the damage. */
#include <errno.h>

#include "tests/support/simdisk.h"
#include "tests/support/volume_rig.h"
#include "tests/unit/engine/unit.h"
#include "volume/engine/store_health.h"

#define DAT "3.dat"
#define KEYS 6u
#define OVERWRITTEN 2u
#define DELETED 3u
#define EMPTY 5u
#define PAGE 4096u

struct scene {
    char *dir;
    struct engine e;
    size_t data_bytes, dat_bytes;
    char *intact, *peer;
    struct place {
        size_t pos, used, end; /* used: where its padding begins */
    } live[KEYS + 1];
    uint64_t lacks; /* the peer, this key */
    unsigned repaired, left;
    struct scrub_pass pass;
};

static char data[3000 + KEYS];

static size_t bytes_of_key(const struct scene *s, uint64_t key)
{
    return key == EMPTY ? 0 : s->data_bytes;
}

static void open_store(struct scene *s, const char *dir)
{
    struct store_options o;

    engine_options(&o, dir);
    o.zero_ahead_bytes = 0;
    engine_open(&s->e, &o, 1);
}

static void put(struct scene *s, uint64_t key, const char *from)
{
    struct engine_op op = {.kind = ENGINE_PUT, .fid = fid_of(key), .data = from, .n = bytes_of_key(s, key)};
    struct place *p = &s->live[key];

    op.write.meta = (struct needle){.flags = NEEDLE_HAS_NAME | NEEDLE_HAS_MIME | NEEDLE_HAS_LAST_MODIFIED, .name = BYTES_LIT("a.b"),
                                    .mime = BYTES_LIT("c/d"), .last_modified_s = 1700000000};
    p->pos = vrig_file_bytes(s->dir, DAT);
    engine_start(&s->e, 0, &op);
    assert_int_equal(engine_wait(&op), 0);
    p->used = p->pos + NEEDLE_HEADER_BYTES + op.write.meta.body_bytes + NEEDLE_CHECKSUM_BYTES + NEEDLE_TIME_BYTES;
    p->end = vrig_file_bytes(s->dir, DAT);
    engine_release(&op);
}

static void set_up(struct scene *s, size_t data_bytes)
{
    *s = (struct scene){.dir = tmpdir_new("scrub"), .data_bytes = data_bytes};
    open_store(s, s->dir);
    assert_int_equal(engine_allocate(&s->e, VOLUME), 0);
    put(s, OVERWRITTEN, data);
    for (uint64_t key = 1; key <= KEYS; key++) {
        put(s, key, data + key);
        if (key == DELETED)
            assert_int_equal(engine_delete(&s->e, fid_of(key)), 0);
    }
    s->live[DELETED] = (struct place){0};
    s->intact = vrig_read_file(s->dir, DAT, &s->dat_bytes);
    s->peer = vrig_read_file(s->dir, DAT, &s->dat_bytes);
}

static void tear_down(struct scene *s)
{
    engine_close(&s->e);
    tmpdir_free(s->dir);
    free(s->intact);
    free(s->peer);
    vrig_without_flushes();
}

static int no_pause(void *, uint64_t)
{
    return 0;
}

static int from_snapshot(void *arg, uint64_t key, scrub_use_fn *use, void *use_arg)
{
    const struct scene *s = arg;
    const struct place *p = &s->live[key];

    return key != s->lacks && use(use_arg, bytes_of(s->peer + p->pos, p->end - p->pos)) == 0 ? 0 : DFS_ENOTFOUND;
}

static void count(void *arg, uint64_t key, bool repaired, const char *what)
{
    struct scene *s = arg;

    assert_true(key <= KEYS && what[0] != '\0');
    s->repaired += repaired;
    s->left += !repaired;
}

static int scrub(struct scene *s)
{
    s->repaired = s->left = 0;
    s->pass = (struct scrub_pass){VOLUME, .same_times = true, .pace = no_pause, .fetch = from_snapshot, .found = count, .arg = s};
    return store_scrub(s->e.store, &s->pass);
}

static void scrub_leaves_nothing(struct scene *s)
{
    assert_int_equal(scrub(s), 0);
    assert_int_equal(s->left, 0);
    assert_false(s->pass.needs_sum || s->pass.irreparable);
}

static void flip(const struct scene *s, size_t at)
{
    vrig_overwrite(s->dir, DAT, at, &(char){(char)(s->intact[at] ^ 1 << at % 7)}, 1);
}

static void check_live_bytes(const struct scene *s, const char *dir)
{
    size_t n;
    char *now = vrig_read_file(dir, DAT, &n);

    assert_int_equal(n, s->dat_bytes);
    for (const struct place *p = s->live; p <= s->live + KEYS; p++)
        assert_memory_equal(now + p->pos, s->intact + p->pos, p->used - p->pos);
    free(now);
}

static void check_served(struct scene *s, uint64_t but)
{
    struct volume_info info;

    vrig_info(s->e.store, VOLUME, &info);
    assert_int_equal(info.no_write, 0);
    assert_int_equal(info.live_count, KEYS - 1);
    for (uint64_t key = 1; key <= KEYS; key++)
        if (key != but)
            assert_int_equal(engine_check(&s->e, fid_of(key), data + key, bytes_of_key(s, key)), key == DELETED ? DFS_ENOTFOUND : 0);
}

static void every_byte_of_a_live_record_is_repaired(void **)
{
    struct scene s;

    set_up(&s, 9);
    for (uint64_t key = EMPTY - 1; key <= EMPTY; key++)
        for (size_t at = s.live[key].pos; at < s.live[key].used; at++) {
            flip(&s, at);
            scrub_leaves_nothing(&s);
            assert_int_equal(s.repaired, 1);
            check_live_bytes(&s, s.dir);
        }
    for (size_t at = 0; at < SUPERBLOCK_BYTES; at += at == 0 ? 4 : 1) {
        flip(&s, at);
        scrub_leaves_nothing(&s);
        assert_int_equal(s.repaired, 1);
    }
    tear_down(&s);
}

static void a_flipped_field_of_the_peer_never_wins(void **)
{
    struct scene s;

    set_up(&s, 9);
    s.peer[s.live[1].pos] ^= 1;      /* cookie */
    s.peer[s.live[2].pos + 32] ^= 1; /* name */
    s.peer[s.live[4].used - 1] ^= 1; /* time, of a record whose data are needed */
    flip(&s, s.live[4].pos + 22);
    flip(&s, s.live[6].used - 2);
    scrub_leaves_nothing(&s);
    assert_int_equal(s.repaired, 2);
    check_live_bytes(&s, s.dir);
    tear_down(&s);
}

static void another_version_is_not_taken(void **)
{
    struct scene s;
    const struct place *p = &s.live[OVERWRITTEN];

    set_up(&s, 9);
    memcpy(s.peer + p->pos, s.intact + SUPERBLOCK_BYTES, p->end - p->pos);
    flip(&s, p->pos + 22);
    assert_int_equal(scrub(&s), 0);
    assert_true(s.left == 1 && s.repaired == 0);
    assert_int_equal(engine_check(&s.e, fid_of(OVERWRITTEN), data, 9), DFS_ECORRUPT);
    tear_down(&s);
}

static void names_are_guarded_again_after_a_vacuum(void **)
{
    struct scene s;

    set_up(&s, 9);
    assert_int_equal(store_vacuum_compact(s.e.store, VOLUME, 0, NULL, NULL, NULL), 0);
    assert_int_equal(store_vacuum_commit(s.e.store, VOLUME, 0, NULL), 0);
    scrub_leaves_nothing(&s);
    assert_false(s.repaired > 0 || s.pass.meta_changed);
    engine_close(&s.e);
    vrig_overwrite(s.dir, DAT, SUPERBLOCK_BYTES + 32, "?", 1);
    open_store(&s, s.dir);
    scrub_leaves_nothing(&s);
    assert_int_equal(s.repaired, 1);
    tear_down(&s);
}

/* Without its index, so that all of the .dat is scanned. */
static void damage_in_dead_records_does_not_show_at_an_opening(void **)
{
    for (unsigned i = 0; i < 8; i++) {
        struct scene s;
        char garbage[200] = {0}, *idx;

        set_up(&s, 40);
        if (i % 2 != 0)
            engine_fill(garbage, sizeof garbage, i);
        if (i < 4) {
            vrig_overwrite(s.dir, DAT, SUPERBLOCK_BYTES, garbage, i < 2 ? 16 : s.live[1].pos - SUPERBLOCK_BYTES);
        } else {
            size_t from = i < 6 ? s.live[DELETED - 1].end : s.live[DELETED + 1].pos - NEEDLE_TOMBSTONE_MAX;

            vrig_overwrite(s.dir, DAT, from, garbage, s.live[DELETED + 1].pos - from);
        }
        scrub_leaves_nothing(&s);
        assert_true(s.repaired > 0);
        scrub_leaves_nothing(&s);
        assert_int_equal(s.repaired, 0);
        engine_close(&s.e);
        idx = tmpdir_path(s.dir, "3.idx");
        assert_int_equal(remove(idx), 0);
        free(idx);
        open_store(&s, s.dir);
        check_served(&s, 0);
        tear_down(&s);
    }
}

static void a_changed_index_is_named_and_not_believed(void **)
{
    struct scene s;

    set_up(&s, 9);
    vrig_overwrite(s.dir, "3.idx", vrig_file_bytes(s.dir, "3.idx") / (KEYS + 2) + 7, "\x04", 1);
    assert_int_equal(scrub(&s), 0);
    assert_true(s.left == 1 && s.pass.irreparable && !s.pass.needs_sum);
    check_live_bytes(&s, s.dir);
    tear_down(&s);
}

/* ---- the second page of the .dat cannot be read until it is written whole; no other file is that long ---- */

static atomic_bool page_is_bad;

static bool meets_bad_page(const struct iovec *iov, off_t pos)
{
    errno = EIO;
    return page_is_bad && pos < 2 * (off_t)PAGE && (size_t)pos + iov->iov_len > PAGE;
}

static ssize_t read_bad(int fd, const struct iovec *iov, int n, off_t pos, int flags)
{
    return meets_bad_page(iov, pos) ? -1 : disk_system_ops()->preadv2(fd, iov, n, pos, flags);
}

static ssize_t write_bad(int fd, const struct iovec *iov, int n, off_t pos)
{
    if (pos == PAGE && iov->iov_len == PAGE)
        page_is_bad = false;
    return meets_bad_page(iov, pos) ? -1 : disk_system_ops()->pwritev(fd, iov, n, pos);
}

static void an_unreadable_page_is_written_only_when_all_in_it_can_be_had(void **)
{
    static struct disk_ops ops;
    struct scene s;

    ops = *disk_system_ops();
    ops.preadv2 = read_bad;
    ops.pwritev = write_bad;
    disk_set_ops(&ops);
    set_up(&s, 1500);
    page_is_bad = true;
    s.lacks = 4;
    assert_int_equal(scrub(&s), 0);
    assert_true(s.repaired == 0 && s.left > 1 && page_is_bad);
    s.lacks = 0;
    scrub_leaves_nothing(&s);
    assert_false(page_is_bad);
    check_live_bytes(&s, s.dir);
    scrub_leaves_nothing(&s);
    assert_int_equal(s.repaired, 0);
    tear_down(&s);
}

/* False: the pass ended before that call. */
static bool cut_power_at(uint64_t call)
{
    static const char zeros[3000];
    char *after = tmpdir_new("scrub-crashed");
    struct simdisk *sim;
    struct scene s;
    bool cut;

    set_up(&s, sizeof zeros);
    engine_close(&s.e);
    vrig_overwrite(s.dir, DAT, s.live[1].pos - 20, zeros, sizeof zeros);
    flip(&s, SUPERBLOCK_BYTES + 14);
    sim = simdisk_new(s.dir);
    simdisk_activate(sim);
    open_store(&s, s.dir);
    simdisk_crash_after(sim, call);
    (void)scrub(&s);
    cut = simdisk_dead(sim);
    for (uint64_t luck = 0; luck < 4; luck++) {
        tmpdir_remove(after);
        if (luck > 0)
            simdisk_crash(sim, call << 8 | luck, SIMDISK_RANDOM, after);
        else
            simdisk_crash(sim, 0, SIMDISK_DROP_ALL, after);
        if (luck == 0) {
            engine_close(&s.e);
            simdisk_activate(NULL);
            vrig_without_flushes();
        }
        open_store(&s, after);
        check_served(&s, cut ? 1 : 0);
        scrub_leaves_nothing(&s);
        check_live_bytes(&s, after);
        engine_close(&s.e);
    }
    simdisk_free(sim);
    tmpdir_free(after);
    open_store(&s, s.dir);
    tear_down(&s);
    return cut;
}

static void a_power_cut_harms_nothing_else_and_the_next_pass_repairs(void **)
{
    uint64_t call = 1;

    while (cut_power_at(call))
        assert_true(++call < 100);
    assert_true(call > 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_byte_of_a_live_record_is_repaired),
        cmocka_unit_test(a_flipped_field_of_the_peer_never_wins),
        cmocka_unit_test(another_version_is_not_taken),
        cmocka_unit_test(names_are_guarded_again_after_a_vacuum),
        cmocka_unit_test(damage_in_dead_records_does_not_show_at_an_opening),
        cmocka_unit_test(a_changed_index_is_named_and_not_believed),
        cmocka_unit_test(an_unreadable_page_is_written_only_when_all_in_it_can_be_had),
        cmocka_unit_test(a_power_cut_harms_nothing_else_and_the_next_pass_repairs),
    };

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    engine_fill(data, sizeof data, 1);
    vrig_without_flushes();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
