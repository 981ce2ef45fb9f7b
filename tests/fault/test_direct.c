/* Tests direct writes and overlapping batches. The disk holds pieces and flushes (held_disk.h), and the test completes them one
 * by one: first in chosen orders and with each error, then in a seeded random order until the process is killed or the power is
 * cut.
 * DFS_CRASH_RUNS and DFS_CRASH_SEED set the number of random runs and the first seed. A seed repeats the choices, but not the
 * timing. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <unistd.h>

#include "needle/check.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"
#include "tests/support/held_disk.h"
#include "tests/support/simdisk.h"
#include "tests/support/volume_rig.h"
#include "tests/unit/engine/unit.h"
#include "volume/engine/append/volume_append.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/store_health.h"

#define DAT "3.dat"
#define MIB ((size_t)1 << 20)
#define BLOCK 4096u
#define SMALL 1000u
#define ONE_PIECE 300000u
#define THREE_PIECES (2 * MIB + ONE_PIECE)
#define WRITES_MAX 256u
#define KEYS 16u /* of a seeded run; blobs contain records of these and of as many others */
#define PATIENCE_MS  120000u
#define WELL ((struct held_fate){0})

/* It aborts: with calls held, no later test could begin. */
#define AWAIT(condition) \
    for (uint64_t end_ms = clock_mono_ms() + PATIENCE_MS; !(condition); usleep(100)) \
    CHECK(clock_mono_ms() < end_ms)

struct write {
    struct engine_op op;
    atomic_bool completed;
    bool seen; /* by a reader */
};

static struct {
    char *base, *dir;
    unsigned cuts;
    struct simdisk *sim;
    uint32_t block_bytes;
    struct store_options o;
    struct engine e;
    struct write writes[WRITES_MAX];
    uint32_t count;
} s;

static char noise[10 * MIB];
static struct rig_volume inner;

/* ---- the scene ---- */

static void plug_disk(void)
{
    s.sim = simdisk_new(s.dir);
    simdisk_activate(s.sim);
    fault_install(simdisk_ops());
    held_disk_install(fault_ops(), s.block_bytes);
    s.o.dirs[0] = s.dir;
}

/* Options may be changed between this and open_store(). */
static void prepare(void)
{
    memset(&s, 0, sizeof s);
    s.base = tmpdir_new("direct");
    s.dir = tmpdir_path(s.base, "0");
    s.block_bytes = BLOCK;
    CHECK(disk_mkdir(s.dir) == 0);
    engine_options(&s.o, s.dir);
    s.o.write_cache = WRITE_CACHE_OFF;
}

static void open_store(unsigned holds)
{
    plug_disk();
    engine_open(&s.e, &s.o, 1);
    assert_int_equal(engine_allocate(&s.e, VOLUME), 0);
    held_disk_hold(holds);
}

static void begin(unsigned holds)
{
    prepare();
    open_store(holds);
}

static uint32_t pending(void)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < s.count; i++)
        n += !atomic_load(&s.writes[i].completed);
    return n;
}

static void let_all_go(void)
{
    held_disk_hold(0);
    AWAIT(pending() == 0);
}

static void kill_store(void)
{
    simdisk_kill(s.sim);
    let_all_go();
    if (s.e.store != NULL)
        engine_close(&s.e);
    assert_int_equal(held_disk_counts().open_direct, 0);
}

static void kill_and_open(void)
{
    kill_store();
    simdisk_restart(s.sim);
    engine_open(&s.e, &s.o, 1);
}

static void cut_power_and_open(uint64_t seed, enum simdisk_mode mode)
{
    kill_store();
    free(s.dir);
    CHECK(asprintf(&s.dir, "%s/%u", s.base, ++s.cuts) != -1);
    simdisk_crash(s.sim, seed, mode, s.dir);
    simdisk_free(s.sim);
    plug_disk();
    engine_open(&s.e, &s.o, 1);
}

static void end(void)
{
    kill_store();
    simdisk_free(s.sim);
    free(s.dir);
    tmpdir_free(s.base);
}

/* ---- writes ---- */

static void on_response(struct engine_op *op)
{
    atomic_store(&CONTAINER_OF(op, struct write, op)->completed, true);
}

/* Of 0 bytes: a delete.  No two puts have the same content. */
static struct write *new_write(uint64_t key, size_t n)
{
    CHECK(s.count < WRITES_MAX);
    struct write *w = &s.writes[s.count++];

    w->op = (struct engine_op){
        .kind = n == 0 ? ENGINE_DELETE : ENGINE_PUT, .fid = fid_of(key), .data = noise + s.count, .n = n, .then = on_response};
    return w;
}

static struct write *start(struct write *w)
{
    engine_start(&s.e, 0, &w->op);
    return w;
}

static struct write *put(uint64_t key, size_t n)
{
    return start(new_write(key, n));
}

static int response_to(const struct write *w)
{
    AWAIT(atomic_load(&w->completed));
    return w->op.rc;
}

static int read_back(const struct write *w)
{
    return engine_check(&s.e, w->op.fid, w->op.data, w->op.n);
}

/* ---- what the writer has in hand ---- */

struct look {
    struct writer_cmd cmd;
    struct volume *volume;
    uint32_t batches, written, writes_waiting, commands_waiting;
};

static void on_look(struct writer_cmd *cmd)
{
    struct look *l = CONTAINER_OF(cmd, struct look, cmd);
    const struct volume_appends *a = &l->volume->appends;

    l->batches = a->flight_count;
    for (uint32_t i = 0; i < a->flight_count; i++)
        l->written += a->flights[i]->state == APPEND_WRITING ? 0 : a->flights[i]->count;
    for (const struct writer_cmd *c = a->head; c != NULL; c = c->next)
        ++*(c->run == append_queue_run_write ? &l->writes_waiting : &l->commands_waiting);
}

static struct look look_at(struct volume *v)
{
    struct look l = {.cmd = {.run = on_look, .at_once = true}, .volume = v};

    writer_run(v->location->inbox, &l.cmd);
    return l;
}

static struct look look(void)
{
    struct volume *v = store_get(s.e.store, VOLUME);
    struct look l = look_at(v);

    volume_unref(v);
    return l;
}

static void await_held(unsigned kind, uint32_t count)
{
    AWAIT(held_disk_count(kind) >= count);
}

/* Gives the writer time for what it must not do. */
static void linger(void)
{
    clock_sleep_ms(2);
    (void)look();
}

static unsigned no_write(void)
{
    struct volume_info info;

    vrig_info(s.e.store, VOLUME, &info);
    return info.no_write;
}

/* The first n writes are acknowledged, readable and indexed. The others are not visible. */
static void assert_published(uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        assert_int_equal(response_to(&s.writes[i]), 0);
    linger();
    for (uint32_t i = 0; i < s.count; i++)
        assert_int_equal(read_back(&s.writes[i]), i < n ? 0 : DFS_ENOTFOUND);
    assert_int_equal(pending(), s.count - n);
    assert_int_equal(vrig_file_bytes(s.dir, "3.idx"), n * idx_row_bytes(s.o.offset_width));
}

/* So many writes have failed; all others outlive a power cut, and the volume goes on. */
static void end_with_failures(uint32_t failures)
{
    let_all_go();
    cut_power_and_open(0, SIMDISK_DROP_ALL);
    for (const struct write *w = s.writes; w < s.writes + s.count; w++) {
        failures -= w->op.rc != 0;
        assert_int_equal(read_back(w), w->op.rc == 0 ? 0 : DFS_ENOTFOUND);
    }
    assert_int_equal(failures, 0);
    assert_true(vrig_tiles(s.dir, "3", NEEDLE_V3, s.o.offset_width));
    assert_int_equal(no_write() & ~(unsigned)VOLUME_SEALED, 0);
    end();
}

/* Key 1 waits for its flush, and key 2 for three pieces. */
static void hold_flush_and_pieces(void)
{
    held_disk_hold(HELD_FLUSH);
    put(1, ONE_PIECE);
    await_held(HELD_FLUSH, 1);
    held_disk_hold(HELD_FLUSH | HELD_PIECE);
    put(2, THREE_PIECES);
    await_held(HELD_PIECE, 3);
}

/* ---- order ---- */

static void eight_pieces_are_under_way_and_land_backwards(void **)
{
    for (int staged = 0; staged < 2; staged++) {
        prepare();
        s.o.stage_bytes = staged ? CHUNK_BYTES : sizeof noise;
        open_store(HELD_PIECE | HELD_FLUSH);
        put(1, 8 * MIB + ONE_PIECE);
        await_held(HELD_PIECE, 8);
        put(2, SMALL);
        for (uint32_t left = 8; left > 0; left--) {
            assert_published(0);
            assert_int_equal(held_disk_count(HELD_PIECE), left);
            held_disk_end(HELD_PIECE, left - 1, WELL);
        }
        await_held(HELD_PIECE, 1);
        linger();
        assert_int_equal(vrig_file_bytes(s.dir, DAT) % BLOCK, 0); /* the rest waits for the last piece */
        held_disk_hold(HELD_FLUSH);
        await_held(HELD_FLUSH, 1);
        assert_published(0);
        assert_int_equal(held_disk_counts().pieces, 9);
        end_with_failures(0);
    }
}

static void batches_written_during_a_flush_wait_for_the_next(void **)
{
    for (int mode = WRITE_CACHE_ON; mode <= WRITE_CACHE_OFF; mode++) {
        prepare();
        s.o.write_cache = mode;
        open_store(HELD_FLUSHED);
        for (uint32_t key = 1; key <= APPEND_FLIGHTS_MAX; key++) {
            put(key, ONE_PIECE);
            AWAIT(look().written == key);
            await_held(HELD_FLUSHED, 1);
        }
        assert_true(vrig_file_bytes(s.dir, DAT) > APPEND_FLIGHTS_MAX * ONE_PIECE);
        assert_int_equal(held_disk_counts().pieces, mode == WRITE_CACHE_OFF ? APPEND_FLIGHTS_MAX : 0);
        put(9, ONE_PIECE);
        AWAIT(look().writes_waiting == 1);
        assert_published(0);
        assert_int_equal(look().batches, APPEND_FLIGHTS_MAX);
        held_disk_end(HELD_FLUSHED, 0, WELL);
        assert_published(1);
        end_with_failures(0);
    }
}

static void nothing_is_written_during_a_flush_that_seeks(void **)
{
    for (int flushes = DISK_LATENCY_FAST; flushes <= DISK_LATENCY_SLOW; flushes++) {
        prepare();
        s.o.disk_reads = DISK_LATENCY_SLOW;
        s.o.disk_flushes = flushes;
        open_store(HELD_FLUSHED);
        put(1, ONE_PIECE);
        await_held(HELD_FLUSHED, 1);
        put(2, ONE_PIECE);
        put(3, ONE_PIECE);
        if (flushes == DISK_LATENCY_SLOW) {
            AWAIT(look().writes_waiting == 2);
            assert_published(0);
            assert_int_equal(look().batches, 1);
            held_disk_end(HELD_FLUSHED, 0, WELL);
            AWAIT(look().written == 2);
            assert_int_equal(look().batches, 1);
        } else {
            AWAIT(look().written == 3);
        }
        end_with_failures(0);
    }
}

static void many_small_records_are_written_during_a_flush(void **)
{
    begin(HELD_FLUSHED);
    put(1, ONE_PIECE);
    await_held(HELD_FLUSHED, 1);
    while (s.count < 200)
        put(s.count + 1, SMALL);
    AWAIT(look().written > 100);
    assert_true(vrig_file_bytes(s.dir, DAT) > ONE_PIECE + 100 * SMALL);
    assert_published(0);
    end_with_failures(0);
}

static void a_key_stands_in_one_batch_at_a_time(void **)
{
    begin(0);
    hold_flush_and_pieces();
    struct write *stranger = new_write(1, ONE_PIECE);
    stranger->op.fid.cookie++;
    start(stranger);
    const struct write *again = put(1, ONE_PIECE), *gone = put(2, 0), *other = put(3, ONE_PIECE);
    AWAIT(look().writes_waiting == 4);
    held_disk_hold(HELD_FLUSH);
    AWAIT(look().written >= 3);
    assert_published(0);
    let_all_go();
    assert_int_equal(stranger->op.rc, DFS_ECOOKIE);
    assert_int_equal(gone->op.rc, 0);
    cut_power_and_open(0, SIMDISK_DROP_ALL);
    assert_int_equal(read_back(again), 0);
    assert_int_equal(read_back(gone), DFS_ENOTFOUND);
    assert_int_equal(read_back(other), 0);
    end();
}

static void the_seal_truncates_nothing_in_flight(void **)
{
    prepare();
    s.o.size_limit_bytes = 5 * MIB; /* with room for blocks asked for ahead, which a seal gives back */
    open_store(0);
    hold_flush_and_pieces();
    held_disk_hold(HELD_FLUSH);
    put(3, 3 * MIB);
    AWAIT(look().written == 3);
    assert_int_equal(response_to(put(4, ONE_PIECE)), DFS_EFULL);
    assert_int_equal(no_write(), VOLUME_SEALED);
    end_with_failures(1);
}

static void more_volumes_are_busy_than_there_are_batches(void **)
{
    const uint32_t volumes = 72;

    begin(HELD_PIECE);
    location_queues_drain(s.e.store->locations[0]); /* their windows reach this size only after a while of load */
    for (uint32_t i = 1; i < volumes; i++)
        assert_int_equal(engine_allocate(&s.e, VOLUME + i), 0);
    for (uint32_t i = 0; i < 2 * volumes; i++) {
        struct write *w = new_write(1 + i, i < volumes + 8 ? ONE_PIECE : SMALL);

        w->op.fid.volume_id += i % volumes;
        start(w);
    }
    AWAIT(held_disk_counts().open_direct == 64);
    for (uint32_t i = 0; i < 24; i++) {
        await_held(HELD_PIECE, 8);
        held_disk_end(HELD_PIECE, i * 5 % 8, WELL);
    }
    end_with_failures(0);
}

/* The device can merge only flushes that are waiting at the same time.  Still, each write depends on the flush of its own file alone. */
static void fifty_volumes_are_flushed_at_once(void **)
{
    const uint32_t volumes = 50, good = 30;
    uint32_t stored = 0, failed = 0;

    begin(0);
    for (uint32_t i = 1; i < volumes; i++)
        assert_int_equal(engine_allocate(&s.e, VOLUME + i), 0);
    /* This flush is slow, so the writer does not make the next one itself. */
    held_disk_hold(HELD_FLUSH);
    struct write *slow = put(volumes + 1, SMALL);
    await_held(HELD_FLUSH, 1);
    clock_sleep_ms(2);
    held_disk_end(HELD_FLUSH, 0, WELL);
    assert_int_equal(response_to(slow), 0);

    for (uint32_t i = 0; i < volumes; i++) {
        struct write *w = new_write(1 + i, SMALL);

        w->op.fid.volume_id += i;
        start(w);
    }
    await_held(HELD_FLUSH, volumes);
    for (uint32_t i = 0; i <= good; i++) {
        assert_int_equal(pending(), volumes - i);
        held_disk_end(HELD_FLUSH, 0, (struct held_fate){.err = i == good / 2 ? EIO : 0});
        AWAIT(pending() < volumes - i);
    }
    for (const struct write *w = slow + 1; w < s.writes + s.count; w++) {
        struct volume *v = store_get(s.e.store, w->op.fid.volume_id);
        bool fails = atomic_load(&w->completed) && w->op.rc != 0;

        assert_int_equal(atomic_load(&v->no_write), fails ? VOLUME_FLUSH_FAILED : 0);
        failed += fails;
        volume_unref(v);
    }
    assert_int_equal(failed, 1);
    cut_power_and_open(1, SIMDISK_DROP_ALL);
    for (const struct write *w = slow + 1; w < s.writes + s.count; w++) {
        assert_int_equal(read_back(w), w->op.rc == 0 ? 0 : DFS_ENOTFOUND);
        stored += w->op.rc == 0;
    }
    assert_int_equal(stored, good);
    end();
}

/* Records begin and end on a boundary, and right before and after one. */
static void pieces_are_whole_blocks_or_there_are_none(void **)
{
    static const struct {
        uint32_t bytes;
        bool direct;
    } blocks[] = {{512, true}, {BLOCK, true}, {DISK_DIRECT_BLOCK_MAX, true}, {3 * BLOCK, false}, {5000, false}, {MIB, false}};
    static const int ends[] = {0, 0, -8, 8, 16, 0};

    for (size_t i = 0; i < ARRAY_LEN(blocks); i++) {
        prepare();
        s.block_bytes = blocks[i].bytes;
        open_store(0);
        for (size_t k = 0; k < ARRAY_LEN(ends); k++) {
            uint64_t end_pos = (k + 1) * 3 * DISK_DIRECT_BLOCK_MAX + (uint64_t)ends[k], around_data = 40;

            assert_int_equal(response_to(put(k + 1, end_pos - vrig_file_bytes(s.dir, DAT) - around_data)), 0);
            assert_int_equal(vrig_file_bytes(s.dir, DAT), end_pos);
        }
        assert_int_equal(held_disk_counts().pieces, blocks[i].direct ? ARRAY_LEN(ends) : 0);
        assert_int_equal(held_disk_counts().misaligned, 0);
        end_with_failures(0);
    }
}

/* ---- errors ---- */

static void a_failed_open_or_fallocate_fails_no_write(void **)
{
    static const struct {
        enum fault_call call;
        int err;
        uint64_t pieces; /* with one of the next write */
    } cases[] = {{FAULT_OPEN, EMFILE, 1}, {FAULT_OPEN, EINVAL, 0}, {FAULT_FALLOCATE, EOPNOTSUPP, 4}, {FAULT_FALLOCATE, ENOSPC, 4}};

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        begin(0);
        int rule = fault_add(&(struct fault_rule){.calls = FAULT(cases[i].call), .path_has = DAT, .every = 1, .err = cases[i].err});
        assert_int_equal(response_to(put(1, THREE_PIECES)), 0);
        assert_true(fault_hits(rule) > 0);
        fault_clear();
        assert_int_equal(response_to(put(2, ONE_PIECE)), 0);
        assert_int_equal(held_disk_counts().pieces, cases[i].pieces);
        end_with_failures(0);
    }
}

static void a_head_that_the_disk_rejects_is_a_failed_flush(void **)
{
    begin(0);
    fault_add(&(struct fault_rule){.calls = FAULT(FAULT_SYNC_FILE_RANGE), .path_has = DAT, .every = 1, .err = EIO});
    assert_int_equal(response_to(put(1, THREE_PIECES)), DFS_EIO);
    assert_int_equal(no_write(), VOLUME_FLUSH_FAILED);
    end_with_failures(1);
}

static void a_middle_piece_fails(void **)
{
    static const struct {
        struct held_fate fate;
        int rc;
    } cases[] = {
        {{EIO, BLOCK}, DFS_EIO}, {{ENOSPC, BLOCK}, DFS_ENOSPC}, {{EINVAL, 0}, 0}, {{ENOMEM, 0}, 0}, {{0, BLOCK}, 0}, {{0, 700}, 0},
    };

    for (size_t i = 0; i < 2 * ARRAY_LEN(cases); i++) {
        int rc = cases[i / 2].rc;

        if (!vrig_is_tried())
            continue;
        prepare();
        s.o.stage_bytes = i % 2 ? CHUNK_BYTES : sizeof noise;
        open_store(0);
        hold_flush_and_pieces();
        held_disk_end(HELD_PIECE, 1, cases[i / 2].fate);
        held_disk_end(HELD_PIECE, 0, WELL);
        held_disk_hold(HELD_PIECE);
        assert_published(1);
        let_all_go();
        assert_int_equal(s.writes[1].op.rc, rc);
        assert_true(vrig_tiles(s.dir, "3", NEEDLE_V3, s.o.offset_width));
        assert_int_equal(no_write(), rc == DFS_EIO ? VOLUME_FLUSH_FAILED : 0);
        put(3, ONE_PIECE);
        end_with_failures((uint32_t)(rc != 0) + (rc == DFS_EIO));
    }
}

static void a_failed_flush_waits_for_the_pieces_after_it(void **)
{
    begin(0);
    assert_int_equal(response_to(put(9, ONE_PIECE)), 0);
    hold_flush_and_pieces();
    simdisk_fail_sync(s.sim, 1);
    held_disk_hold(HELD_PIECE);
    AWAIT(no_write() == VOLUME_FLUSH_FAILED);
    held_disk_end(HELD_PIECE, 0, WELL);
    assert_published(1);
    let_all_go();
    assert_true(vrig_tiles(s.dir, "3", NEEDLE_V3, s.o.offset_width));
    kill_and_open();
    end_with_failures(2);
}

static void a_staging_file_fails_between_two_pieces(void **)
{
    prepare();
    s.o.stage_bytes = MIB;
    open_store(HELD_PIECE);
    const struct write *spoiled = put(1, 9 * MIB);
    await_held(HELD_PIECE, 8);
    put(2, ONE_PIECE);
    int rule = fault_add(&(struct fault_rule){.calls = FAULT(FAULT_READ), .err = EIO});
    held_disk_end(HELD_PIECE, 0, WELL);
    AWAIT(fault_hits(rule) == 1);
    assert_published(0);
    let_all_go();
    assert_int_equal(spoiled->op.rc, DFS_EIO);
    end_with_failures(1);
}

/* ---- others who want the file ---- */

static void *vacuum_main(void *arg)
{
    CHECK(store_vacuum_commit(s.e.store, VOLUME, 0, NULL) == 0);
    return arg;
}

static void *remount_main(void *arg)
{
    CHECK(store_unmount(s.e.store, VOLUME) == 0 && store_mount(s.e.store, VOLUME) == 0);
    return arg;
}

static void *stop_main(void *arg)
{
    store_stop(s.e.store);
    return arg;
}

static void vacuum_unmount_and_stop_wait_for_what_is_under_way(void **)
{
    void *(*const mains[])(void *) = {vacuum_main, remount_main, stop_main};

    for (size_t i = 0; i < ARRAY_LEN(mains); i++) {
        pthread_t thread;

        begin(0);
        assert_int_equal(response_to(put(9, ONE_PIECE)), 0);
        assert_int_equal(store_vacuum_compact(s.e.store, VOLUME, 0, NULL, NULL, NULL), 0);
        hold_flush_and_pieces();
        CHECK(pthread_create(&thread, NULL, mains[i], NULL) == 0);
        held_disk_hold(HELD_PIECE);
        clock_sleep_ms(30);
        assert_int_equal(pthread_tryjoin_np(thread, NULL), EBUSY);
        let_all_go();
        CHECK(pthread_join(thread, NULL) == 0);
        if (mains[i] != stop_main) {
            assert_int_equal(response_to(put(3, ONE_PIECE)), 0);
            assert_int_equal(held_disk_counts().pieces, 6);
        }
        end_with_failures(0);
    }
}

static int scrub_pace(void *, uint64_t)
{
    return 0;
}

static void scrub_found(void *, uint64_t key, bool repaired, const char *)
{
    CHECK(key == 1 && repaired);
}

/* The scrub is about to write. */
static int fetch_beside_pieces(void *record, uint64_t key, scrub_use_fn *use, void *use_arg)
{
    if (s.count == 1) {
        put(key + 1, THREE_PIECES);
        await_held(HELD_PIECE, 3);
    }
    return use(use_arg, *(struct bytes *)record);
}

static void *scrub_main(void *record)
{
    struct scrub_pass pass = {VOLUME, .pace = scrub_pace, .fetch = fetch_beside_pieces, .found = scrub_found, .arg = record};

    CHECK(store_scrub(s.e.store, &pass) == 0);
    return NULL;
}

static void the_scrub_writes_between_runs(void **)
{
    pthread_t thread;
    size_t n;

    begin(0);
    assert_int_equal(response_to(put(1, ONE_PIECE)), 0);
    char *intact = vrig_read_file(s.dir, DAT, &n);
    struct bytes record = bytes_of(intact + SUPERBLOCK_BYTES, n - SUPERBLOCK_BYTES);
    vrig_overwrite(s.dir, DAT, n - 100, "damage", 6);
    held_disk_hold(HELD_PIECE);
    CHECK(pthread_create(&thread, NULL, scrub_main, &record) == 0);
    await_held(HELD_PIECE, 3);
    AWAIT(look().commands_waiting > 0);
    let_all_go();
    CHECK(pthread_join(thread, NULL) == 0);
    free(intact);

    struct volume *v = store_get(s.e.store, VOLUME);
    direct_pause(v);
    assert_int_equal(response_to(put(3, THREE_PIECES)), 0);
    direct_resume(v);
    volume_unref(v);
    assert_int_equal(response_to(put(4, ONE_PIECE)), 0);
    assert_int_equal(held_disk_counts().pieces, 1 + 3 + 1);
    end_with_failures(0);
}

/* ---- kills and power cuts ---- */

static uint64_t seed, draws;
static struct {
    uint32_t acks, pieces, read_only, wrong;
} totals;

static uint32_t draw(uint64_t n)
{
    return (uint32_t)(rand_mix64(seed << 32 | ++draws) % n);
}

/* Its content is a part of a volume, whose records stand on the grid of the outer one. */
static struct write *with_records(struct write *w)
{
    w->op.data = inner.dat + 4 + (size_t)NEEDLE_ALIGN * s.count;
    return w;
}

static void start_any(void)
{
    static const size_t least[] = {0, SMALL, SMALL, 70000, ONE_PIECE, ONE_PIECE, ONE_PIECE, MIB + ONE_PIECE};
    uint64_t key = 1 + draw(KEYS);
    size_t n = least[draw(ARRAY_LEN(least))];

    for (const struct write *w = s.writes; w < s.writes + s.count; w++)
        if (w->op.fid.key == key && !atomic_load(&w->completed))
            return;
    struct write *w = new_write(key, n + draw(n + 1));
    if (draw(3) == 0)
        w->op.write.durability = DURABILITY_GROUP;
    start(draw(2) == 0 ? with_records(w) : w);
}

static void end_any(unsigned kinds, struct held_fate fate)
{
    uint32_t count = held_disk_count(kinds);

    if (count > 0)
        held_disk_end(kinds, draw(count), fate);
}

static bool is_promised(const struct write *w, bool power_was_cut)
{
    bool flushed = s.o.durability == DURABILITY_GROUP || w->op.write.durability == DURABILITY_GROUP ||
                   (s.o.durability == DURABILITY_PACED && w->op.n > APPEND_WHOLE_MAX);

    return (w->seen || (atomic_load(&w->completed) && w->op.rc == 0)) && (flushed || !power_was_cut);
}

/* A key has what the newest promised write made of it, or a later one. */
static void judge(uint64_t key, bool power_was_cut, const char *when)
{
    uint32_t oldest = s.count;
    char *got = NULL;
    size_t n = 0;

    while (oldest > 0 && !(s.writes[oldest - 1].op.fid.key == key && is_promised(&s.writes[oldest - 1], power_was_cut)))
        oldest--;
    int rc = engine_get(&s.e, fid_of(key), &got, &n);
    bool right = oldest == 0 && rc == DFS_ENOTFOUND;

    for (struct write *w = s.writes + (oldest > 0 ? oldest - 1 : 0); w < s.writes + s.count && !right; w++) {
        if (w->op.fid.key != key)
            continue;
        if (rc == DFS_ECORRUPT) /* an index entry without its data, for a write that was acknowledged before its flush */
            right = is_promised(w, false) && !is_promised(w, power_was_cut);
        else if (w->op.n == 0)
            right = rc == DFS_ENOTFOUND;
        else if (rc == 0 && n == w->op.n && memcmp(got, w->op.data, n) == 0)
            right = w->seen = true;
    }
    free(got);
    totals.wrong += !right;
    if (!right)
        print_error("seed %" PRIu64 ", %s: key %" PRIu64 ": %s, %zu bytes\n", seed, when, key, dfs_err_name(rc), n);
}

static void judge_all(bool power_was_cut, const char *when)
{
    for (uint64_t key = 1; key <= 2 * KEYS; key++)
        judge(key, power_was_cut, when);
    if (response_to(put(2 * KEYS + s.count + 1, ONE_PIECE)) == 0)
        return;
    /* If index entries do not wait for a flush, one may have landed after a gap. That counts as damage in the middle. */
    if (power_was_cut && s.o.durability != DURABILITY_GROUP && no_write() == VOLUME_DAMAGED) {
        totals.read_only++;
        return;
    }
    print_error("seed %" PRIu64 ", %s: the volume takes no writes: %x\n", seed, when, no_write());
    totals.wrong++;
}

/* As after many crashes. */
static void use_up_room_for_truncations(void)
{
    char *path = tmpdir_path(s.dir, "3" VOLUME_CUT_INFIX "1");
    int fd;

    CHECK(disk_open(path, O_WRONLY | O_CREAT, &fd) == 0 && disk_truncate(fd, VOLUME_CUT_KEEP_MAX) == 0);
    CHECK(disk_sync(fd) == 0 && disk_sync_folder(s.dir) == 0);
    disk_close(&fd);
    free(path);
}

/* Three batches wait for a flush: the next is the last that a volume may have under way. */
static void pile_up(void)
{
    for (uint32_t key = 1; key < APPEND_FLIGHTS_MAX; key++) {
        struct write *w = with_records(new_write(key, ONE_PIECE + draw(ONE_PIECE)));

        w->op.write.durability = DURABILITY_GROUP;
        start(w);
        AWAIT(look().written == key);
    }
    held_disk_hold(HELD_ANY & ~HELD_EXTEND);
    start(with_records(new_write(APPEND_FLIGHTS_MAX, THREE_PIECES)));
    await_held(HELD_PIECE, 3);
    assert_int_equal(look().batches, APPEND_FLIGHTS_MAX);
}

static void load(uint32_t steps)
{
    for (; steps > 0; steps--) {
        for (uint32_t n = draw(3); n > 0 && pending() < 7; n--)
            start_any();
        AWAIT(held_disk_count(HELD_ANY) > 0 || pending() == 0);
        judge(1 + draw(KEYS), false, "under load");
        usleep(300);
        end_any(draw(3) == 0 ? HELD_ANY : HELD_PIECE | HELD_EXTEND, WELL);
        if (draw(4) == 0)
            end_any(HELD_FLUSH | HELD_FLUSHED, WELL);
    }
    /* Most runs end with several pieces under way, of which some have landed in part. */
    for (uint32_t tries = draw(4) * 10; tries > 0 && held_disk_count(HELD_PIECE) < 2; tries--) {
        if (pending() < 7)
            start_any();
        usleep(300);
        end_any(draw(4) == 0 ? HELD_ANY : HELD_EXTEND, WELL);
    }
    totals.pieces += held_disk_count(HELD_PIECE);
    for (uint32_t n = draw(3); n > 0; n--)
        end_any(HELD_PIECE, (struct held_fate){.bytes = (size_t)BLOCK * draw(400)});
    assert_int_equal(held_disk_counts().misaligned, 0);
    totals.acks += s.count - pending();
}

static uint64_t setting(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text == NULL ? otherwise : strtoull(text, NULL, 10);
}

static void nothing_is_lost_or_made_up(void **)
{
    static const enum durability durabilities[] = {DURABILITY_GROUP, DURABILITY_PACED, DURABILITY_GROUP, DURABILITY_NONE};
    uint64_t first = setting("DFS_CRASH_SEED", 1), runs = setting("DFS_CRASH_RUNS", 80);

    for (seed = first; seed < first + runs; seed++) {
        if (!vrig_is_tried())
            continue;
        draws = 0;
        prepare();
        s.o.durability = (int)durabilities[seed % ARRAY_LEN(durabilities)];
        s.o.stage_bytes = draw(3) == 0 ? CHUNK_BYTES : sizeof noise;
        bool piles_up = draw(4) == 0;
        s.o.dirty_bytes = !piles_up && draw(3) == 0 ? WRITEBACK_WINDOW_MIN << draw(2) : s.o.dirty_bytes;
        s.o.write_cache = !piles_up && seed % 3 == 0 ? WRITE_CACHE_ON : WRITE_CACHE_OFF;
        unsigned flushes = draw(2) == 0 ? HELD_FLUSH : HELD_FLUSHED;
        open_store(flushes);
        if (draw(2) == 0)
            use_up_room_for_truncations();
        if (piles_up)
            pile_up();
        held_disk_hold(flushes | HELD_PIECE | HELD_EXTEND);
        load(piles_up ? 0 : 2 + draw(16));
        if (draw(2) == 0) {
            kill_and_open();
            judge_all(false, "killed");
        }
        cut_power_and_open(seed, SIMDISK_RANDOM);
        judge_all(true, "after the power cut");
        end();
    }
    print_message("%" PRIu64 " seeds: %u writes answered, %u pieces under way at their ends, %u volumes read only\n", runs,
                  totals.acks, totals.pieces, totals.read_only);
    assert_true(totals.read_only <= 3 + runs / 50);
    assert_int_equal(totals.wrong, 0);
}

static void put_and_await(size_t n)
{
    assert_int_equal(response_to(start(with_records(new_write(1 + draw(KEYS), n)))), 0);
}

static void cut_power_and_judge(void)
{
    cut_power_and_open(seed, SIMDISK_RANDOM);
    judge_all(true, "after the power cut");
    end();
    assert_int_equal(totals.wrong, 0);
}

/* The power fails within the piece, before the flush, and after it, while a second client waits. */
static void a_lone_client_loses_nothing(void **)
{
    static const unsigned steps[] = {HELD_PIECE, HELD_FLUSH, HELD_FLUSHED};

    for (seed = 0; seed < 2 * ARRAY_LEN(steps); seed++) {
        unsigned step = steps[seed % ARRAY_LEN(steps)];

        begin(0);
        while (held_disk_counts().pieces_by_writer == 0)
            put_and_await(s.count % 8 == 7 ? ONE_PIECE : SMALL);
        struct held_counts before = held_disk_counts();

        held_disk_hold(step);
        const struct write *last = start(with_records(new_write(1 + draw(KEYS), ONE_PIECE + draw(ONE_PIECE))));

        await_held(step, 1);
        assert_int_equal(held_disk_counts().pieces_by_writer, before.pieces_by_writer + 1);
        assert_int_equal(held_disk_counts().flushes_by_writer, before.flushes_by_writer + (step != HELD_PIECE));
        put(KEYS + 1, SMALL);
        assert_false(atomic_load(&last->completed));
        if (step == HELD_PIECE) {
            held_disk_hold(HELD_ANY);
            held_disk_end(HELD_PIECE, 0, (struct held_fate){.bytes = (size_t)BLOCK * (1 + draw(60))});
        }
        cut_power_and_judge();
    }
}

/* A direct batch follows a cached one that has not been flushed yet. */
static void the_end_of_the_budget_loses_nothing(void **)
{
    const uint64_t far_ms = (uint64_t)1 << 44; /* so that the budget does not return */

    for (seed = 0; seed < 6; seed++) {
        prepare();
        s.o.write_cache = WRITE_CACHE_AUTO;
        open_store(0);
        put_and_await(ONE_PIECE);
        held_disk_hold(HELD_FLUSH | HELD_PIECE);
        start(with_records(new_write(KEYS + 1, ONE_PIECE)));
        await_held(HELD_FLUSH, 1);
        assert_int_equal(held_disk_counts().pieces, 0);
        write_cache_filled(&s.e.store->shared.write_cache, 2 * FILL_BUDGET_FIRST_BYTES, UINT64_MAX, far_ms);
        start(with_records(new_write(KEYS + 2, MIB + ONE_PIECE)));
        await_held(HELD_PIECE, 2);
        for (uint64_t i = 0; i < seed; i++) {
            AWAIT(held_disk_count(HELD_ANY) > 0 || pending() == 0);
            end_any(HELD_ANY, WELL);
        }
        cut_power_and_judge();
    }
}

/* One batch of three blobs that contain records, and every choice of its four pieces. */
static void a_kill_makes_no_files_of_the_records_in_a_blob(void **)
{
    for (seed = 0; seed < 1u << 4; seed++) {
        if (!vrig_is_tried())
            continue;
        prepare();
        s.o.cut_keep_bytes = BLOCK; /* too little for any tail */
        open_store(HELD_PIECE);
        put(1, ONE_PIECE);
        await_held(HELD_PIECE, 1);
        for (uint64_t key = 2; key <= 4; key++)
            start(with_records(new_write(key, MIB + 50000)));
        AWAIT(look().writes_waiting == 3);
        held_disk_end(HELD_PIECE, 0, WELL);
        await_held(HELD_PIECE, 4);
        for (uint32_t piece = 4; piece-- > 0;)
            if (seed >> piece & 1)
                held_disk_end(HELD_PIECE, piece, WELL);
        kill_and_open();
        judge_all(false, "killed");
        end();
    }
    assert_int_equal(totals.wrong, 0);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(eight_pieces_are_under_way_and_land_backwards),
        cmocka_unit_test(batches_written_during_a_flush_wait_for_the_next),
        cmocka_unit_test(nothing_is_written_during_a_flush_that_seeks),
        cmocka_unit_test(many_small_records_are_written_during_a_flush),
        cmocka_unit_test(a_key_stands_in_one_batch_at_a_time),
        cmocka_unit_test(the_seal_truncates_nothing_in_flight),
        cmocka_unit_test(more_volumes_are_busy_than_there_are_batches),
        cmocka_unit_test(fifty_volumes_are_flushed_at_once),
        cmocka_unit_test(pieces_are_whole_blocks_or_there_are_none),
        cmocka_unit_test(a_failed_open_or_fallocate_fails_no_write),
        cmocka_unit_test(a_head_that_the_disk_rejects_is_a_failed_flush),
        cmocka_unit_test(a_middle_piece_fails),
        cmocka_unit_test(a_failed_flush_waits_for_the_pieces_after_it),
        cmocka_unit_test(a_staging_file_fails_between_two_pieces),
        cmocka_unit_test(vacuum_unmount_and_stop_wait_for_what_is_under_way),
        cmocka_unit_test(the_scrub_writes_between_runs),
        cmocka_unit_test(a_kill_makes_no_files_of_the_records_in_a_blob),
        cmocka_unit_test(a_lone_client_loses_nothing),
        cmocka_unit_test(the_end_of_the_budget_loses_nothing),
        cmocka_unit_test(nothing_is_lost_or_made_up),
    };

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    CHECK(rand_init() == 0 && setenv("CMOCKA_TEST_ABORT", "1", 1) == 0);
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    engine_fill(noise, sizeof noise, 1);
    vrig_volume_init(&inner, NEEDLE_V3, 5);
    for (uint32_t i = 0; inner.dat_bytes < 3 * MIB; i++)
        vrig_put(&inner, 1 + i % (2 * KEYS), COOKIE, noise + MIB + i, 500 + draw(3000));
    return cmocka_run_group_tests(tests, NULL, NULL);
}
