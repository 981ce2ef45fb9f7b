/* What the probe makes of modelled disks.  The files are real, and only the model advances the clock. */
#include "net/sys/latency_probe.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/rand.h"
#include "tests/support/tmpdir.h"

#define MIB ((uint64_t)1 << 20)

static struct model {
    uint64_t seek_ms, queue_ms, flush_ms;
    bool caches_new_blocks, is_full, fails_reads;
    unsigned calls_max; /* 0: the monitor never ends a test */
} model;

static uint64_t now_ns;
static unsigned calls;
static bool is_stored_file; /* the one that was opened last */
static struct latency_probe probe;

static uint64_t read_clock(void *)
{
    return now_ns;
}

static int model_open(const char *path, int flags, mode_t mode)
{
    is_stored_file = (flags & O_DIRECT) != 0;
    return disk_system_ops()->open(path, flags & ~O_DIRECT, mode);
}

static ssize_t model_read(int fd, const struct iovec *iov, int count, off_t pos, int flags)
{
    static off_t head;
    bool is_cached = model.caches_new_blocks && !is_stored_file;

    if (model.fails_reads) {
        errno = EIO;
        return -1;
    }
    if (!is_cached && llabs(pos - head) > (off_t)MIB && !disk_is_hole(fd, (uint64_t)pos, iov->iov_len))
        now_ns += model.seek_ms * NS_PER_MS;
    now_ns += model.queue_ms * NS_PER_MS;
    head = pos;
    return disk_system_ops()->preadv2(fd, iov, count, pos, flags);
}

static int model_flush(int)
{
    now_ns += model.flush_ms * NS_PER_MS;
    return 0;
}

static int model_space(const char *, struct statvfs *out)
{
    *out = (struct statvfs){.f_bsize = MIB, .f_frsize = MIB, .f_blocks = 100000, .f_bavail = model.is_full ? 100 : 50000};
    return 0;
}

static bool on_call(void *, enum disk_io)
{
    calls++;
    return calls != model.calls_max;
}

static int setup(void **state)
{
    *state = tmpdir_new("latency");
    probe = (struct latency_probe){.dir = *state, .on_call = on_call};
    rand_seed_for_tests(1);
    return 0;
}

static int teardown(void **state)
{
    tmpdir_free(*state);
    return 0;
}

/* A volume of 128 MiB.  Its older half is a hole, followed by data_bytes of data. */
static void store_volume(uint64_t data_bytes)
{
    char *path = tmpdir_path(probe.dir, "1.dat");
    int fd = -1;

    assert_int_equal(disk_open(path, O_CREAT | O_WRONLY, &fd), 0);
    assert_int_equal(disk_truncate(fd, 128 * MIB), 0);
    assert_int_equal(disk_write_zeros(fd, 64 * MIB - data_bytes, data_bytes), 0);
    disk_close(&fd);
    free(path);
}

static void expect_results(struct model m, enum latency_result reads, enum latency_result flushes)
{
    int fd = -1;

    model = m;
    assert_int_equal(latency_probe_scratch_reads(&probe), reads);
    assert_int_equal(disk_open_unnamed(probe.dir, &fd), 0);
    assert_int_equal(latency_probe_flushes(&probe, fd), flushes);
    disk_close(&fd);
}

static void an_empty_directory_shows_both_properties(void **state)
{
    expect_results((struct model){0}, LATENCY_FAST, LATENCY_FAST);
    expect_results((struct model){.seek_ms = 8}, LATENCY_SLOW, LATENCY_FAST);
    expect_results((struct model){.flush_ms = 8}, LATENCY_FAST, LATENCY_SLOW);
    expect_results((struct model){.seek_ms = 8, .flush_ms = 8}, LATENCY_SLOW, LATENCY_SLOW);
    assert_int_equal(disk_rmdir(*state), 0); /* nothing is left in it */
}

static void a_queue_is_not_taken_for_seeks(void **)
{
    expect_results((struct model){.queue_ms = 20}, LATENCY_BUSY, LATENCY_FAST);
}

static void stored_data_shows_the_platters_behind_a_cache(void **)
{
    expect_results((struct model){.seek_ms = 8, .caches_new_blocks = true}, LATENCY_FAST, LATENCY_FAST);
    assert_int_equal(latency_probe_stored_reads(&probe), LATENCY_NONE);
    store_volume(0);
    assert_int_equal(latency_probe_stored_reads(&probe), LATENCY_NONE);
    store_volume(32 * MIB);
    assert_int_equal(latency_probe_stored_reads(&probe), LATENCY_SLOW);
    model.seek_ms = 0;
    assert_int_equal(latency_probe_stored_reads(&probe), LATENCY_FAST);
}

static void a_full_disk_gets_no_scratch_file(void **)
{
    expect_results((struct model){.seek_ms = 8, .is_full = true}, LATENCY_NONE, LATENCY_FAST);
    store_volume(32 * MIB);
    assert_int_equal(latency_probe_stored_reads(&probe), LATENCY_SLOW);
}

static void an_error_or_a_stop_gives_no_result(void **)
{
    expect_results((struct model){.fails_reads = true}, LATENCY_NONE, LATENCY_FAST);
    for (unsigned n = 1; n <= 64; n++) {
        model = (struct model){.calls_max = n};
        calls = 0;
        assert_int_equal(latency_probe_scratch_reads(&probe), LATENCY_NONE);
        assert_int_equal(calls, n);
    }
}

static void a_verdict_changes_after_two_clear_results(void **)
{
    static const struct {
        enum latency_result result;
        enum disk_latency verdict;
    } steps[] = {
        {LATENCY_NONE, DISK_LATENCY_UNKNOWN}, {LATENCY_BUSY, DISK_LATENCY_SLOW}, {LATENCY_FAST, DISK_LATENCY_SLOW},
        {LATENCY_FAST, DISK_LATENCY_FAST},    {LATENCY_BUSY, DISK_LATENCY_FAST}, {LATENCY_BUSY, DISK_LATENCY_FAST},
        {LATENCY_SLOW, DISK_LATENCY_FAST},    {LATENCY_FAST, DISK_LATENCY_FAST}, {LATENCY_SLOW, DISK_LATENCY_FAST},
        {LATENCY_SLOW, DISK_LATENCY_SLOW},    {LATENCY_NONE, DISK_LATENCY_SLOW},
    };
    struct latency_verdict v = {0};

    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        latency_verdict_add(&v, steps[i].result);
        assert_int_equal(v.latency, steps[i].verdict);
    }
}

static void a_settled_verdict_is_tested_less_often(void **)
{
    static const uint32_t intervals[] = {1, 1, 1, 1, 1, 2, 4, 8, 8};
    struct latency_verdict fast = {0};
    struct latency_verdict slow = {0};

    for (size_t i = 0; i < sizeof intervals / sizeof *intervals; i++) {
        latency_verdict_add(&fast, LATENCY_FAST);
        latency_verdict_add(&fast, LATENCY_NONE);
        latency_verdict_add(&slow, LATENCY_BUSY);
        assert_int_equal(latency_verdict_interval(&fast, 8), intervals[i]);
        assert_int_equal(latency_verdict_interval(&slow, 8), intervals[i]);
    }
    latency_verdict_add(&fast, LATENCY_BUSY);
    latency_verdict_add(&slow, LATENCY_FAST);
    assert_int_equal(latency_verdict_interval(&fast, 8), 1);
    assert_int_equal(latency_verdict_interval(&slow, 8), 1);
}

int main(void)
{
    static const struct clock_ops clock = {.wall_ns = read_clock, .mono_ns = read_clock};
    static struct disk_ops ops;
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_empty_directory_shows_both_properties, setup, teardown),
        cmocka_unit_test_setup_teardown(a_queue_is_not_taken_for_seeks, setup, teardown),
        cmocka_unit_test_setup_teardown(stored_data_shows_the_platters_behind_a_cache, setup, teardown),
        cmocka_unit_test_setup_teardown(a_full_disk_gets_no_scratch_file, setup, teardown),
        cmocka_unit_test_setup_teardown(an_error_or_a_stop_gives_no_result, setup, teardown),
        cmocka_unit_test(a_verdict_changes_after_two_clear_results),
        cmocka_unit_test(a_settled_verdict_is_tested_less_often),
    };

    ops = *disk_system_ops();
    ops.open = model_open;
    ops.preadv2 = model_read;
    ops.fdatasync = model_flush;
    ops.statvfs = model_space;
    disk_set_ops(&ops);
    clock_set_ops(&clock);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
