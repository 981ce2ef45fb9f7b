/* A cold record takes one read, and comes through the page cache whenever that read fails.  The process has one history of reads,
 * so no record here is read twice, except in the last step. */
#include <errno.h>
#include <fcntl.h>
#include <time.h>

#include "needle/check.h"
#include "net/sys/clock.h"
#include "net/sys/disk_latency.h"
#include "net/sys/memory.h"
#include "net/sys/rand.h"
#include "tests/unit/engine/unit.h"
#include "volume/engine/read/direct_buffer.h"
#include "volume/engine/read/direct_read.h"

#define DATA_BYTES 1000001u

static struct disk_ops cold_disk;
static atomic_uint direct_opens;

static int nothing_is_cached(void *, size_t bytes, unsigned char *vec)
{
    memset(vec, 0, bytes / memory_page_bytes());
    return 0;
}

/* The flag is removed, so that the test runs on any file system. */
static int count_open(const char *path, int flags, mode_t mode)
{
    if ((flags & (O_DIRECT | O_ACCMODE)) == (O_DIRECT | O_RDONLY) && strstr(path, ".dat") != NULL)
        direct_opens++;
    return fault_ops()->open(path, flags & ~O_DIRECT, mode);
}

static thread_local uint64_t stopped_ns; /* 0: this thread's clock runs */

static uint64_t stoppable_clock(void *)
{
    struct timespec now;

    clock_gettime(CLOCK_BOOTTIME, &now);
    return stopped_ns != 0 ? stopped_ns : (uint64_t)now.tv_sec * NS_PER_S + (uint64_t)now.tv_nsec;
}

static struct fixture *open_with_reads(enum disk_latency reads)
{
    struct fixture *f = fixture_new("direct-read", DATA_BYTES);

    f->o.disk_reads = (int)reads;
    cold_disk = *fault_ops();
    cold_disk.mincore = nothing_is_cached;
    cold_disk.open = count_open;
    disk_set_ops(&cold_disk);
    fixture_open(f, 1);
    return f;
}

static int setup(void **state)
{
    *state = open_with_reads(DISK_LATENCY_FAST);
    return 0;
}

static void put_with_age(struct fixture *f, uint64_t key, int64_t age_ms)
{
    struct volume *v = store_get(f->e.store, VOLUME);

    assert_int_equal(engine_put(&f->e, fid_of(key), f->data, DATA_BYTES), 0);
    atomic_fetch_sub(&v->last_modified_mono_ms, age_ms);
    volume_unref(v);
}

/* Stores a new record, reads it under the rule, and returns how often that has applied. */
static uint64_t hits_of_first_read(struct fixture *f, struct fault_rule rule)
{
    static uint64_t key;

    key++;
    put_with_age(f, key, DIRECT_READ_IDLE_MS);
    direct_opens = 0;
    rule.path_has = ".dat";
    int id = fault_add(&rule);

    assert_int_equal(engine_check(&f->e, fid_of(key), f->data, DATA_BYTES), 0);
    assert_int_equal(direct_opens, 1);
    uint64_t hits = fault_hits(id);

    fault_clear();
    return hits;
}

static void a_record_takes_one_read(void **state)
{
    assert_int_equal(hits_of_first_read(*state, (struct fault_rule){.calls = FAULT(FAULT_READ), .every = 1}), 1);
}

static void a_failure_loses_neither_the_read_nor_its_buffer(void **state)
{
    static const struct fault_rule rules[] = {
        {.calls = FAULT(FAULT_OPEN), .err = EINVAL},
        {.calls = FAULT(FAULT_OPEN), .err = EMFILE},
        {.calls = FAULT(FAULT_READ), .err = EINVAL},
        {.calls = FAULT(FAULT_READ), .err = EIO},
        {.calls = FAULT(FAULT_READ), .tear = true, .tear_bytes = 8192},
    };
    struct fixture *f = *state;

    for (size_t i = 0; i < ARRAY_LEN(rules); i++)
        assert_int_equal(hits_of_first_read(f, rules[i]), 1);
    void *region = direct_buffer_borrow(f->o.pool_bytes / 8 * 3, f->o.pool_bytes);

    assert_non_null(region);
    direct_buffer_free(region);
}

static void a_volume_that_is_being_written_uses_the_cache(void **state)
{
    struct fixture *f = *state;

    put_with_age(f, 99, -3600000); /* so that the write stays recent on a slow machine */
    direct_opens = 0;
    assert_int_equal(engine_check(&f->e, fid_of(99), f->data, DATA_BYTES), 0);
    assert_int_equal(direct_opens, 0);
}

static void a_range_bypasses_the_cache_once(void **state)
{
    struct fixture *f = *state;
    struct volume *v = store_get(f->e.store, VOLUME);
    struct volume_gen *g = volume_gen_ref(v);
    uint64_t pos = atomic_load(&g->end) + needle_data_offset(g->version);
    void *buffer = NULL;

    put_with_age(f, 100, DIRECT_READ_IDLE_MS);
    const char *bytes = direct_read_range(g, pos, DATA_BYTES, &buffer);

    assert_non_null(bytes);
    assert_memory_equal(bytes, f->data, DATA_BYTES);
    assert_null(direct_read_range(g, pos, DATA_BYTES, &buffer));
    direct_buffer_free(buffer);
    volume_gen_unref(g);
    volume_unref(v);
}

/* Whether the first read of a new record bypasses the cache, if it comes exactly so long after the write. */
static bool is_direct_after(struct fixture *f, int64_t age_ms)
{
    static uint64_t key = 200;
    struct volume *v = store_get(f->e.store, VOLUME);
    struct volume_gen *g = volume_gen_ref(v);
    uint64_t pos = atomic_load(&g->end) + needle_data_offset(g->version) + key; /* no position is read twice */
    void *buffer = NULL;

    put_with_age(f, key++, 0);
    stopped_ns = (uint64_t)(atomic_load(&v->last_modified_mono_ms) + age_ms) * NS_PER_MS;
    bool is_direct = direct_read_range(g, pos, DATA_BYTES / 2, &buffer) != NULL;

    stopped_ns = 0;
    direct_buffer_free(buffer);
    volume_gen_unref(g);
    volume_unref(v);
    return is_direct;
}

static void a_slow_disk_is_left_to_the_writer_for_longer(void **state)
{
    setup(state);
    assert_false(is_direct_after(*state, DIRECT_READ_FAST_IDLE_MS - 1));
    assert_true(is_direct_after(*state, DIRECT_READ_FAST_IDLE_MS));
    fixture_free(state);
    *state = open_with_reads(DISK_LATENCY_SLOW);
    assert_false(is_direct_after(*state, DIRECT_READ_IDLE_MS - 1));
    assert_true(is_direct_after(*state, DIRECT_READ_IDLE_MS));
}

int main(void)
{
    const struct CMUnitTest with_own_store[] = {
        cmocka_unit_test_teardown(a_slow_disk_is_left_to_the_writer_for_longer, fixture_free),
    };
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_record_takes_one_read),
        cmocka_unit_test(a_failure_loses_neither_the_read_nor_its_buffer),
        cmocka_unit_test(a_volume_that_is_being_written_uses_the_cache),
        cmocka_unit_test(a_range_bypasses_the_cache_once),
    };

    log_threshold = getenv("DFS_TEST_LOG") != NULL ? LOG_INFO : LOG_ERROR + 1;
    if (rand_init() != 0)
        return 1;
    clock_set_ops(&(struct clock_ops){.mono_ns = stoppable_clock});
    int failed = cmocka_run_group_tests(with_own_store, NULL, NULL);

    return failed + cmocka_run_group_tests(tests, setup, fixture_free);
}
