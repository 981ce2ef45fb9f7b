/* A listing with few keys per scan, between whose steps the volume is written to and vacuumed. */
#include "needle/check.h"
#include "tests/support/replica_rig.h"
#include "tests/support/volume_rig.h"
#include "tests/unit/engine/unit.h"
#include "volume/engine/replica/file_listing.h"

#define KEYS 60u

static struct rrig c;
static char *dir;
static uint64_t last_ns;
static uint64_t seen[KEYS + 1];
static size_t seen_count;

static int setup(void **)
{
    dir = tmpdir_new("file-listing");
    c = (struct rrig){.version = NEEDLE_V3, .guard.generation = 5};
    rrig_open(&c, dir, NEEDLE_MAP_MEMORY);
    last_ns = rrig_now_ns;
    seen_count = 0;
    return 0;
}

static int teardown(void **)
{
    engine_close(&c.e);
    tmpdir_free(dir);
    return 0;
}

static void write_next(struct rrig_version v)
{
    v.time_ns = ++last_ns;
    assert_int_equal(rrig_write(&c, v, NULL), 0);
}

static void put(uint64_t key)
{
    write_next((struct rrig_version){key, .live = true, .bytes = 10});
}

static void note(void *, const struct needle *n, uint64_t)
{
    assert_true(seen_count < ARRAY_LEN(seen));
    seen[seen_count++] = n->key;
}

static struct file_listing listing_from(uint64_t key)
{
    return (struct file_listing){.store = c.e.store, .volume_id = VOLUME, .keys_max = 7, .next_key = key};
}

static void expect(struct file_listing l, const uint64_t *keys, size_t count)
{
    seen_count = 0;
    while (!l.is_complete)
        assert_int_equal(file_listing_step(&l, 3, note, NULL), 0);
    file_listing_release(&l);
    assert_int_equal(seen_count, count);
    assert_memory_equal(seen, keys, count * sizeof *keys);
}

static void each_file_is_visited_once_whatever_happens_between_steps(void **)
{
    struct file_listing l = listing_from(0);

    for (uint64_t i = 0; i < 2 * KEYS; i++)
        put(1 + i * 37 % KEYS);
    for (uint64_t step = 1; !l.is_complete; step++) {
        assert_int_equal(file_listing_step(&l, 3, note, NULL), 0);
        assert_true(l.cap <= 4 * l.keys_max);
        put(1);
        put(min_u64(l.next_key, KEYS));
        if (step % 4 == 0)
            assert_int_equal(rrig_vacuum(&c), 0);
        if (step % 5 == 0 && !l.is_complete) { /* as after a failover */
            file_listing_release(&l);
            l = listing_from(l.next_key);
        }
    }
    file_listing_release(&l);
    assert_int_equal(seen_count, KEYS);
    for (size_t i = 0; i < KEYS; i++)
        assert_int_equal(seen[i], i + 1);
}

static void deleted_and_expired_files_are_left_out(void **)
{
    put(UINT64_MAX);
    for (uint64_t key = 1; key <= 20; key++) {
        put(key);
        write_next((struct rrig_version){.key = key});
    }
    write_next((struct rrig_version){21, .live = true, .bytes = 10, .mortal = true});
    put(20);
    expect(listing_from(0), (uint64_t[]){20, 21, UINT64_MAX}, 3);
    rrig_now_ns += 62 * RRIG_SECOND_NS;
    expect(listing_from(0), (uint64_t[]){20, UINT64_MAX}, 2);
}

static void note_and_vacuum(void *arg, const struct needle *n, uint64_t written_ns)
{
    note(arg, n, written_ns);
    assert_int_equal(rrig_vacuum(&c), 0);
}

static void a_vacuum_commits_during_a_step(void **)
{
    struct file_listing l = listing_from(0);

    put(1);
    put(1);
    put(2);
    assert_int_equal(file_listing_step(&l, 3, note_and_vacuum, NULL), 0);
    assert_true(l.is_complete && seen_count == 2);
    file_listing_release(&l);
}

static void times_select_by_the_last_write(void **)
{
    struct file_listing l = listing_from(0);

    put(1);
    put(2);
    put(3);
    l.since_ns = last_ns;
    put(1);
    put(4);
    l.until_ns = last_ns;
    expect(l, (uint64_t[]){1, 3}, 2);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_file_is_visited_once_whatever_happens_between_steps),
        TEST(deleted_and_expired_files_are_left_out),
        TEST(a_vacuum_commits_during_a_step),
        TEST(times_select_by_the_last_write),
    };

    (void)rrig_init();
    vrig_without_flushes();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
